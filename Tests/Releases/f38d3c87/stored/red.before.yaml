apiVersion: starling.dev/v1alpha1
kind: Slice
metadata: {name: red}
spec:
  cidr: 10.12.0.0/16
  ipv6Cidr: fd12::/64
  maxClusters: 4
  members: [{cluster: eu-1, namespaces: [old]}, {cluster: us-1, namespaces: [old]}]
  topology: {mode: HubAndSpoke, hubs: [eu-1]}
  access: {mode: DryRun}
  qos: {profile: green}
