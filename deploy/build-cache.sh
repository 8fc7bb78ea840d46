#!/usr/bin/env bash
# The build cache, which deploy/build sources. See "The build cache" in CONTRIBUTING.md.
#
# SwiftPM compiles a module again if any path in its command changes. So all clones build in the same scratch
# directory, one at a time, and copy their binaries out of it. An entry of the cache has:
#   scratch/    SwiftPM's directory
#   owner       the clone whose modules are in it
#   checksum    of scratch/ as the last build left it; missing after an interrupted build
#   unchecked   exists once a build was interrupted: later checksums can include damage from that time

cache_entries_kept=3

# Sets `cache`. Fails if the cache is off, or this user cannot have one.
cache_locate() {
  cache=${STARLING_BUILD_CACHE:-}
  case $cache in
  off) return 1 ;;
  /*) ;;
  '')
    # With `sudo -E`, root would create directories in another user's home.
    cache=${XDG_CACHE_HOME:-${HOME:-}/.cache}/starling/build
    [ -O "${HOME:-}" ] || [ -O "$cache" ] || return 1
    ;;
  *)
    echo "deploy/build: STARLING_BUILD_CACHE is '$cache'; set it to 'off' or to an absolute path" >&2
    exit 2
    ;;
  esac
  mkdir -p "$cache" 2>/dev/null && [ -O "$cache" ] && [ -w "$cache" ] && return
  echo "deploy/build: building without the cache, because $(id -un) does not own or cannot write to $cache" >&2
  return 1
}

# Prints the name of the entry for these flags of SwiftPM. Package.resolved has to be current.
cache_key() {
  {
    realpath "$(command -v swift)"
    swift --version 2>&1
    printf '%s\n' "$@" "${CC:-}" "${CXX:-}"
    # The rest of the file includes a hash of Package.swift.
    grep -sE '"(location|revision)"' Package.resolved || true
  } | sha256sum | cut -c 1-16
}

cache_checksum() {
  (cd "$entry/scratch" && find . -type f -print0 | LC_ALL=C sort -z | xargs -0r cksum && find . -type l -printf '%p %l\n' |
    LC_ALL=C sort) 2>&1 | sha256sum
}

# SwiftPM builds a changed or missing product again, but it compiles a changed source as it is.
cache_changed_sources() {
  local checkout
  for checkout in "$entry"/scratch/checkouts/*/; do
    [ ! -d "$checkout" ] || git -C "$checkout" --git-dir .git status --porcelain 2>&1 || true
  done
}

cache_empty() {
  rm -rf "$entry"
  mkdir -p "$entry/scratch"
}

# Usage: cache_open KEY CLONES_BUILD_DIRECTORY
# Locks the entry until the script ends, and sets `entry`.
cache_open() {
  local lock
  entry=$cache/$1
  exec {lock}>"$entry.lock"
  if ! flock --nonblock "$lock"; then
    echo "waiting for another build that uses $entry" >&2
    flock "$lock"
  fi
  cache_prune
  if [ ! -d "$entry/scratch" ]; then
    cache_empty
  elif [ ! -e "$entry/checksum" ] && [ -z "$(cache_changed_sources)" ]; then
    touch "$entry/unchecked"
  elif [ "$(cache_checksum)" != "$(cat "$entry/checksum" 2>/dev/null)" ]; then
    echo "the build cache $entry is damaged; compiling the dependencies again" >&2
    cache_empty
  fi
  rm -f "$entry/checksum"
  cache_claim "$2"
}

cache_claim() {
  local owner
  # The path alone would not tell a new clone from an earlier one in the same place.
  [ -s "$1/clone-id" ] || cat /proc/sys/kernel/random/uuid >"$1/clone-id"
  owner="$(cat "$1/clone-id") $PWD"
  if [ "$owner" != "$(cat "$entry/owner" 2>/dev/null)" ]; then
    rm -f "$entry/owner"
    cache_remove_our_modules
    echo "$owner" >"$entry/owner"
  fi
}

# Call it when SwiftPM has ended by itself.
cache_close() {
  cache_checksum >"$entry/checksum.new" && mv "$entry/checksum.new" "$entry/checksum"
}

# Usage: cache_can_explain LOG_OF_A_FAILED_BUILD
# An error in a file of the clone is the clone's, unless a module did not load: Swift reports that at the `import`
# (share/swift/diagnostics/en.strings of the toolchain).
cache_can_explain() {
  [ -e "$entry/unchecked" ] && ! grep -q '^error: no product named' "$1" || return 1
  ! grep -F "$(pwd -P)/" "$1" | grep -E '^/.*:[0-9]+: error:' |
    grep -vE '(build|load|compiled|required|such) ([A-Za-z-]+ )?module' >/dev/null
}

# SwiftPM compares only the sizes and times of files, and keeps modules that the package no longer has.
cache_remove_our_modules() {
  local products module name sources
  rm -f "$entry"/scratch/*.yaml
  for products in "$entry"/scratch/*/debug; do
    [ -d "$products" ] || continue
    for module in "$products"/*.build; do
      # A Swift module lists its files in `sources`, and a C module in make rules.
      if [ -e "$module/sources" ]; then sources=sources; else sources='*.d'; fi
      [ -n "$(find "$module" -name "$sources" -print -quit 2>/dev/null)" ] || continue
      ! grep -rqF --include "$sources" "${entry##*/}/scratch/checkouts/" "$module" || continue
      name=$(basename "$module" .build)
      rm -rf "$module" "$products/Modules/$name".* "$products"/*_"$name".resources
    done
    rm -rf "$products/index" "$products"/*.product
    find "$products" -maxdepth 1 -type f -executable -delete
  done
}

# Removes the entries that were used longest ago, unless a build has locked them.
cache_prune() {
  local other
  mkdir -p "$entry" 2>/dev/null && touch "$entry"
  while IFS= read -r other; do
    flock --nonblock "$other.lock" rm -rf "$other" || true
  done < <(find "$cache" -mindepth 1 -maxdepth 1 -type d -regextype egrep -regex '.*/[0-9a-f]{16}' -printf '%T@ %p\n' |
    sort -rn | tail -n +$((cache_entries_kept + 1)) | cut -d ' ' -f 2-)
}

# Usage: cache_copy_products FROM TO [PRODUCT ...]
# A file that is unchanged stays, with its time: the tests make their images again for a new binary.
cache_copy_products() {
  local from=$1 to=$2 product copy
  shift 2
  [ $# -gt 0 ] || set -- "$from"/*
  mkdir -p "$to"
  for product; do
    copy=$to/${product##*/} product=$from/${product##*/}
    if [[ $product = *.resources ]]; then
      rm -rf "$copy" && cp -R "$product" "$copy"
    elif [ -f "$product" ] && [ -x "$product" ] && ! cmp -s "$product" "$copy"; then
      # The old binary can be running.
      cp "$product" "$copy.new" && mv -f "$copy.new" "$copy"
    fi
  done
}
