"""Real Kubernetes clusters on one machine. Each node has its own namespaces, cgroup and disk.

`world.World` starts clusters that `traits.Traits` describes; `deploy/lab` does so for a shell or a command."""
