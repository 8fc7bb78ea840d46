import Base
import Glibc

// starling-fuzz [--executions N] [--minutes M] [--seed S] [TARGET ...]: feeds mutated inputs to every decoder
// of input from outside. A crash of this process is a finding; the input is in fuzz-<target>.bin.

struct Arguments {
  var executions = 5_000_000
  /// Of each target at most.
  var minutes = 60
  var seed: UInt64 = 1
  var targets: [String] = []

  init(_ arguments: [String]) throws(UsageError) {
    var rest = arguments[...]
    while let argument = rest.popFirst() {
      switch argument {
      case "--executions":
        guard let text = rest.popFirst(), let value = Int(text), value > 0 else {
          throw UsageError(text: "--executions takes a number above 0")
        }
        executions = value
      case "--minutes":
        guard let text = rest.popFirst(), let value = Int(text), value > 0 else {
          throw UsageError(text: "--minutes takes a number above 0")
        }
        minutes = value
      case "--seed":
        guard let text = rest.popFirst(), let value = UInt64(text) else {
          throw UsageError(text: "--seed takes a whole number")
        }
        seed = value
      case let flag where flag.hasPrefix("-"): throw UsageError(text: "unknown option \(flag)")
      default: targets.append(argument)
      }
    }
  }
}

struct UsageError: Error {
  var text: String
}

func run() throws {
  let arguments = try Arguments(Array(CommandLine.arguments.dropFirst()))
  let all = allTargets()
  for name in arguments.targets where !all.contains(where: { $0.name == name }) {
    let names = all.map(\.name).joined(separator: ", ")
    throw UsageError(text: "no target '\(name)'; there are \(names)")
  }
  for target in all where arguments.targets.isEmpty || arguments.targets.contains(target.name) {
    let journal = try InputJournal(target: target.name)
    for input in target.corpus { target.run(input) }
    var mutator = Mutator(rng: SeededGenerator(seed: arguments.seed))
    let clock = ContinuousClock()
    let started = clock.now
    var slowest = SlowestInput()
    let end = started + .seconds(60 * arguments.minutes)
    var executions = 0
    while executions < arguments.executions, executions % 1_024 > 0 || clock.now < end {
      let input = mutator.mutate(target.corpus)
      journal.note(input)
      slowest.run(input, target)
      executions += 1
    }
    let seconds = max((clock.now - started).milliseconds / 1000, 0.001)
    journal.remove()
    print(
      "\(target.name): \(executions) executions, 0 crashes, "
        + "\(Int(Double(executions) / seconds)) a second, seed \(arguments.seed)")
    // The executions and the count each take minutes: their lines should be seen at once, in a file too.
    fflush(nil)
    let isWithinBounds = report(slowest, target)
    fflush(nil)
    if !isWithinBounds { exit(1) }
  }
}

/// Prints what the slowest input costs; false where that is above the bound.
func report(_ slowest: SlowestInput, _ target: FuzzTarget) -> Bool {
  let bytes = slowest.input.count
  var isWithinBounds = true
  func line(_ steps: Int, _ bytes: Int, _ what: String, _ bound: StepBound) {
    let isAbove = steps > bound.allowed(bytes)
    print(
      "  \(bytes) bytes take \(steps) \(what), allowed \(bound.allowed(bytes))"
        + (isAbove ? ": TOO MANY" : ""))
    if isAbove { isWithinBounds = false }
  }
  if let instructions = StepBound.instructions(slowest.input, target) {
    line(instructions, bytes, "instructions", target.bound)
  } else {
    print("  \(bytes) bytes take \(Int(slowest.microseconds)) us; steps are counted on x86-64 only")
  }
  if target.steps != nil { line(slowest.steps, slowest.stepBytes, "inner steps", .inner) }
  return isWithinBounds
}

do {
  try run()
} catch let error as UsageError {
  print("starling-fuzz: \(error.text)")
  exit(64)
}
