import Admin
import ArgumentParser
import Base
import Foundation
import Host
internal import POSIX
import Synchronization
internal import Tunnel
import TunnelIO

/// The gateway tunnel as a process of its own: the same gateway that runs inside `starlingd`, with
/// its plan from a file.
struct StarlingGateway: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "starling-gateway",
    abstract: "Run a cluster's gateway from a plan file.",
    discussion: """
      The plan is one JSON file with private keys in it, so only its owner may read it; starlingd \
      writes it (gateway.planFile). A new plan takes effect at once. The gateway writes the state \
      of its tunnels to PLAN.status every second.

      Signals: HUP reads the plan again (new certificates replace old ones, removed tunnels close \
      at once), USR1 changes the keys of every session, USR2 prints the status as one line of \
      JSON, TERM and INT close the tunnels and stop.
      """)

  @Option(name: .shortAndLong, help: "The plan file.")
  var plan: String

  @Option(help: "Address for /metrics and /healthz, such as 127.0.0.1:7490. Default: off.")
  var metrics: String?

  @Flag(help: "Wait for the plan file if it does not exist yet. Default: fail.")
  var wait = false

  /// Whether the reachable clusters have changed since the last turn.
  private static let hasNews = Atomic(false)

  func run() throws {
    // Before any thread is there: all of them leave signals to this one.
    let signals = AwaitedSignals([SIGHUP, SIGUSR1, SIGUSR2, SIGTERM, SIGINT, SIGALRM])
    signal(SIGPIPE, SIG_IGN)
    signals.tick(every: PlanKeeper.interval)
    do {
      if wait, !waitForPlan(signals) { return }
      let mark = FileStamp(plan)
      let (file, digest) = try PlanReader.read(plan)
      let gateway = try Gateway(
        GatewayConfiguration(
          cluster: file.cluster, replica: file.replica, listen: file.listen,
          staticKey: file.staticKey, workers: file.workers,
          onEvent: { event in
            if case .reachability = event { Self.hasNews.store(true, ordering: .relaxed) }
            Self.say(GatewayReport.line(event))
          }))
      let keeper = PlanKeeper(path: plan, mark: mark, file: file, gateway: gateway)
      keeper.apply(file, digest: digest)
      if let metrics { try serveMetrics(metrics, gateway) }
      Self.say(GatewayReport.listening(gateway.status()))
      serve(gateway, keeper, signals)
      gateway.stop(lingering: Self.linger)
      keeper.removeStatus()
    } catch {
      Self.complain("\(error)")
      // EX_CONFIG of sysexits(3): a restart does not mend it.
      throw ExitCode(78)
    }
  }

  /// In a Pod, waits for the packets that are under way: nodes send through the other gateways already. A host switches
  /// only when this gateway has ended, so there the wait would lose more than it saves.
  private static func linger() {
    // The kubelet sets it in every container (kubernetes.io, "Accessing the Kubernetes API from a Pod").
    guard getenv("KUBERNETES_SERVICE_HOST") != nil else { return }
    Thread.sleep(forTimeInterval: 0.5)
  }

  /// False if a signal stops it before.
  private func waitForPlan(_ signals: AwaitedSignals) -> Bool {
    while !FileManager.default.fileExists(atPath: plan) {
      if [SIGTERM, SIGINT].contains(signals.next()) { return false }
    }
    return true
  }

  /// Returns when the address is bound, or cannot be. The tunnels already carry packets meanwhile.
  private func serveMetrics(_ text: String, _ gateway: Gateway) throws {
    guard let endpoint = IPEndpoint(text) else {
      throw GatewayError.refused("--metrics \(text): not an address such as 127.0.0.1:7490")
    }
    let quiet = StandardErrorLog.logger("starling-gateway", level: "critical", format: .text)
    let started = DispatchSemaphore(value: 0)
    defer { started.wait() }
    Task.detached {
      defer { started.signal() }
      do {
        try await GatewayMetricsServer.run(
          endpoint, logger: quiet, status: { gateway.status() }, onListening: { started.signal() })
      } catch {
        // The tunnels go on.
        Self.complain("\(error)")
      }
    }
  }

  private func serve(_ gateway: Gateway, _ keeper: PlanKeeper, _ signals: AwaitedSignals) {
    while true {
      switch signals.next() {
      case SIGALRM: keeper.look(isUrgent: Self.hasNews.exchange(false, ordering: .relaxed))
      case SIGHUP: keeper.reload()
      case SIGUSR1: gateway.rekey()
      case SIGUSR2: Self.say(GatewayReport.line(gateway.status(), keeper.failures))
      default: return
      }
    }
  }

  /// One line of JSON.
  static func say(_ line: String) {
    Terminal.write("\(lines: line)\n", to: .output)
  }

  static func complain(_ line: String) {
    Terminal.write("starling-gateway: \(line)\n", to: .error)
  }
}

/// Signals that are waited for instead of interrupting.
struct AwaitedSignals {
  private var set = sigset_t()

  init(_ numbers: [Int32]) {
    sigemptyset(&set)
    for number in numbers { sigaddset(&set, number) }
    pthread_sigmask(SIG_BLOCK, &set, nil)
  }

  /// Sends SIGALRM again and again, so that waiting for a signal is all that there is to wait for.
  func tick(every interval: TimeInterval) {
    Thread.detachNewThread {
      while true {
        Thread.sleep(forTimeInterval: interval)
        kill(getpid(), SIGALRM)
      }
    }
  }

  func next() -> Int32 {
    var set = set
    var number: Int32 = 0
    while sigwait(&set, &number) != 0 {}
    return number
  }
}
