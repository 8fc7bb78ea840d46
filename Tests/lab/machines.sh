#!/usr/bin/env bash
# Runs a command as another kind of machine would, in network and mount namespaces of its own. Start it as root.
# Usage: Tests/lab/machines.sh root|user|closed-tun|no-user-namespaces|user-namespace|container|no-ip|no-nft COMMAND ...
set -euo pipefail
[ $# -gt 1 ] || { sed -n '2,3s/^# //p' "$0" >&2 && exit 2; }
[ -n "${INSIDE:-}" ] || INSIDE=1 exec unshare --net --mount "$0" "$@"
unset INSIDE
kind=$1 && shift
ip link set lo up
mkdir -p /run/netns && mount -t tmpfs -o mode=755 none /run/netns
mount -t tmpfs -o mode=755 none /dev/net
[ "$kind" = container ] || mknod -m 666 /dev/net/tun c 10 200
mount -t tmpfs none /var/tmp
export PATH=/usr/sbin:/usr/bin HOME=/var/tmp TMPDIR=/var/tmp
user=(setpriv --reuid 65534 --regid 65534 --clear-groups)
case $kind in
root) exec "$@" ;;
user) PATH=/usr/bin exec "${user[@]}" "$@" ;;
closed-tun) chmod 600 /dev/net/tun && PATH=/usr/bin exec "${user[@]}" "$@" ;;
no-user-namespaces) # unshare(2) refuses one in a chroot.
  mkdir /var/tmp/root && mount --rbind / /var/tmp/root
  PATH=/usr/bin exec /usr/sbin/chroot /var/tmp/root env --chdir "$PWD" "${user[@]}" "$@"
  ;;
user-namespace)
  exec "${user[@]}" unshare --map-root-user --net --mount \
    sh -c 'mount -t tmpfs none /run && ip link set lo up && exec "$@"' - "$@"
  ;;
container) # User 0 with Docker's default capabilities (moby, oci/caps/defaults.go).
  kept=+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,+net_bind_service,+net_raw
  exec setpriv --bounding-set "-all,$kept,+sys_chroot,+mknod,+audit_write,+setfcap" "$@"
  ;;
no-*)
  mkdir /var/tmp/bin
  cp -sn /usr/bin/* /usr/sbin/* /var/tmp/bin 2>/dev/null || true
  rm "/var/tmp/bin/${kind#no-}"
  PATH=/var/tmp/bin exec "$@"
  ;;
*) echo "machines.sh: '$kind' is not a kind of machine" >&2 && exit 2 ;;
esac
