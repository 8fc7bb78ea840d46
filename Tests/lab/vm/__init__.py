"""A virtual machine with Debian's own kernel, systemd and cgroups of version 2, whatever this machine has."""
