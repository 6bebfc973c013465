// Holds a thread that has trapped in a control loop until the watchdog has recorded the object. Then the process
// crashes as it would have. A crash anywhere else is not delayed.
import API
import Glibc
import Synchronization

package enum CrashDelay {
    /// Longer than the watchdog's period and the store's time-out for a write together.
    private static let millisecondsMax: Int = 12_000
    private static let stackBytes: Int = 64 << 10
    private static let isOver: Atomic<Bool> = Atomic(false)
    /// The former handlers, by signal. Never freed.
    nonisolated(unsafe) private static let former: UnsafeMutablePointer<sigaction> = .allocate(capacity: 32)
    private static let stackKey: pthread_key_t = {
        var key: pthread_key_t = 0
        pthread_key_create(&key) { free($0) }
        return key
    }()

    /// Call this once in a process.
    package static func install() {
        // A handler must not be the first to touch a static.
        _ = (LoopMonitor.current, isOver.load(ordering: .relaxed), millisecondsMax)
        var action: sigaction = sigaction()
        action.sa_flags = SA_SIGINFO | SA_ONSTACK
        action.__sigaction_handler.sa_sigaction = { number, info, _ in
            CrashDelay.handle(number, isSent: info?.pointee.si_code ?? 0 <= 0)
        }
        for number in [SIGILL, SIGTRAP, SIGABRT, SIGBUS, SIGFPE, SIGSEGV] {
            sigaction(number, &action, former + Int(number))
        }
    }

    /// Gives this thread a second stack, on which the handler runs when the first has overflowed.
    static func prepareThread() {
        guard pthread_getspecific(stackKey) == nil, let memory = malloc(stackBytes) else { return }
        pthread_setspecific(stackKey, memory)
        var stack: stack_t = stack_t(ss_sp: memory, ss_flags: 0, ss_size: stackBytes)
        sigaltstack(&stack, nil)
    }

    package static func end() { isOver.store(true, ordering: .relaxed) }

    private static func handle(_ number: Int32, isSent: Bool) {
        if let activity = LoopMonitor.current, !activity.hasEnded.load(ordering: .relaxed) {
            activity.hasCrashed.store(true, ordering: .relaxed)
            var waited: Int = 0
            while waited < millisecondsMax, !isOver.load(ordering: .relaxed) {
                poll(nil, 0, 10)
                waited += 10
            }
        }
        sigaction(number, former + Int(number), nil)
        // A faulty instruction runs again by itself.
        if isSent { raise(number) }
    }
}
