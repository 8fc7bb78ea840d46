# With a spec: a slice that this cluster is asked to sign. Without one: the peer's mirror of a slice.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: slices.starling.dev
  labels: {app.kubernetes.io/name: starling, app.kubernetes.io/component: crd}
spec:
  group: starling.dev
  scope: Cluster
  names: {plural: slices, singular: slice, kind: Slice, listKind: SliceList, shortNames: [sl], categories: [starling]}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: CIDR, type: string, jsonPath: .status.cidr}
        - {name: Overlay, type: string, jsonPath: .status.overlay}
        - {name: Members, type: integer, jsonPath: .status.memberCount}
        - {name: Services, type: integer, jsonPath: .status.serviceCount}
        - {name: Ready, type: string, jsonPath: ".status.conditions[?(@.type=='Ready')].status"}
        - {name: Reason, type: string, jsonPath: ".status.conditions[?(@.type=='Ready')].reason", priority: 1}
        - {name: On-Delete, type: string, jsonPath: .status.onDelete, priority: 1}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: "Slice is one slice of the ClusterSet. Without a spec it is a read-only mirror."
          type: object
          x-kubernetes-validations:
            - {rule: "self.metadata.name.matches('^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$')", message: "the name has to be a DNS label of at most 63"}
            - {rule: "has(self.spec) || !has(oldSelf.spec)", fieldPath: ".spec", message: "the spec cannot be removed; to get a mirror back, set the annotation starling.dev/on-delete=Keep and delete the object"}
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec:
              description: The slice, as `starling apply` takes it. The peer checks it, and signs it if this cluster has a grant.
              type: object
              x-kubernetes-preserve-unknown-fields: true
            status:
              type: object
              # Without it, kstatus takes an object that no peer has seen as current.
              default: {observedGeneration: 0}
              properties:
                observedGeneration: {type: integer, format: int64, minimum: 0}
                onDelete:
                  description: What happens to the slice if this object is deleted.
                  type: string
                  enum: [Delete, Keep]
                applied:
                  description: The last generation that the slice has matched, and the slice's newest changeset at that time.
                  type: object
                  properties:
                    uid: {type: string, maxLength: 128}
                    generation: {type: integer, format: int64}
                    reapply: {type: string}
                    changeset: {type: string, maxLength: 64}
                    hlc: {type: string, maxLength: 20}
                    inForce: {type: boolean}
                cidr: {type: string, maxLength: 64}
                overlay: {type: string, enum: [service, pod, none]}
                topology: {type: string, enum: [FullMesh, HubAndSpoke, Custom]}
                maxClusters: {type: integer, minimum: 2, maximum: 1024}
                memberCount: {type: integer, minimum: 0}
                serviceCount: {type: integer, minimum: 0}
                members:
                  description: Members, sorted by cluster.
                  type: array
                  maxItems: 1024
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [cluster]
                  items:
                    type: object
                    required: [cluster]
                    properties:
                      cluster: {type: string, maxLength: 63}
                      namespaces: {type: array, maxItems: 256, items: {type: string, maxLength: 63}, x-kubernetes-list-type: set}
                      block: {type: string, maxLength: 64}
                      furtherBlocks: {type: array, maxItems: 7, items: {type: string, maxLength: 64}, x-kubernetes-list-type: atomic}
                      active: {type: boolean}
                problems:
                  description: Parts of the slice that are not in effect, with the reason.
                  type: array
                  maxItems: 256
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [path, reason]
                    properties:
                      path: {type: string, maxLength: 512}
                      reason: {type: string, maxLength: 64}
                      message: {type: string, maxLength: 1024}
                conditions:
                  description: Current conditions. Their reasons are stable across releases.
                  type: array
                  maxItems: 16
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type: {type: string, maxLength: 316}
                      status: {type: string, enum: ["True", "False", "Unknown"]}
                      reason: {type: string, minLength: 1, maxLength: 1024}
                      message: {type: string, maxLength: 32768}
                      lastTransitionTime: {type: string, format: date-time}
                      observedGeneration: {type: integer, format: int64, minimum: 0}
