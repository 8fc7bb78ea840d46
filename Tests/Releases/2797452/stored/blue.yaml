apiVersion: starling.dev/v1alpha1
kind: Slice
metadata: {name: blue}
spec:
  cidr: 10.11.0.0/16
  members:
    - {cluster: eu-1, namespaces: [shop]}
    - {cluster: us-1, namespaces: [shop]}
  dns: {ttl: 3s}
