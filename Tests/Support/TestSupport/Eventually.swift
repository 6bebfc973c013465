// Waiting for effects that come by themselves: other threads, processes and machines need their time. No test may
// depend on how fast they are, so the limit is long; only a test that fails anyway uses it up.
import Glibc

/// The time limit for every effect that a test waits for. It allows for threads that are delayed by many seconds.
package let patienceMax = Duration.seconds(90)

/// An effect that did not come in time.
package struct NotInTime: Error, CustomStringConvertible {
    package let description: String

    fileprivate init(_ what: String, _ patience: Duration, _ file: String, _ line: Int) {
        description = "not within \(patience): \(what), at \(file):\(line)"
    }
}

/// The time between two looks. It is short at first, for effects that come at once, and grows to a tenth of a second,
/// since a look may start a process.
private struct Pause {
    var duration = Duration.milliseconds(1)
    mutating func grow() { duration = min(duration * 9 / 8, .milliseconds(100)) }
}

/// Returns once the condition holds; throws when the time is over. `what` is evaluated only then, so it can show the
/// last state.
package func eventually(
    _ what: @autoclosure () -> String = "it holds", within patience: Duration = patienceMax, file: String = #fileID,
    line: Int = #line, _ holds: () async throws -> Bool
) async throws {
    let _: Bool = try await eventualValue(what(), within: patience, file: file, line: line) {
        try await holds() ? true : nil
    }
}

/// The same for a value: returns the first one that is not nil.
package func eventualValue<Value>(
    _ what: @autoclosure () -> String = "there is a value", within patience: Duration = patienceMax,
    file: String = #fileID, line: Int = #line, _ find: () async throws -> Value?
) async throws -> Value {
    let end = ContinuousClock.now + patience
    var pause = Pause()
    while true {
        if let found = try await find() { return found }
        guard .now < end else { throw NotInTime(what(), patience, file, line) }
        try await Task.sleep(for: pause.duration)
        pause.grow()
    }
}

/// `eventually` for code that is not asynchronous: blocks its thread until the condition holds.
@available(*, noasync)
package func blockUntil(
    _ what: @autoclosure () -> String, within patience: Duration = patienceMax, file: String = #fileID,
    line: Int = #line, _ holds: () throws -> Bool
) throws {
    let end = ContinuousClock.now + patience
    var pause = Pause()
    while try !holds() {
        guard .now < end else { throw NotInTime(what(), patience, file, line) }
        usleep(UInt32(pause.duration / .microseconds(1)))
        pause.grow()
    }
}
