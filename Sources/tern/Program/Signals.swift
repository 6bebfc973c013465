// Waits for SIGTERM or SIGINT, with a handler that only counts them. Blocking the signals and waiting on another thread
// would not work: the Swift runtime parks the main thread with all signals unblocked, so they would kill the process.
import Glibc
import Synchronization

package enum Signals {
    /// Counts signals that arrived; `sem_post` is one of the few functions that a handler may call. Never freed.
    nonisolated(unsafe) private static let semaphore: UnsafeMutablePointer<sem_t> = {
        let pointer = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)
        sem_init(pointer, 0, 0)
        return pointer
    }()

    /// Whether a signal wakes `wait`. If false, a signal ends the process at once.
    private static let wakesWaiter = Atomic(true)

    /// Installs handlers so that SIGTERM and SIGINT wake `wait` instead of ending the process. With
    /// `exitsImmediately`, the signals still end the process until `wait` or `installHandlers()` is called. That suits
    /// a start that may wait long for other members. The handler exits explicitly, because a container's pid 1 has no
    /// default signal actions.
    package static func installHandlers(exitsImmediately: Bool = false) {
        // Creates the semaphore before a handler needs it.
        _ = semaphore
        wakesWaiter.store(!exitsImmediately, ordering: .sequentiallyConsistent)
        for number in [SIGTERM, SIGINT] {
            signal(number) { _ in
                guard Signals.wakesWaiter.load(ordering: .sequentiallyConsistent) else { _exit(0) }
                sem_post(Signals.semaphore)
            }
        }
        signal(SIGPIPE, SIG_IGN)
    }

    /// For loops that cannot wait.
    package static var haveArrived: Bool {
        var count: Int32 = 0
        return sem_getvalue(semaphore, &count) == 0 && count > 0
    }

    /// Waits until SIGTERM or SIGINT arrives.
    package static func wait() async {
        wakesWaiter.store(true, ordering: .sequentiallyConsistent)
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            var thread = pthread_t()
            let box = Unmanaged.passRetained(Box(continuation))
            pthread_create(
                &thread, nil,
                { raw in
                    while sem_wait(Signals.semaphore) != 0 {}
                    if let raw { Unmanaged<Box>.fromOpaque(raw).takeRetainedValue().continuation.resume() }
                    return nil
                }, box.toOpaque())
            pthread_detach(thread)
        }
    }

    /// Runs `work`, and cancels it at the first signal, so that it can clean up. A second signal ends the process.
    package static func cancelling<Value: Sendable>(
        _ work: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        installHandlers()
        let task = Task { try await work() }
        Task {
            await wait()
            for number in [SIGINT, SIGTERM] { signal(number, SIG_DFL) }
            task.cancel()
        }
        return try await task.value
    }

    /// Carries the continuation through the C pointer argument of `pthread_create`.
    private final class Box: Sendable {
        let continuation: CheckedContinuation<Void, Never>
        init(_ continuation: CheckedContinuation<Void, Never>) { self.continuation = continuation }
    }
}
