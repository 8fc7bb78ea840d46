#pragma once

#include <spawn.h>
#include <stdint.h>

/// Moves the calling thread into the network namespace behind an open file: 0, or -errno.
int starling_node_enter(int file);
/// A raw socket for echo requests (family 4 or 6) in the calling thread's namespace, or -errno.
int starling_node_echo_socket(int family);
/// Makes a network namespace and keeps it under a name, as `ip netns add` does: 0, or -errno. One
/// that is there already is left as it is.
int starling_node_keep_namespace(const char *path);
/// A file without a name, in memory, or -errno.
int starling_node_memory(void);
/// Reads a feature of a device by its kernel name, after setting it if `wanted` is 0 or 1. Returns
/// -errno, or 1 if it is on plus 2 if it can be changed. A kernel without the feature gives 0.
int starling_node_feature(const char *device, const char *name, int wanted);
/// glibc declares it for _GNU_SOURCE alone: all files from this one on are closed in the child.
int posix_spawn_file_actions_addclosefrom_np(posix_spawn_file_actions_t *actions, int first);
