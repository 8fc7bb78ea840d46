import Admin
import ArgumentParser
import Base

/// The settings of a host, for `up` and `setup`.
struct HostOptions: ParsableArguments {
  @Option(
    name: .shortAndLong,
    help: ArgumentHelp(
      "The namespace of this host's own programs, which access rules and flows name. Empty: none.",
      valueName: "name"))
  var namespace: String?

  @Option(
    help: ArgumentHelp(
      "An address at which other peers reach this one, if no interface has it. May be given several times. Empty: none.",
      valueName: "host:port"))
  var advertise: [String] = []

  @Option(
    help: ArgumentHelp(
      "An address of the DNS server. May be given several times. Default: 127.0.0.1:53.",
      valueName: "ip:port"))
  var dnsListen: [String] = []

  /// Checks all options, and returns those of the configuration file.
  func settings() throws -> HostConfiguration.Settings {
    if let namespace, !namespace.isEmpty {
      try ArgumentRules.check(name: namespace, "the namespace")
    }
    for address in advertise where advertise != [""] {
      try ArgumentRules.check(address: address, "the address")
    }
    if let wrong = dnsListen.first(where: { IPEndpoint($0) == nil }) {
      throw AdminError.usage("\"\(wrong)\" is not ip:port", fix: "For example 172.17.0.1:53.")
    }
    return HostConfiguration.Settings(advertise: advertise, nameServers: dnsListen)
  }
}
