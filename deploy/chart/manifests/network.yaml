# Exempts Starling's Pods from a policy that denies by default, and changes nothing where there is none. A list of ports or
# addresses would close all others in every cluster, and those of API servers, other clusters and sidecars are not known here.
# docs/reference/kubernetes.md#networkpolicies says how to narrow it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: starling, namespace: starling-system}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/part-of: starling}}
  policyTypes: [Ingress, Egress]
  ingress: [{}]
  egress: [{}]
