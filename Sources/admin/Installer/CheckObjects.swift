public import Base
public import Kubernetes
internal import Slices

/// The objects that prove that clusters reach each other: in each a Pod that answers with its cluster's name, exported,
/// and that asks the others. All of it goes with its namespace.
public enum CheckObjects {
  public static let namespace = "starling-check"
  public static let pod = ObjectKey(namespace: namespace, name: "check")
  public static let container = "web"
  static let port = 8080
  static let servicePort: UInt16 = 80

  static func service(of cluster: String) -> String { "check-" + String(cluster.prefix(57)) }

  /// Returns the DNS name by which Pods of other clusters find a cluster's check service.
  public static func name(of cluster: String) -> String {
    "\(service(of: cluster)).\(namespace).svc.clusterset.local"
  }

  public static func end(in cluster: String) -> TestRequest.End {
    (cluster, ServiceName(namespace: namespace, name: service(of: cluster)))
  }

  public static func request(from caller: String, to exporter: String) -> TestRequest {
    TestRequest(
      from: end(in: caller), to: end(in: exporter), ports: [ServicePort(port: servicePort)])
  }

  /// Returns the ClusterIP of a cluster's check service, once it is among the ServiceImports of the namespace.
  public static func address(of cluster: String, in imports: [KubernetesObject]) -> IPAddress? {
    imports.first { $0.name == service(of: cluster) }?.spec["ips"]?.array?.first?.string
      .flatMap { IPAddress($0) }
  }

  public static func space(slice: String) -> InstallObject {
    var object = KubernetesObject(.namespaces, ObjectKey(name: namespace))
    object.json["metadata"]?["labels"] = .texts([ObjectNames.slice: slice])
    return InstallObject(.namespaces, object)
  }

  /// Returns the objects of the check for one cluster.
  ///
  /// - Parameters:
  ///   - image: has busybox.
  ///   - exports: the type as it is served; `nil` leaves the Service without an export.
  public static func objects(
    cluster: String, image: String, exports: ResourceType?
  ) -> [InstallObject] {
    let labels: JSON = .texts(["app.kubernetes.io/name": "starling-check"])
    let key = ObjectKey(namespace: namespace, name: service(of: cluster))
    let script = """
      mkdir -p /tmp/web && echo \(cluster) >/tmp/web/index.html && exec busybox httpd -f -p \(port) -h /tmp/web
      """
    var pod = KubernetesObject(
      .pods, Self.pod,
      [
        "spec": [
          "terminationGracePeriodSeconds": 0, "automountServiceAccountToken": false,
          "enableServiceLinks": false, "nodeSelector": ["kubernetes.io/os": "linux"],
          "tolerations": StartupTaint.tolerations,
          "securityContext": [
            "runAsNonRoot": true, "runAsUser": 65532, "seccompProfile": ["type": "RuntimeDefault"],
          ],
          "containers": [
            [
              "name": .string(container), "image": .string(image),
              "command": ["sh", "-c", .string(script)],
              "ports": [["containerPort": .integer(Int64(port)), "protocol": "TCP"]],
              "readinessProbe": [
                "httpGet": ["path": "/", "port": .integer(Int64(port))], "periodSeconds": 1,
              ],
              "securityContext": [
                "allowPrivilegeEscalation": false, "capabilities": ["drop": ["ALL"]],
              ],
            ]
          ],
        ]
      ])
    pod.json["metadata"]?["labels"] = labels
    // Some clusters give each new namespace a policy that denies by default, and a slice may allow only other ports.
    let open: JSON = [
      "podSelector": ["matchLabels": labels], "policyTypes": ["Ingress", "Egress"],
      "ingress": [.empty], "egress": [.empty],
    ]
    var policy = KubernetesObject(.networkPolicies, Self.pod, ["spec": open])
    policy.setAnnotations([K8s.NetworkPolicy.wideningKey: "accepted"])
    return [
      InstallObject(.pods, pod),
      InstallObject(
        .services,
        KubernetesObject(
          .services, key,
          [
            "spec": [
              "selector": labels,
              "ports": [
                [
                  "port": .integer(Int64(servicePort)), "protocol": "TCP",
                  "targetPort": .integer(Int64(port)),
                ]
              ],
            ]
          ])),
      exports.map { InstallObject($0, KubernetesObject($0, key)) },
      InstallObject(.networkPolicies, policy),
    ].compactMap { $0 }
  }

  /// Asks every other cluster until all have answered with their names; prints one line for each.
  ///
  /// - Parameter addresses: of the clusters' imports, which are asked in place of their names.
  public static func command(
    asking clusters: [String], at addresses: [String: IPAddress] = [:]
  ) -> [String] {
    let questions = clusters.map { cluster in
      let host = addresses[cluster].map { $0.family == .v6 ? "[\($0)]" : "\($0)" }
      return """
        until [ "$(busybox timeout 2 busybox wget -q -O - http://\(host ?? name(of: cluster))/ 2>/dev/null)" = \(cluster) ]
        do sleep 0.2; done; echo \(cluster)

        """
    }
    return ["sh", "-c", questions.joined()]
  }
}
