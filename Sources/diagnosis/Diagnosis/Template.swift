/// A text with facts in it. It has no value if one of them is missing, so no command is printed with a gap.
struct Template: ExpressibleByStringInterpolation, StringInterpolationProtocol {
  private(set) var text: String?

  init(stringLiteral text: String) { self.text = text }
  init(stringInterpolation: Template) { self = stringInterpolation }
  init(literalCapacity: Int, interpolationCount: Int) { text = "" }

  mutating func appendLiteral(_ literal: String) { text? += literal }

  mutating func appendInterpolation(_ part: Template) { appendInterpolation(part.text) }

  mutating func appendInterpolation(_ fact: (some CustomStringConvertible)?) {
    guard let fact else { return text = nil }
    appendLiteral(fact.description)
  }
}
