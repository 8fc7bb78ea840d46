internal import API

extension Tables {
  static func spreads(_ spreads: [APISpread]) -> Table {
    var table = Table(
      [
        .init("SLICE"), .init("DEPLOYMENT"), .init("READY", right: true), .init("STATE"),
        .init("SHARES"), .init("DETAIL"),
      ], ifEmpty: "No slice of this cluster spreads a Deployment.")
    table.rows = spreads.map { spread in
      let shares = spread.clusters.filter { $0.share > 0 }.map { "\($0.name)=\($0.share)" }
      return [
        "\(spread.slice)", "\(spread.deployment)", "\(spread.ready)/\(spread.replicas)",
        Table.Cell(spread.state, spread.state == "Ready" ? .good : .warning),
        Table.Cell(shares.joined(separator: ",")), Table.Cell(spread.detail),
      ]
    }
    return table
  }

  /// One row for each cluster of each spread.
  static func shares(_ spreads: [APISpread]) -> Table {
    let counts = ["SHARE", "REPLICAS", "READY", "CAP", "CEILING"]
    var table = Table(
      [.init("DEPLOYMENT"), .init("CLUSTER"), .init("STATE")]
        + counts.map { .init($0, right: true) }, ifEmpty: "No clusters.")
    table.rows = spreads.flatMap { spread in
      spread.clusters.map { cluster in
        let counts = [cluster.share, cluster.replicas, cluster.ready, cluster.cap, cluster.ceiling]
        return [Table.Cell(spread.deployment), Table.Cell(cluster.name), Table.Cell(cluster.state)]
          + counts.map { Table.Cell($0.map(String.init)) }
      }
    }
    return table
  }
}
