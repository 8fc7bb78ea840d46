import CSteps

/// What an input may cost: this many steps a byte, and a constant.
struct StepBound {
  var perByte: Int
  var constant: Int

  /// Of the replicated state, which counts its own steps.
  static let inner = StepBound(perByte: 64, constant: 20_000)
  /// Machine instructions of a decoder. Its target also writes the result, reads that again, and hashes or
  /// seals it: some hundred instructions a byte, and the allocations of a message.
  static let decoder = StepBound(perByte: 1_024, constant: 400_000)
  /// A simulated link lets packets of any size wait and cuts them into up to 64 segments, four times.
  static let shaping = StepBound(perByte: 1_024, constant: 2_000_000)
  /// Files of the operator, in no hurry: each one is read as three kinds of document, one of them with all
  /// options of the daemon.
  static let manifest = StepBound(perByte: 65_536, constant: 8_000_000)

  func allowed(_ bytes: Int) -> Int { bytes * perByte + constant }

  /// Machine instructions that the target takes for the input, up to one above its bound; `nil` on processors other than
  /// x86-64. Each costs a signal, so a million take several seconds.
  static func instructions(_ input: [UInt8], _ target: FuzzTarget) -> Int? {
    var job = { target.run(input) }
    let steps = withUnsafeMutablePointer(to: &job) { job in
      starling_count_steps(
        { $0?.assumingMemoryBound(to: (() -> Void).self).pointee() }, job,
        target.bound.allowed(input.count) + 1)
    }
    return steps < 0 ? nil : steps
  }
}
