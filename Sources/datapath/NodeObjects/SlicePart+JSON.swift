public import Base
internal import Slices

extension SlicePart {
  public var json: JSON {
    .object([
      "name": .string(name), "overlay": .string(overlay.rawValue), "cidr": .text(cidr),
      "ipv6Cidr": ipv6Cidr.map(JSON.text), "block": .text(block), "nodeAddress": .text(nodeAddress),
      "furtherBlocks": JSON.list(furtherBlocks).unlessEmpty,
      "network": .integer(Int64(network)), "tunnelMTU": .integer(Int64(tunnelMTU)),
      "gateways": .array(gateways.map(\.gatewayJSON)),
      "nodes": JSON.array(nodes.map(\.json)).unlessEmpty,
      "sources": .list(sources), "endpoints": .array(endpoints.map(\.json)),
      "outsiders": JSON.list(outsiders).unlessEmpty,
      "namespaces": overlay == .pod ? .list(namespaces) : nil,
      "optedOut": JSON.list(optedOut).unlessEmpty, "waiting": JSON.list(waiting).unlessEmpty,
      "chunk": chunk.map(JSON.text), "access": access?.json,
      "imports": imports.map { .array($0.map(\.json)) },
      "diversions": JSON.array(diversions.map(\.json)).unlessEmpty,
      "fallbacks": JSON.array(fallbacks.map(\.json)).unlessEmpty,
      "doors": JSON.array(doors.map(\.json)).unlessEmpty,
      "resets": JSON.array(resets.map(\.json)).unlessEmpty,
      "primaries": JSON(primaries: primaries).unlessEmpty,
      "expectsSources": expectsSources ? true : nil,
      "revision": revision.map(JSON.string), "rules": rules.map(JSON.string),
    ])
  }

  public init(_ json: JSON) throws(FieldProblem) {
    let name = try json.parsed("name") { NameRules.isLabel($0) ? $0 : nil }
    guard let network = json["network"]?.integer, (1..<1 << 24).contains(network) else {
      throw FieldProblem("\(name): network: 1 to 16777215")
    }
    let mtu = json["tunnelMTU"]?.integer ?? 1420
    guard (1280...65_535).contains(mtu) else {
      throw FieldProblem("\(name): tunnelMTU: 1280 to 65535")
    }
    self.init(
      name: name, overlay: try json.parsed("overlay") { Overlay(rawValue: $0) },
      cidr: try json.parsed("cidr") { IPPrefix($0) },
      block: try json.parsed("block") { IPPrefix($0) },
      nodeAddress: try json.parsed("nodeAddress") { IPAddress($0) }, network: UInt32(network),
      tunnelMTU: Int(mtu))
    try readRanges(json)
    gateways = try json.list("gateways", Neighbour.init)
    nodes = try json.list("nodes", Neighbour.init)
    sources = try json.parsedList("sources") { IPAddress($0) }
    outsiders = try json.parsedList("outsiders") { IPAddress($0) }
    endpoints = try json.list("endpoints", Endpoint.init)
    namespaces = json.strings("namespaces")
    (optedOut, waiting) = (json.strings("optedOut"), json.strings("waiting"))
    access = json["access"].map(AccessFilter.init)
    imports = json["imports"] == nil ? nil : try json.list("imports", Import.init)
    diversions = try json.list("diversions", NodeDiversion.init)
    fallbacks = try json.list("fallbacks", NodeFallback.init)
    (doors, expectsSources) = (
      try json.list("doors", NodeDoor.init), json["expectsSources"] == true
    )
    resets = try json.list("resets", ServiceResets.init)
    primaries = json["primaries"]?.primaries ?? [:]
    (revision, rules) = (json["revision"]?.string, json["rules"]?.string)
  }

  private mutating func readRanges(_ json: JSON) throws(FieldProblem) {
    furtherBlocks = try json.parsedList("furtherBlocks") { IPPrefix($0) }
    guard furtherBlocks.count <= SliceMember.furtherBlockLimit, Set(blocks).count == blocks.count,
      furtherBlocks.allSatisfy({ $0.length == block.length })
    else {
      throw FieldProblem(
        "\(name): furtherBlocks: at most \(SliceMember.furtherBlockLimit) others of the block's size"
      )
    }
    guard blocks.allSatisfy({ cidr.contains($0) }), blocks.hold(nodeAddress) else {
      throw FieldProblem("\(name): the block or the node's address lies outside")
    }
    chunk = json["chunk"] == nil ? nil : try json.parsed("chunk") { IPPrefix($0) }
    if let chunk, !blocks.hold(chunk) {
      throw FieldProblem("\(name): chunk: outside of the block")
    }
    guard json["ipv6Cidr"] != nil else { return }
    ipv6Cidr = try json.parsed("ipv6Cidr") { [family] in
      IPPrefix($0).flatMap { $0.canEmbed && family == .v4 ? $0 : nil }
    }
  }
}

extension Neighbour {
  public var json: JSON {
    ["address": .text(address), "underlay": .text(underlay), "behind": .list(behind)]
  }

  fileprivate var gatewayJSON: JSON {
    .object([
      "address": .text(address), "underlay": .text(underlay), "isNew": isNew ? true : nil,
      "node": node.map(JSON.text),
    ])
  }

  public init(_ json: JSON) throws(FieldProblem) {
    self.init(
      address: try json.parsed("address") { IPAddress($0) },
      underlay: try json.parsed("underlay") { IPAddress($0) },
      behind: try json.parsedList("behind") { IPPrefix($0) }, isNew: json["isNew"] == true,
      node: json["node"] == nil ? nil : try json.parsed("node") { IPAddress($0) })
  }
}

extension SlicePart.Endpoint {
  public var json: JSON {
    .object([
      "address": .text(address), "target": .text(target), "service": service.map(JSON.text),
      "ports": .array(ports.map(\.json)), "pod": pod.isEmpty ? nil : .string(pod),
      "outside": isOutside ? true : nil, "hostname": hostname.isEmpty ? nil : .string(hostname),
      "source": isSource ? true : nil, "peers": JSON.list(peers).unlessEmpty,
      "unprobed": isProbed ? nil : true,
    ])
  }

  fileprivate init(_ json: JSON) throws(FieldProblem) {
    self.init(
      address: try json.parsed("address") { IPAddress($0) },
      target: try json.parsed("target") { IPAddress($0) },
      ports: try json.list("ports", ServicePort.read))
    service = json.service
    (hostname, pod) = (json["hostname"]?.string ?? "", json["pod"]?.string ?? "")
    (isOutside, isSource) = (json["outside"] == true, json["source"] == true)
    peers = try json.parsedList("peers") { IPAddress($0) }
    isProbed = json["unprobed"] != true
  }
}

extension SlicePart.Import {
  public var json: JSON {
    let members: [String: JSON?] = [
      "service": service.map(JSON.text), "servicePort": servicePort.map { .integer(Int64($0)) },
      "transport": .string(transport.rawValue), "port": .integer(Int64(port)),
      "targets": .list(targets), "weights": weights.json,
    ]
    return .object(members.merging(sessions.members) { $1 })
  }

  fileprivate init(_ json: JSON) throws(FieldProblem) {
    let number = try json.port("port")
    guard GatewayImportPorts.range.contains(number) else {
      throw FieldProblem("imports: the port \(number) is not one for imports")
    }
    self.init(
      port: number, transport: try json.transport(),
      targets: try json.parsedList("targets") { IPEndpoint($0).flatMap { $0.port > 0 ? $0 : nil } },
      sessions: try Sessions(json))
    (service, servicePort) = (json.service, try? json.port("servicePort"))
    weights = try ClusterWeights(in: json)
  }
}
