// A simulated computer: its wall clock and its event loop. A task belongs to the machine on which it was started, and
// so do the tasks that it starts. The shipped code reads that machine's wall clock without knowing of it.
import Dispatch
import NIOCore

final class Machine: @unchecked Sendable {
    @TaskLocal static var current: Machine?
    /// The wall clock shows the first hour of 2026 when a run starts.
    private static let epoch: Int64 = 1_767_225_600 * 1_000_000_000

    let name: String
    /// The error of the wall clock.
    var clockAhead: Milliseconds = 0

    init(_ name: String) { self.name = name }

    /// The present machine's wall clock minus the monotonic clock, in nanoseconds.
    static var wallClockOffset: Int64 { epoch + (current?.clockAhead ?? 0) * 1_000_000 }

    func run<Value>(_ work: () throws -> Value) rethrows -> Value { try Self.$current.withValue(self, operation: work) }

    @discardableResult
    func start(_ work: @escaping @Sendable () async -> Void) -> Task<Void, Never> { run { Task { await work() } } }
}

/// An event loop without a thread and without sockets: its work waits on the timeline.
final class MachineLoop: EventLoop {
    private let machine: Machine

    init(_ machine: Machine) { self.machine = machine }

    var inEventLoop: Bool { true }
    var now: NIODeadline { .now() }

    func execute(_ task: @escaping @Sendable () -> Void) { timeline.after(0) { self.machine.run(task) } }

    func scheduleTask<Value>(deadline: NIODeadline, _ task: @escaping @Sendable () throws -> Value) -> Scheduled<Value>
    {
        let timer = Timer<Value>(makePromise(of: Value.self))
        timeline.at(nanoseconds: Int64(clamping: deadline.uptimeNanoseconds)) {
            self.machine.run { timer.finish(task) }
        }
        return Scheduled(promise: timer.promise) { timer.finish { throw EventLoopError.cancelled } }
    }

    func scheduleTask<Value>(in delay: TimeAmount, _ task: @escaping @Sendable () throws -> Value) -> Scheduled<Value> {
        scheduleTask(deadline: now + delay, task)
    }

    func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {
        callback(nil)
    }

    /// Completes its promise once: by the task or by the cancellation.
    private final class Timer<Value>: @unchecked Sendable {
        let promise: EventLoopPromise<Value>
        private var isFinished = false

        init(_ promise: EventLoopPromise<Value>) { self.promise = promise }

        func finish(_ task: () throws -> Value) {
            guard !isFinished else { return }
            isFinished = true
            promise.assumeIsolated().completeWith(Result(catching: task))
        }
    }
}
