#if canImport(Glibc)
  internal import Glibc
#elseif canImport(Musl)
  internal import Musl
#endif

/// The pages of code and constants that a process has mapped.
///
/// Starting and joining touch most of the binary once: 18 of 27 MB of code that an idle peer had
/// resident were not used again in half a minute. On a small edge machine that counts.
public enum CodePages {
  /// When `keepReleased` calls `release`, first and from then on.
  private static let pauses: (first: Duration, every: Duration) = (.seconds(5), .seconds(15))

  /// Gives back what only starting needed, then what single events needed, until the task is cancelled.
  public static func keepReleased() async {
    var pause = pauses.first
    while (try? await Task.sleep(for: pause)) != nil {
      release()
      pause = pauses.every
    }
  }

  /// Gives mapped code and constants back to the kernel; a page still in use is mapped again when it
  /// is next touched, from the page cache. Pages that were written to are never given back.
  ///
  /// - Returns: bytes of the mappings, resident or not.
  @discardableResult public static func release() -> Int {
    guard let maps = ProcessMetrics.contents(of: "/proc/self/smaps") else { return 0 }
    var released = 0
    for range in unwrittenRanges(maps) {
      guard let start = UnsafeMutableRawPointer(bitPattern: range.lowerBound) else { continue }
      if madvise(start, range.count, Int32(MADV_DONTNEED)) == 0 { released += range.count }
    }
    return released
  }

  /// The addresses of what a `/proc/self/smaps` (proc(5)) lists as private mappings of loaded programs and libraries, not
  /// writable, and without a page of their own: relocated constants have some.
  ///
  /// A file counts as loaded if a writable mapping of it follows. Other addresses may soon hold data that must stay:
  /// glibc first maps a library whole and read-only, and then lays its segments over that (`_dl_map_segments` in
  /// elf/dl-map-segments.h). It also maps its cache for the length of a `dlopen`.
  static func unwrittenRanges(_ maps: String) -> [Range<UInt>] {
    var ranges: [Range<UInt>] = []
    var unwritten: [Mapping] = []
    var current: Mapping?
    // Most lines are counters like `Rss:`. They are skipped by their first byte, because splitting text is slow.
    for line in maps.utf8.split(separator: UInt8(ascii: "\n")) {
      if line.starts(with: "Anonymous:".utf8), let mapping = current.take() {
        if mapping.rights == "rw-p" {
          ranges += unwritten.filter { $0.precedes(mapping) }.map(\.range)
          unwritten = []
        } else if ["r-xp", "r--p"].contains(mapping.rights),
          fields(of: line).dropFirst().first == "0"
        {
          unwritten.append(mapping)
        }
      } else if let first = line.first, !(UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(first) {
        current = Mapping(fields(of: line))
      }
    }
    return ranges
  }

  private static func fields(of line: Substring.UTF8View) -> [Substring] {
    line.split(separator: UInt8(ascii: " "), maxSplits: 5).map(Substring.init)
  }

  /// A mapping of a file.
  private struct Mapping {
    var range: Range<UInt>
    var rights: Substring
    var path: Substring

    init?(_ fields: [Substring]) {
      guard fields.count == 6 else { return nil }
      let (ends, path) = (
        fields[0].split(separator: "-").compactMap { UInt($0, radix: 16) },
        fields[5].drop { $0 == " " }
      )
      guard path.first == "/", ends.count == 2, ends[0] < ends[1] else { return nil }
      (range, rights, self.path) = (ends[0]..<ends[1], fields[1], path)
    }

    func precedes(_ other: Mapping) -> Bool {
      path == other.path && range.upperBound <= other.range.lowerBound
    }
  }
}
