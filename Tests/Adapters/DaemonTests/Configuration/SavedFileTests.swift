import Base
import POSIX
import Slices
import Testing

@testable import Admin
@testable import Daemon
@testable import Fixtures
@testable import Host
@testable import Identity
@testable import Kubernetes
@testable import KubernetesIO

/// Each kind of file, as people save it and with the mistakes that templates make.
@Suite(.adapter) struct SavedFileTests {
  let directory = TemporaryDirectory(in: "/dev/shm")

  private func save(_ bytes: [UInt8], as name: String = "f") throws -> String {
    try Files.replace(directory.file(name), with: bytes)
    return directory.file(name)
  }

  private func failure(_ body: () throws -> Void) -> String {
    do {
      try body()
      return "no error"
    } catch {
      return "\(error)"
    }
  }

  // MARK: The daemon's configuration

  private func loader(_ text: String) throws -> ConfigurationLoader {
    try ConfigurationLoader.reading(try save(Array(text.utf8)), flags: [:], environment: [:])
  }

  @Test func configurationsInEveryForm() throws {
    for bytes in savedForms(of: "cluster: eu-1\nlog:\n  level: debug\ngateway: {workers: 0x10}\n") {
      let read = try DaemonConfiguration(
        try ConfigurationLoader.reading(try save(bytes), flags: [:], environment: [:]))
      #expect(read.cluster == "eu-1" && read.logLevel == "debug" && read.gateway.workers == 16)
    }
    let marked = ConfigurationLoader(environment: ["STARLING_JOIN_TOKEN": "\u{feff}abc\r\n"])
    #expect(try DaemonConfiguration(marked).joinToken == "abc\n")
  }

  @Test func anEmptyOptionIsOffOrNamed() throws {
    let empty = try loader("api:\n  listen:\nplatform:\nseeds:\nlog:\n")
    #expect(try DaemonConfiguration(empty).api.listen == nil)
    #expect(empty.emptyOptions.map(\.field) == ["api.listen", "platform"])
    #expect(empty.emptyOptions.map(\.line) == [2, 3])
  }

  @Test(arguments: [
    ("log:\n  level: debug\nlog.level: error\n", "log.level: is given twice"),
    ("standalone:\n  dns: {clients: all}\n  dns.clients:\n", "dns.clients: is given twice"),
    ("cluster: 12\n", "put it in quotes"),
    ("gateway: {workers: \"4\"}\n", "write 4, without quotes"),
  ])
  func mistakesInConfigurations(_ text: String, _ message: String) {
    #expect(failure { _ = try DaemonConfiguration(try loader(text)) }.contains(message))
  }

  // MARK: Kubeconfigs

  private func kubeconfig(cluster: String = "", user: String = "token: t") -> String {
    """
      clusters:
        - name: eu
          cluster: {server: "https://a", certificate-authority: ca.pem, \(cluster)}
      contexts:
        - {name: "", context: &eu {cluster: eu, user: admin}}
        - {name: eu, context: {<<: *eu, namespace: shop}}
      users:
        - name: admin
          user: {\(user)}

    """
  }

  private func access(_ bytes: [UInt8]) throws -> ClusterAccess {
    try AccessLoader.load(
      kubeconfig: "\(directory.file("absent")):\(try save(bytes))", context: "eu", environment: [:])
  }

  @Test func kubeconfigsInEveryForm() throws {
    let expected = ClusterAccess(
      server: "https://a", certificateAuthority: .file(directory.file("ca.pem")),
      credentials: .token("t"), namespace: "shop")
    let text = kubeconfig(cluster: "tls-server-name: '', insecure-skip-tls-verify: no")
    for bytes in savedForms(of: text) { #expect(try access(bytes) == expected) }
  }

  @Test func credentialFilesInEveryForm() throws {
    for bytes in savedForms(of: "one\ntwo\n") {
      #expect(try AccessLoader.text(try save(bytes)) == "one\ntwo\n")
      #expect(try AccessLoader.pem(.file(directory.file("f"))) == Array("one\ntwo\n".utf8))
    }
  }

  @Test func noValueOfAKubeconfigIsDropped() {
    let exec = "exec: {apiVersion: client.authentication.k8s.io/v1, command: c"
    let cases: [(String, String)] = [
      (kubeconfig(user: "token: 123456"), "f:9: users[admin].token: expected text"),
      (kubeconfig(user: "tokenFile: [a]"), "tokenFile: expected text"),
      (kubeconfig(user: "\(exec), args: [--port, 80]}"), "exec.args[1]: expected text"),
      (kubeconfig(user: "\(exec), args: a}"), "exec.args: expected a list"),
      (kubeconfig(user: "\(exec), env: [{name: A, value: true}]}"), "value: expected text"),
      (kubeconfig(cluster: "insecure-skip-tls-verify: yes"), "f:3: clusters[eu].insecure"),
      (kubeconfig() + "    - {name: admin, user: {token: u}}\n", "users[admin]: is given twice"),
    ]
    for (text, message) in cases {
      let found = failure { _ = try access(Array(text.utf8)) }
      #expect(found.contains(message), "\(found)")
    }
  }

  // MARK: Services

  private func services(_ text: String) throws -> ServicesFile.Content {
    try ServicesFile.read(Array(text.utf8), file: "f", keeping: LocalServices())
  }

  private func headless(_ fields: String) -> String {
    "services:\n- namespace: shop\n  name: db\n  export: {slice: blue, headless: yes}\n  \(fields)\n"
  }

  @Test func servicesInEveryForm() throws {
    let text = headless("ports: [{port: 80}]")
    let expected = try services(text).services
    #expect(expected.services.first?.export?.headless == true)
    for bytes in savedForms(of: text) {
      let content = try ServicesFile.read(bytes, file: "f", keeping: LocalServices())
      #expect(content.services == expected && content.problems.isEmpty && content.warnings.isEmpty)
      #expect(ServicesFile.restore(content.text) == expected)
    }
  }

  @Test func noEmptyFieldOfAServiceIsSilent() throws {
    let refused = try services(headless("ports:"))
    #expect(refused.services.services.isEmpty && refused.problems.map(\.line) == [5])
    for fields in [
      "ports: []", "ports: [{port: 1, protocol: }]", "endpoints: [{address: 10.0.0.1, ready: }]",
    ] {
      let content = try services(headless(fields))
      #expect(content.services.services.count == 1 && content.warnings.map(\.line) == [5])
    }
  }

  @Test func servicesThatEarlierReleasesStoredAreRestored() {
    #expect(ServicesFile.restore(Array(headless("ports:").utf8)).services.count == 1)
    let text: [UInt8] = Array(headless("ports: [{port: 0443}]").utf8) + [0x23, 0xfc]
    #expect(ServicesFile.restore(text).services.first?.ports.first?.port == 443)
  }

  @Test func theGreatestNumberOfServicesIsRead() throws {
    let entries = (0..<LocalServices.serviceLimit).map { (number: Int) -> String in
      "- {namespace: shop, name: s\(number), ports: [{port: 80}], "
        + "endpoints: [{address: 10.0.\(number / 200).\(number % 200 + 1)}], export: {slice: b}}\n"
    }
    let content = try services("services:\n" + entries.joined())
    #expect(content.services.services.count == 10_000 && content.problems.isEmpty)
  }

  // MARK: Keys, passphrases and contexts

  private func unlock(file: [UInt8]? = nil, typed: String? = nil) throws -> PublicKey {
    let source = PassphraseSource(
      file: try file.map { try save($0) }, environment: [:], ask: { _ in typed })
    return try KeyFile.ofAdmin(directory.file("key"))
      .unlock(trying: try source.existing(for: "key")).publicKey
  }

  private func makeKey(_ passphrase: String?) throws -> PublicKey {
    let key = SigningKey()
    try KeyFile.write(
      key, to: directory.file("key"), passphrase: passphrase, strength: .weakest, replacing: true)
    return key.publicKey
  }

  @Test func passphrasesInEveryForm() throws {
    let key = try makeKey("grüne Tür")
    for bytes in savedForms(of: "grüne Tür\nremark\n") {
      #expect(try unlock(file: bytes) == key)
      let source = PassphraseSource(file: try save(bytes), environment: [:])
      #expect(try source.new(for: "key") == "grüne Tür")
    }
    #expect(failure { _ = try unlock(typed: "rote Tür") }.contains("wrong passphrase"))
  }

  @Test func keysOfEarlierReleasesOpen() throws {
    let marked = try makeKey("\u{feff}hush")
    #expect(try unlock(file: Array("\u{feff}hush\r\n".utf8)) == marked)
    #expect(try unlock(file: Array("hush\n".utf8)) == marked)
    #expect(try unlock(typed: "hush") == marked)
    let wide = try makeKey("h\0i\0")
    #expect(try unlock(file: Array("h\0i\0\r\0\n\0".utf8)) == wide)
  }

  @Test func keysAndContextsInEveryForm() throws {
    let key = try makeKey(nil)
    for bytes in savedForms(of: try TextFile.read(directory.file("key")) + " \n") {
      #expect(try KeyFile.ofAdmin(try save(bytes)).unlock().publicKey == key)
    }
    for bytes in savedForms(of: "clusterSet: prod\nkey: /k\n") {
      let context = try AdminContext(reading: try save(bytes))
      #expect(context.clusterSet == "prod" && context.key == "/k")
    }
  }
}
