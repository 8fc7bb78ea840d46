internal import Base

/// The section `slice/<s>/rotation`: how often gateways take a new leaf certificate, and how long one lasts.
public struct SliceRotation: Hashable, Sendable {
  /// The rotation interval: 10 min to 90 days, default 24 h.
  public var interval: TimeSpan
  /// How long old and new session stand side by side: 10 s up to half the interval, default 10 min.
  public var overlap: TimeSpan
  /// How long a leaf outlasts its interval and the overlap, for times when no peer can renew it: 0 to 90 days.
  public var grace: TimeSpan

  public static let defaultInterval = TimeSpan.seconds(24 * 3600)
  public static let defaultOverlap = TimeSpan.seconds(600)
  static let intervals = TimeSpan.seconds(600)...TimeSpan.seconds(90 * 24 * 3600)
  static let maximumGrace = intervals.upperBound
  static let minimumOverlap = TimeSpan.seconds(10)

  /// Creates a rotation.
  ///
  /// - Parameter grace: `nil` for the default of the interval.
  public init(
    interval: TimeSpan = defaultInterval, overlap: TimeSpan = defaultOverlap, grace: TimeSpan? = nil
  ) {
    self.interval = interval
    self.overlap = overlap
    self.grace = grace ?? Self.defaultGrace(for: interval)
  }

  /// Returns a week for the default interval, and 0 for any other: its admin has chosen how long a stolen leaf works.
  ///
  /// Registers leave defaults out, so a manifest that spells out the default interval cannot differ from one without it.
  static func defaultGrace(for interval: TimeSpan) -> TimeSpan {
    .seconds(interval == defaultInterval ? 7 * 24 * 3600 : 0)
  }

  /// How long a leaf is still valid when it is due, in milliseconds.
  var marginMilliseconds: Int64 { overlap.milliseconds + grace.milliseconds }

  /// How long a new leaf is valid, in milliseconds.
  public var lifetimeMilliseconds: Int64 { interval.milliseconds + marginMilliseconds }

  /// Whether the slice asks for a grace that is not the default, and that a release without the field would not give.
  package var needsGraceAbility: Bool {
    grace.milliseconds > 0 && grace != Self.defaultGrace(for: interval)
  }

  /// Returns the time when a leaf issued at `issuedMilliseconds` has to be replaced, in milliseconds since 1970. A
  /// changed interval moves this time, also for leaves that exist.
  public func due(issuedMilliseconds: UInt64) -> UInt64 {
    issuedMilliseconds &+ UInt64(clamping: interval.milliseconds)
  }
}

extension SliceRotation: SliceSection {
  package init(reading reader: inout FieldReader) {
    interval =
      reader.duration("interval") ?? Self.defaultInterval
    if !Self.intervals.contains(interval) {
      reader.report(
        "interval", "\(interval) is out of range",
        allowed: "\(Self.intervals.lowerBound) to \(Self.intervals.upperBound) (90 days)")
      interval = Self.defaultInterval
    }
    let longest = TimeSpan(milliseconds: interval.milliseconds / 2)
    overlap =
      reader.duration("overlap")
      ?? min(Self.defaultOverlap, longest)
    if overlap < Self.minimumOverlap || overlap > longest {
      reader.report(
        "overlap", "\(overlap) is out of range",
        allowed: "\(Self.minimumOverlap) to half the interval, \(longest)")
      overlap = min(Self.defaultOverlap, longest)
    }
    grace = reader.duration("grace") ?? Self.defaultGrace(for: interval)
    if grace > Self.maximumGrace {
      reader.report(
        "grace", "\(grace) is out of range", allowed: "0s to \(Self.maximumGrace) (90 days)")
      grace = Self.defaultGrace(for: interval)
    }
  }

  package func write(_ writer: inout FieldWriter) {
    writer.put("interval", interval, default: Self.defaultInterval) { .string("\($0)") }
    let standard = min(
      Self.defaultOverlap, TimeSpan(milliseconds: interval.milliseconds / 2))
    writer.put("overlap", overlap, default: standard) { .string("\($0)") }
    writer.put("grace", grace, default: Self.defaultGrace(for: interval)) { .string("\($0)") }
  }
}
