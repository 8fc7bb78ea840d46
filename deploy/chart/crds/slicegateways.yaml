# What one gateway of this cluster says of one slice. Made by the peer; the status is its feed's. One
# object for each slice and gateway and not for each tunnel: a report is one request.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: slicegateways.starling.dev
  labels: {app.kubernetes.io/name: starling, app.kubernetes.io/component: crd}
spec:
  group: starling.dev
  scope: Cluster
  names: {plural: slicegateways, singular: slicegateway, kind: SliceGateway, listKind: SliceGatewayList, shortNames: [sgw], categories: [starling]}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: Slice, type: string, jsonPath: .spec.slice}
        - {name: Gateway, type: string, jsonPath: .spec.gateway}
        - {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason'}
        - {name: Up, type: string, jsonPath: .status.up}
        - {name: RTT, type: string, jsonPath: .status.roundTrip}
        - {name: Loss, type: string, jsonPath: .status.loss}
        - {name: Tx, type: string, jsonPath: .status.transmitRate}
        - {name: Rx, type: string, jsonPath: .status.receiveRate}
        - {name: Remotes, type: string, jsonPath: ".status.tunnels[*].remote", priority: 1}
        - {name: Pod, type: string, jsonPath: .status.pod, priority: 1}
        - {name: Expires, type: string, jsonPath: .status.certificateExpires, priority: 1}
        - {name: Reported, type: date, jsonPath: .status.reported}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: "SliceGateway shows the tunnels of one gateway in one slice, from its own probes."
          type: object
          required: [spec]
          x-kubernetes-validations:
            - {rule: "self.metadata.name == self.spec.slice + '.' + self.spec.gateway", message: "the name is the slice's and the gateway's with a dot between them"}
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec:
              type: object
              required: [slice, gateway]
              x-kubernetes-validations:
                - {rule: self == oldSelf, message: a report of something else is another object}
              properties:
                slice: {type: string, minLength: 1, maxLength: 63}
                gateway: {description: "Number of the gateway in its cluster: 0, 1, ...", type: string, maxLength: 2, pattern: "^[0-9]+$"}
            status:
              type: object
              properties:
                pod: {description: Pod that reported this status., type: string, maxLength: 253}
                listen: {type: string, maxLength: 64}
                reported: {description: "Time of the report; at least every 15 s.", type: string, format: date-time}
                up: {description: "Established tunnels of all tunnels: 2/3", type: string, maxLength: 16}
                plan: {description: SHA-256 of the plan that is in force., type: string, maxLength: 64}
                lostNodes: {description: Addresses of the nodes with endpoints that do not answer the gateway., type: array, maxItems: 1024, items: {type: string, maxLength: 64}}
                services:
                  description: Bytes of the exported services with the most traffic.
                  type: array
                  maxItems: 128
                  items:
                    type: object
                    properties:
                      name: {type: string, maxLength: 127}
                      sentBytes: {type: integer, format: int64, minimum: 0}
                      receivedBytes: {type: integer, format: int64, minimum: 0}
                silent: {description: The gateway process does not answer., type: boolean}
                failure: {description: Why the slice is not served., type: string, maxLength: 1024}
                roundTrip: {description: The longest round-trip time., type: string, maxLength: 32}
                loss: {description: "The highest loss of recent probes: 0.2%", type: string, maxLength: 16}
                transmitRate: {type: string, maxLength: 32}
                receiveRate: {type: string, maxLength: 32}
                certificateExpires: {type: string, format: date-time}
                tunnels:
                  type: array
                  maxItems: 1024
                  items:
                    type: object
                    required: [remote, replica, state]
                    properties:
                      remote: {description: The remote cluster., type: string, maxLength: 63}
                      replica: {description: The remote gateway., type: string, maxLength: 128}
                      state: {type: string, enum: [Waiting, Connecting, Established, Unreachable]}
                      endpoint: {type: string, maxLength: 64}
                      relay: {description: Cluster whose gateway relays the tunnel., type: string, maxLength: 64}
                      observed: {description: Address at which the remote gateway sees this one., type: string, maxLength: 64}
                      translated: {type: boolean}
                      cipher: {type: string, maxLength: 64}
                      keyExchange: {type: string, maxLength: 64}
                      epoch: {type: integer, format: int64, minimum: 0}
                      keyAgeSeconds: {type: integer, format: int64, minimum: 0}
                      roundTripMicroseconds: {type: integer, format: int64, minimum: 0}
                      jitterMicroseconds: {type: integer, format: int64, minimum: 0}
                      lossPermille: {type: integer, format: int64, minimum: 0}
                      pathSize: {type: integer, format: int64, minimum: 0}
                      sentPackets: {type: integer, format: int64, minimum: 0}
                      sentBytes: {type: integer, format: int64, minimum: 0}
                      receivedPackets: {type: integer, format: int64, minimum: 0}
                      receivedBytes: {type: integer, format: int64, minimum: 0}
                      transmitBitsPerSecond: {type: integer, format: int64, minimum: 0}
                      receiveBitsPerSecond: {type: integer, format: int64, minimum: 0}
                      handshakes: {type: integer, format: int64, minimum: 0}
                      failedHandshakes: {type: integer, format: int64, minimum: 0}
                      rekeys: {type: integer, format: int64, minimum: 0}
                      localCertificateExpiry: {description: Seconds since 1970., type: integer, format: int64, minimum: 0}
                      remoteCertificateExpiry: {description: Seconds since 1970., type: integer, format: int64, minimum: 0}
                      lastError: {type: string, maxLength: 1024}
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
