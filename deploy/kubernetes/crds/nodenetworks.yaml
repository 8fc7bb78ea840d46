# What of the slices is on one node. Written by the peer alone, read by that node's feed and by the gateways';
# the status is that node's feed's.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: nodenetworks.starling.dev
  labels: {app.kubernetes.io/name: starling, app.kubernetes.io/component: crd}
spec:
  group: starling.dev
  scope: Cluster
  names: {plural: nodenetworks, singular: nodenetwork, kind: NodeNetwork, listKind: NodeNetworkList, shortNames: [nn], categories: [starling]}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: Underlay, type: string, jsonPath: .spec.underlay}
        - {name: Slices, type: string, jsonPath: ".spec.slices[*].name"}
        - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason'}
        - {name: Why, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].message', priority: 1}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: "NodeNetwork lists the slices' Pods, endpoints and addresses on the Node of the same name. In a cluster without node agents each gateway has one, for all nodes."
          type: object
          required: [spec]
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec:
              type: object
              required: [underlay]
              properties:
                underlay: {description: Address of the node for VXLAN packets., type: string, maxLength: 64}
                confirmedAddresses: {description: The peer's copy of status.reusedAddresses., type: array, maxItems: 1024, x-kubernetes-list-type: atomic, items: {type: string, maxLength: 96}}
                table:
                  description: "Shared: diversions and the filters' remote addresses are in the NodeTables alone. Copied: they are here too. Absent: the peer keeps no NodeTables."
                  type: string
                  enum: [Shared, Copied]
                gateway:
                  description: Present if the object is that of a gateway.
                  type: object
                  required: [pod]
                  properties:
                    pod: {description: Name of the gateway's Pod., type: string, maxLength: 253}
                    addresses: {description: Addresses of the Pod., type: array, maxItems: 2, items: {type: string, maxLength: 64}}
                    ready: {description: Whether imports may lead to the Pod., type: boolean}
                slices:
                  type: array
                  maxItems: 256
                  items:
                    type: object
                    required: [name, overlay, cidr, block, network, nodeAddress]
                    properties:
                      name: {type: string, maxLength: 63}
                      overlay: {type: string, enum: [service, pod]}
                      cidr: {type: string, maxLength: 64}
                      ipv6Cidr: {description: Prefix of the IPv6 addresses of a dual-stack slice., type: string, maxLength: 64}
                      access: {description: The slice's access rules in the addresses of this node., type: object, x-kubernetes-preserve-unknown-fields: true}
                      revision: {description: The revision of the slice's NodeTables that goes with this object., type: string, maxLength: 64}
                      rules: {description: The NodeTable with the access rules for calls to other clusters., type: string, maxLength: 253}
                      block: {description: Address block of this cluster., type: string, maxLength: 64}
                      furtherBlocks: {description: Its other blocks., type: array, maxItems: 7, items: {type: string, maxLength: 64}, x-kubernetes-list-type: atomic}
                      network: {description: VXLAN network identifier., type: integer, format: int64, minimum: 1, maximum: 16777215}
                      tunnelMTU: {type: integer, format: int64, minimum: 1280, maximum: 65535}
                      nodeAddress: {description: Address of the node in the slice., type: string, maxLength: 64}
                      chunk: {description: Overlay pod; address range for the node's Pods., type: string, maxLength: 64}
                      gateways:
                        type: array
                        maxItems: 16
                        items:
                          type: object
                          required: [address, underlay]
                          properties:
                            address: {type: string, maxLength: 64}
                            underlay: {type: string, maxLength: 64}
                            isNew: {description: The gateway has had no tunnel yet. Nodes use other gateways., type: boolean}
                            node: {description: Address of the gateway's node., type: string, maxLength: 64}
                      namespaces: {description: Overlay pod; namespaces whose Pods get an address., type: array, maxItems: 256, items: {type: string, maxLength: 63}}
                      optedOut: {description: Overlay pod; excluded Pods as namespace/name., type: array, maxItems: 65536, items: {type: string, maxLength: 320}}
                      waiting: {description: Overlay pod; new Pods that wait for the address of their hostname., type: array, maxItems: 65536, items: {type: string, maxLength: 320}}
                      resets:
                        description: What decides which open connections to a service in other clusters are reset. Only for gateways.
                        type: array
                        maxItems: 65536
                        items:
                          type: object
                          required: [service]
                          properties:
                            service: {description: The Service as namespace/name., type: string, maxLength: 320}
                            afterMilliseconds: {description: How long an endpoint is lost before its connections are reset., type: integer, format: int64, minimum: 1}
                            watched: {description: Endpoints whose connections are reset if their cluster is lost., type: array, maxItems: 4096, items: {type: string, maxLength: 64}}
                            lost: {description: Endpoints whose node is lost., type: array, maxItems: 4096, items: {type: string, maxLength: 64}}
                            alternatives: {description: One endpoint of each cluster to which clients can reconnect., type: array, maxItems: 4096, items: {type: string, maxLength: 64}}
                            own: {description: Clients can reconnect to this cluster., type: boolean}
                            closed: {description: Endpoints in clusters that are not the primary., type: array, maxItems: 4096, items: {type: string, maxLength: 64}}
                            orders:
                              description: The resets of a drain's deadline or of a rebalance.
                              type: array
                              maxItems: 4096
                              items:
                                type: object
                                required: [ranges, start, end]
                                properties:
                                  ranges: {description: The destinations as CIDRs., type: array, maxItems: 4096, items: {type: string, maxLength: 64}}
                                  start: {description: Milliseconds since 1970., type: integer, format: int64, minimum: 0}
                                  end: {description: Milliseconds since 1970., type: integer, format: int64, minimum: 0}
                                  repeats: {description: Connections that are opened later are reset too., type: boolean}
                      primaries:
                        description: The cluster's records of the services that have one primary. The node closes those that it does not serve.
                        type: array
                        maxItems: 4096
                        items:
                          type: object
                          required: [service, epoch, turn, holder, serving]
                          properties:
                            service: {description: The Service as namespace/name., type: string, maxLength: 320}
                            epoch: {description: The time of the last forced switch., type: integer, format: int64, minimum: 0}
                            turn: {description: Grows with each handover., type: integer, format: int64, minimum: 0}
                            holder: {description: The cluster that may serve., type: string, maxLength: 63}
                            serving: {description: The Service is open in this cluster., type: boolean}
                      expectsSources: {description: A Pod of the slice on this node is not among the sources yet., type: boolean}
                      sources: {description: Addresses on this node that can send into the slice., type: array, maxItems: 65536, items: {type: string, maxLength: 64}}
                      outsiders: {description: Addresses of the node's Pods outside of the slice. Only while an order leaves out this cluster., type: array, maxItems: 65536, items: {type: string, maxLength: 64}}
                      diversions:
                        description: Ports of ClusterIPs whose new connections the node places before kube-proxy. Only with copies.
                        type: array
                        maxItems: 1024
                        items:
                          type: object
                          required: [service, clusterIP, transport, permille]
                          properties:
                            service: {description: The Service as namespace/name., type: string, maxLength: 320}
                            clusterIP: {description: Its address and port., type: string, maxLength: 72}
                            transport: {type: string, enum: [TCP, UDP, SCTP]}
                            permille: {description: Share of the slice's callers that goes to the targets., type: integer, format: int64, minimum: 0, maximum: 1000}
                            sticky: {description: All connections of a client go to one endpoint., type: boolean}
                            targets: {description: "Endpoints in other clusters, as address:port.", type: array, maxItems: 64, items: {type: string, maxLength: 72}}
                            local: {description: "The Service's own endpoints, for callers outside of the slice.", type: array, maxItems: 64, items: {type: string, maxLength: 72}}
                            exclusive: {description: "The slice's callers never get the Service's own endpoints, and unknown callers wait.", type: boolean}
                            afterProxy: {description: "The targets also get the slice's connections for which kube-proxy has no endpoint. Without targets, the node counts those.", type: boolean}
                            weights:
                              description: The shares of the clusters among the targets. Absent if each target has the same share.
                              type: array
                              maxItems: 256
                              items:
                                type: object
                                required: [ranges, weight]
                                properties:
                                  ranges: {description: Address ranges of one cluster., type: array, maxItems: 16, items: {type: string, maxLength: 64}}
                                  weight: {description: Its share relative to the others., type: integer, format: int64, minimum: 1, maximum: 1000}
                      imports:
                        description: Of a gateway; the ports at which it takes calls to imported services.
                        type: array
                        maxItems: 10000
                        items:
                          type: object
                          required: [service, servicePort, transport, port]
                          properties:
                            service: {description: The imported service as namespace/name., type: string, maxLength: 320}
                            servicePort: {description: Port of the service., type: integer, format: int64, minimum: 1, maximum: 65535}
                            transport: {type: string, enum: [TCP, UDP, SCTP]}
                            port: {description: Port of the gateway., type: integer, format: int64, minimum: 1, maximum: 65535}
                            sticky: {description: All connections of a client go to one target., type: boolean}
                            stickySeconds: {description: How long a client keeps its endpoint; absent for 3 hours., type: integer, format: int64, minimum: 1, maximum: 86400}
                            spares: {description: Endpoints that keep their sessions and get no new ones., type: array, maxItems: 65536, items: {type: string, maxLength: 72}}
                            targets: {description: "Endpoints in other clusters, as address:port.", type: array, maxItems: 65536, items: {type: string, maxLength: 72}}
                            weights:
                              description: The shares of the clusters among the targets. Absent if each target has the same share.
                              type: array
                              maxItems: 256
                              items:
                                type: object
                                required: [ranges, weight]
                                properties:
                                  ranges: {description: Address ranges of one cluster., type: array, maxItems: 16, items: {type: string, maxLength: 64}}
                                  weight: {description: Its share relative to the others., type: integer, format: int64, minimum: 1, maximum: 1000}
                      endpoints:
                        type: array
                        maxItems: 65536
                        items:
                          type: object
                          required: [address, target]
                          properties:
                            address: {description: Address in the slice., type: string, maxLength: 64}
                            target: {description: Address in the cluster., type: string, maxLength: 64}
                            pod: {description: Overlay pod; the Pod as namespace/name., type: string, maxLength: 320}
                            service: {description: The exported Service as namespace/name., type: string, maxLength: 320}
                            hostname: {description: The endpoint's own name in its Service., type: string, maxLength: 63}
                            source: {description: The target sends from the endpoint's address in the slice., type: boolean}
                            peers: {description: Limits source to these destinations., type: array, maxItems: 256, items: {type: string, maxLength: 64}}
                            outside: {description: The endpoint is outside of the cluster and sees the node's address as the client., type: boolean}
                            unprobed: {description: The slice's traffic.skipProbes selects the Service., type: boolean}
                            ports:
                              description: Open ports; an empty list opens every port.
                              type: array
                              maxItems: 256
                              items:
                                type: object
                                required: [transport, port]
                                properties:
                                  transport: {type: string, enum: [TCP, UDP, SCTP]}
                                  port: {description: Port of the endpoint., type: integer, format: int64, minimum: 1, maximum: 65535}
                                  servicePort: {description: Port of the Service; absent if it equals the endpoint's., type: integer, format: int64, minimum: 1, maximum: 65535}
            status:
              type: object
              properties:
                access: {description: Connections that the access filters have counted., type: object, x-kubernetes-map-type: atomic, additionalProperties: {type: integer, format: int64}}
                connectionKey: {description: The SHA-256 of the secret with which the node's feed sends counts of connections to the peers., type: string, maxLength: 64}
                connectionProblem: {description: Why the node's connections are not counted., type: string, maxLength: 512}
                observedGeneration: {description: The generation that is in force on the node; 0 if the agent has applied none., type: integer, format: int64, minimum: 0}
                kubeProxy: {description: True if the agent has found that kube-proxy translates the calls of the node's Pods., type: boolean}
                translation: {description: "When the ClusterIPs that the node's Pods call are translated, as the agent has measured. Diversions need AfterAgent.", type: string, enum: [Unknown, AfterAgent, BeforeAgent, WithoutKubeProxy]}
                reusedAddresses: {description: Addresses that a new Pod has taken over. The agent uses them when the spec confirms them., type: array, maxItems: 1024, x-kubernetes-list-type: atomic, items: {type: string, maxLength: 96}}
                tableGeneration: {description: Equal to observedGeneration while the node's feed reads NodeTables., type: integer, format: int64, minimum: 0}
                probes:
                  description: "The exported TCP ports by the outcome of their probes, as the endpoint's slice address and the Service's port. The list lapsed has the unanswered ones that have answered before."
                  type: object
                  additionalProperties: {type: array, maxItems: 2048, items: {type: string, maxLength: 72}}
                unserved:
                  description: Slices that the agent has left out. Their changes are not in force.
                  type: array
                  x-kubernetes-list-type: atomic
                  items:
                    type: object
                    required: [slice]
                    properties:
                      slice: {description: Name of the slice., type: string}
                      reason: {description: Why the node cannot serve it., type: string}
                groDevices:
                  description: Devices of a gateway's node on which rx-udp-gro-forwarding is off and would raise throughput.
                  type: array
                  x-kubernetes-list-type: atomic
                  maxItems: 16
                  items: {type: string, maxLength: 15}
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
