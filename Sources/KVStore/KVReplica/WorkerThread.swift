// A thread that runs jobs in order. Blocking disk work runs here, so that the event loop never blocks.
import Glibc
import Synchronization
import System

/// A thread with a queue of jobs.
final class WorkerThread: Sendable {
    private struct Queue {
        var jobs: [@Sendable () -> Void] = []
        var isEnding = false
    }
    private let queue = Mutex(Queue())
    private let wakeups: Semaphore
    private let ended: Semaphore

    /// Starts a thread. `name` appears in the system's tools and has at most 15 bytes. Threads with a lower `niceness`
    /// get the CPU first.
    init(_ name: String, niceness: Int32 = 0) {
        wakeups = Semaphore()
        ended = Semaphore()
        let box = Unmanaged.passRetained(
            Body { [self] in
                WorkerThread.setName(name)
                if niceness != 0 { WorkerThread.setNiceness(niceness) }
                run()
            })
        var thread = pthread_t()
        let code = pthread_create(
            &thread, nil,
            { raw in
                guard let raw else { return nil }
                let body = Unmanaged<Body>.fromOpaque(raw).takeRetainedValue()
                body.run()
                return nil
            }, box.toOpaque())
        precondition(code == 0, "pthread_create: \(code)")
        pthread_detach(thread)
    }

    /// The niceness of the threads that heartbeats, votes and acknowledgements depend on. It gives them priority over
    /// the process's many other threads.
    static let urgentNiceness: Int32 = -10

    /// Sets the name that tools show for the current thread; otherwise they show that of its creator.
    private static func setName(_ name: String) {
        let file = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        write(file, name, name.utf8.count)
        close(file)
    }

    /// Sets the niceness of the calling thread (ID 0 on Linux). Threads that it creates start with niceness 0. A
    /// failure is harmless.
    static func setNiceness(_ niceness: Int32) {
        let resetsOnFork: Int32 = 0x4000_0000  // SCHED_RESET_ON_FORK
        var parameters = sched_param()
        if sched_setscheduler(0, SCHED_OTHER | resetsOnFork, &parameters) != 0, niceness < 0 { return }
        _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, niceness)
    }

    func submit(_ job: @escaping @Sendable () -> Void) {
        queue.withLock { $0.jobs.append(job) }
        wakeups.signal()
    }

    /// Runs the queued jobs, then ends. Returns whether it has ended within `seconds`; if not, the caller may try
    /// again. Never called from the thread itself.
    func end(within seconds: Int) -> Bool {
        queue.withLock { $0.isEnding = true }
        wakeups.signal()
        return ended.wait(seconds: seconds)
    }

    private func run() {
        while true {
            wakeups.wait()
            let (jobs, isEnding) = queue.withLock { queue in
                defer { queue.jobs = [] }
                return (queue.jobs, queue.isEnding)
            }
            for job in jobs { job() }
            if isEnding { break }
        }
        ended.signal()
    }

    private final class Body: Sendable {
        let run: @Sendable () -> Void
        init(_ run: @escaping @Sendable () -> Void) { self.run = run }
    }
}

/// A counting semaphore of the operating system. Unchecked: `sem_t` is made for many threads.
final class Semaphore: @unchecked Sendable {
    private let handle: UnsafeMutablePointer<sem_t>

    init() {
        handle = .allocate(capacity: 1)
        sem_init(handle, 0, 0)
    }

    deinit {
        sem_destroy(handle)
        handle.deallocate()
    }

    func signal() { sem_post(handle) }
    func wait() { while sem_wait(handle) != 0, errno == EINTR {} }

    /// Waits for a signal. Returns false on timeout.
    func wait(seconds: Int) -> Bool {
        let end = Clock.now()
        var deadline = timespec(tv_sec: Int(end / 1_000_000_000) + seconds, tv_nsec: Int(end % 1_000_000_000))
        while sem_timedwait(handle, &deadline) != 0 { if errno != EINTR { return false } }
        return true
    }
}
