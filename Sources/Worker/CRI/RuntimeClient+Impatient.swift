// A view of a runtime for callers that judge it, and so must not hang with it. A call that takes too long fails for its
// caller, but goes on; the next equal call gets its result. A slow runtime thus still gives answers, and a hung one
// gets no second call beside the first. Use it only for a few fixed calls that change nothing.
import Synchronization

extension RuntimeClient {
    /// How long a caller of `impatient()` waits for a new call.
    private static let patience: Duration = .seconds(2)

    package func impatient() -> any ContainerRuntime { waitingAtMost(Self.patience) }

    /// A copy of the client whose calls fail with `DeadlineExceeded` after `patience`, or at once while an equal call
    /// has not ended.
    package func waitingAtMost(_ patience: Duration) -> RuntimeClient {
        let calls = BackgroundCalls(call, patience: patience)
        return RuntimeClient { path, request, seconds throws(RuntimeError) in
            try await calls.result(path, request, seconds).get()
        }
    }
}

private final class BackgroundCalls: Sendable {
    typealias Outcome = Result<[UInt8], RuntimeError>

    /// An older result says nothing about the runtime's present state, and is dropped.
    private static let resultAgeMax: Duration = .seconds(15)

    private struct Key: Hashable {
        var path: String
        var request: [UInt8]
    }
    private enum Entry {
        case running
        case ended(Outcome, at: ContinuousClock.Instant)
    }

    private let call: RuntimeClient.Call
    private let patience: Duration
    private let entries = Mutex<[Key: Entry]>([:])

    init(_ call: @escaping RuntimeClient.Call, patience: Duration) { (self.call, self.patience) = (call, patience) }

    func result(_ path: String, _ request: [UInt8], _ seconds: Int64) async -> Outcome {
        let key = Key(path: path, request: request)
        if claim(key) { await start(key, seconds) }
        return entries.withLock { entries -> Outcome in
            guard case .ended(let outcome, _) = entries[key] else {
                return .failure(RuntimeError(code: RuntimeErrorCode.deadlineExceeded, message: "no answer yet"))
            }
            entries[key] = nil
            return outcome
        }
    }

    /// Marks the call as running, and returns true, unless it runs already or has a recent result.
    private func claim(_ key: Key) -> Bool {
        entries.withLock { entries -> Bool in
            if case .running = entries[key] { return false }
            if case .ended(_, let at) = entries[key], ContinuousClock.now - at < Self.resultAgeMax { return false }
            entries[key] = .running
            return true
        }
    }

    /// Starts the call, and waits until it ends or the patience does.
    private func start(_ key: Key, _ seconds: Int64) async {
        let (waiting, wait) = AsyncStream.makeStream(of: Void.self)
        Task {
            let outcome: Outcome = await self.perform(key, seconds)
            self.entries.withLock { $0[key] = .ended(outcome, at: .now) }
            wait.finish()
        }
        let timer = Task { [patience] in
            do { try await Task.sleep(for: patience) } catch { return }
            wait.finish()
        }
        for await _ in waiting {}
        timer.cancel()
    }

    private func perform(_ key: Key, _ seconds: Int64) async -> Outcome {
        do throws(RuntimeError) { return .success(try await call(key.path, key.request, seconds)) } catch {
            return .failure(error)
        }
    }
}
