apiVersion: starling.dev/v1alpha1
kind: Slice
metadata: {name: blue}
spec:
  cidr: 10.11.0.0/16
  subnetSize: 20
  members:
    - {cluster: eu-1, namespaces: [shop], block: 2, furtherBlocks: [5], rank: 7}
    - {cluster: us-1, namespaces: [shop], gateway: {type: LoadBalancer, replicas: 3}, gatewayNodes: {edge: front}}
  access:
    endConnections: true
    rules:
      - {name: by-account, from: {cluster: "*", serviceAccount: shop/billing}, to: {service: shop/web}}
      - {name: us-to-web, from: {cluster: us-1, namespace: shop}, to: {service: shop/web, ports: [80]}}
      - {name: web-to-all, from: {cluster: "*", service: shop/web}, to: {service: "shop/*"}}
      - {name: dns, from: {cluster: eu-1}, to: {service: shop/db, ports: [{port: 53, protocol: UDP}]}}
  traffic:
    followReplicas: true
    frontDoor: true
    skipProbes: [shop/db, "legacy/*"]
    policies:
      - {services: [shop/web], weights: {eu-1: 3, us-1: 1}}
      - {services: ["*"], order: [local, cluster/us-1, rest], minReadyPercent: 50, minReadyEndpoints: 1}
  exports: {rules: [{services: [shop/web], clusters: [eu-1, us-1]}], servicesPerCluster: 50}
  spread:
    - {deployment: shop/web, replicas: 6, order: [cluster/eu-1, rest], perCluster: {min: 1, max: 5}, whenAlone: hold}
    - {deployment: shop/jobs, replicas: 3, weights: {eu-1: 2}, lostAfter: 2m, pendingAfter: 3m, shrinkAfter: 4m}
  isolation: {enabled: true, allowedNamespaces: [monitoring], ports: [80, {port: 53, protocol: UDP}]}
  rotation: {interval: 12h, overlap: 5m, grace: 72h}
  placement:
    labels: {tier: web}
    quotas: {pods: "50"}
    totalQuotas: {cpu: "8"}
    limits: {default: {cpu: 200m}, defaultRequest: {cpu: 100m}, min: {cpu: 10m}, max: {memory: 1Gi}}
  dns: {ttl: 1s, policy: nearest, keepLast: true, ordinaryNames: true, suffixes: [shop.example]}
