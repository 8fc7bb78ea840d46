apiVersion: starling.dev/v1alpha1
kind: Slice
metadata: {name: green}
spec:
  overlay: none
  members: [{cluster: eu-1, namespaces: [pay]}, {cluster: us-1, namespaces: [pay]}]
  topology: {mode: Custom, links: [[eu-1, us-1]]}
  qos: {ceilingKbps: 9000, guaranteedKbps: 1000, priority: 2, dscp: AF21}
  dns: {clusterLocal: true}
