// Keeps a failure that repeats in every round from filling the log. `Periodic` uses it; a loop with another rhythm
// can keep one itself.

/// The failure of the latest attempt, if that failed.
///
///     if failure.isNew(error) { logger.warning("failed to write the rules: \(error)") }
///     if failure.end() { logger.notice("the rules are written again") }
package struct LastingFailure: Sendable, Equatable {
    package private(set) var text: String?

    package init() {}

    /// Records a failed attempt. Returns whether the attempt before it succeeded, or failed with another text.
    package mutating func isNew(_ error: any Error) -> Bool { isNew("\(error)") }

    package mutating func isNew(_ text: String) -> Bool {
        defer { self.text = text }
        return text != self.text
    }

    /// Records a successful attempt. Returns whether it ends a failure.
    @discardableResult
    package mutating func end() -> Bool { text.take() != nil }
}
