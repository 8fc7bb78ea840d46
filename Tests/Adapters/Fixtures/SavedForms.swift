/// A text as editors and shells save it.
func savedForms(of text: String) -> [[UInt8]] {
  func bytes(_ units: [UInt32], width: Int, isBigEndian: Bool) -> [UInt8] {
    units.flatMap { (unit: UInt32) -> [UInt8] in
      let little = (0..<width).map { UInt8(truncatingIfNeeded: unit >> UInt32(8 * $0)) }
      return isBigEndian ? Array(little.reversed()) : little
    }
  }
  var forms: [[UInt8]] = []
  for end in ["\n", "\r\n", "\r"] {
    for mark in ["", "\u{feff}"] {
      let saved =
        mark + text.split(separator: "\n", omittingEmptySubsequences: false).joined(separator: end)
      forms.append(Array(saved.utf8))
      for isBigEndian in [false, true] {
        forms.append(bytes(saved.utf16.map { UInt32($0) }, width: 2, isBigEndian: isBigEndian))
        forms.append(bytes(saved.unicodeScalars.map(\.value), width: 4, isBigEndian: isBigEndian))
      }
    }
  }
  return forms
}
