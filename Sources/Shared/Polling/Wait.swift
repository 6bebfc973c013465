// The one way in which commands, drills and tests of applications wait. A wait makes at least one attempt, also
// with a limit of zero. It ends with an error when its task is cancelled.
import Glibc

/// Repeats an attempt for a limited time.
///
///     let isUp = try await Wait(seconds: 60).until { try await isReady() }
///     let members = try await Wait(seconds: 20).insist { try await store.members() }
package struct Wait: Sendable {
    private static let firstNotice: Duration = .seconds(3)
    private static let noticeIntervalMin: Duration = .seconds(12)

    package let limit: Duration
    private let pause: Duration
    /// Gets the seconds waited so far: after 3 s, and then at growing intervals.
    package var onLongWait: (@Sendable (_ seconds: Int) -> Void)?

    package init(_ limit: Duration, every pause: Duration = .milliseconds(250)) {
        (self.limit, self.pause) = (limit, pause)
    }

    package init(seconds: Int, every pause: Duration = .milliseconds(250)) {
        self.init(.seconds(seconds), every: pause)
    }

    /// The first value that `attempt` returns; nil if the limit passes first. An error ends the wait.
    package func value<Value>(_ attempt: () async throws -> Value?) async throws -> Value? {
        var progress = Progress()
        while true {
            if let value = try await attempt() { return value }
            guard goesOn(&progress) else { return nil }
            try await Task.sleep(for: pause)
        }
    }

    /// Whether the condition held in time. An error ends the wait.
    package func until(_ isDone: () async throws -> Bool) async throws -> Bool {
        try await value { try await isDone() ? true : nil } ?? false
    }

    /// Repeats `attempt` while it throws an error that `mayPass`. At the limit it throws the last error.
    package func insist<Value>(
        while mayPass: (any Error) -> Bool = { _ in true }, _ attempt: () async throws -> Value
    ) async throws -> Value {
        var progress = Progress()
        while true {
            do { return try await attempt() } catch { guard mayPass(error), goesOn(&progress) else { throw error } }
            try await Task.sleep(for: pause)
        }
    }

    /// As `until`, for a caller that is not asynchronous. It blocks the thread.
    @discardableResult
    package func blocking(until isDone: () throws -> Bool) rethrows -> Bool {
        var progress = Progress()
        while try !isDone() {
            guard goesOn(&progress) else { return false }
            usleep(UInt32(pause / .microseconds(1)))
        }
        return true
    }

    /// Returns when the task is cancelled.
    package static func untilCancelled() async {
        while true { do { try await Task.sleep(for: .seconds(3600)) } catch { return } }
    }

    private struct Progress {
        let start: ContinuousClock.Instant = .now
        var nextNotice: Duration = Wait.firstNotice
    }

    private func goesOn(_ progress: inout Progress) -> Bool {
        let waited = ContinuousClock.now - progress.start
        guard waited < limit else { return false }
        if waited >= progress.nextNotice {
            onLongWait?(Int(waited.components.seconds))
            progress.nextNotice = waited + max(Self.noticeIntervalMin, waited / 2)
        }
        return true
    }
}
