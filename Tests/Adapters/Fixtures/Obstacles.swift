import Testing

extension Trait where Self == ConditionTrait {
  /// Skips a test if there is an obstacle, and gives that as the reason.
  static func unless(_ obstacle: String?) -> Self {
    .enabled(if: obstacle == nil, Comment(rawValue: obstacle ?? ""))
  }
}
