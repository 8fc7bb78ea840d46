#!/bin/bash
# Process 1 of a node, in new namespaces and in the folder that becomes its root. node.py writes what it reads there.
# It ends with its input, and the kernel then ends the node's other processes: no node outlives its lab.
set -eu

# The lab has put this process into the node's cgroup, which now becomes the root of all that it sees.
if [ $# = 0 ]; then
  read -r _
  exec unshare --cgroup bash "$0" inside
fi

mount --bind . .
cd "$PWD"
while read -r mode source target; do
  mkdir -p ".$target"
  mount --rbind -o "$mode" "$(printf '%b' "$source")" ".$target"
done <etc/lab/mounts
mount -t proc proc proc
mount -t sysfs sysfs sys
mount -t tmpfs -o mode=755 run run
pivot_root . mnt
cd /
umount --lazy mnt

if [ -s /etc/lab/cgroups ]; then
  mount -t tmpfs -o mode=755 cgroup /sys/fs/cgroup
  while read -r controllers; do
    folder=/sys/fs/cgroup/${controllers#name=}
    mkdir "$folder"
    mount -t cgroup -o "${controllers/#name=/none,name=}" cgroup "$folder"
  done </etc/lab/cgroups
else
  # A cgroup of version 2 passes controllers to its children only if it has no process itself (cgroups(7)).
  mount -t cgroup2 cgroup /sys/fs/cgroup
  mkdir -p /sys/fs/cgroup/system
  echo 1 >/sys/fs/cgroup/system/cgroup.procs
  read -ra names </sys/fs/cgroup/cgroup.controllers
  echo "${names[@]/#/+}" >/sys/fs/cgroup/cgroup.subtree_control
fi

# The kubelet sets these for the whole machine (setupKernelTunables in pkg/kubelet/cm). It gets copies.
for setting in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_max{keys,bytes}; do
  [ -e "/proc/sys/$setting" ] || continue
  cat "/proc/sys/$setting" >"/run/${setting##*/}"
  mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
done
mount --make-rshared /

cat /etc/hostname >/proc/sys/kernel/hostname
ip -batch /etc/lab/network
nft -f /etc/lab/nftables
for setting in ipv4/ip_forward bridge/bridge-nf-call-iptables; do echo 1 >"/proc/sys/net/$setting"; done
for setting in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >"$setting"; done
[ ! -s /etc/lab/steps ] || sh -e /etc/lab/steps

# Starts a component again when it ends, unless the lab has stopped it.
supervise() {
  while :; do
    while [ -e "/etc/lab/stopped/$1" ]; do sleep 0.2; done
    sh "/etc/lab/components/$1" >>"/var/log/$1.log" 2>&1 &
    echo $! >"/run/$1.pid"
    wait $! || echo "$1 ended with $?" >>/var/log/boot.log
    rm "/run/$1.pid"
    sleep 1
  done
}
for component in /etc/lab/components/*; do supervise "${component##*/}" </dev/null & done
echo booted
read -r _ || true
