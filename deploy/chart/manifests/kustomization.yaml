# All of Starling in one cluster: kubectl apply --server-side --force-conflicts -k deploy/kubernetes. Nothing in here
# differs between clusters: a cluster's own settings are in the ConfigMap starling-peer and the Secret starling-join, see
# docs/guides/helm.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - quota.yaml
  - network.yaml
  - crds/clusterpeers.yaml
  - crds/nodenetworks.yaml
  - crds/nodetables.yaml
  - crds/signedchangesets.yaml
  - crds/slicegateways.yaml
  - crds/slices.yaml
  - rbac.yaml
  - policies.yaml
  - dns.yaml
  - names.yaml
  - peer.yaml
  - node-agent.yaml
images:
  # deploy/images makes them. newName is where your nodes find them: registry.example.org/starling
  - {name: starling, newName: starling, newTag: 0.4.0}
  - {name: starling-node, newName: starling-node, newTag: 0.4.0}
replacements:
  # The gateways that a peer makes run the images of the peer and the agents. An overlay that sets other images repeats this.
  - source:
      kind: StatefulSet
      name: starling
      fieldPath: spec.template.spec.containers.[name=peer].image
    targets:
      - select: {kind: StatefulSet, name: starling}
        fieldPaths: ["spec.template.spec.containers.[name=peer].env.[name=STARLING_KUBERNETES_GATEWAY_IMAGE].value"]
      - select: {kind: ValidatingAdmissionPolicy, name: starling-peer-gateways}
        fieldPaths: ["spec.variables.[name=image].expression"]
        options: {delimiter: "'", index: 1}
  - source:
      kind: DaemonSet
      name: starling-node
      fieldPath: spec.template.spec.containers.[name=agent].image
    targets:
      - select: {kind: StatefulSet, name: starling}
        fieldPaths: ["spec.template.spec.containers.[name=peer].env.[name=STARLING_KUBERNETES_GATEWAY_NODE_IMAGE].value"]
      - select: {kind: ValidatingAdmissionPolicy, name: starling-peer-gateways}
        fieldPaths: ["spec.variables.[name=nodeImage].expression"]
        options: {delimiter: "'", index: 1}
