// The orders with which `tern reboot` and `tern poweroff` stop a node's pods before its machine goes down, and how far
// the kubelet has got with them. An order lapses unless it is repeated, so a command that dies stops no pod for long.
import Pods
import Synchronization
import System

package final class PauseOrders: Sendable {
    private static let lapseTime: Nanoseconds = .seconds(60)
    /// A shutdown within this time after an order keeps all pods on the node, also if they run again by then.
    private static let keepTime: Nanoseconds = .seconds(600)

    private struct State {
        var receivedAt: Nanoseconds?
        var wanted: ShutdownStage?
        var finished: ShutdownStage?
        var awaitedPods: [String] = []
        var isMachineGoingDown: Bool = false
    }

    private let state: Mutex<State> = Mutex(State())
    private let sender: AsyncStream<Void>.Continuation
    /// Has an element after an order has come.
    package let arrivals: AsyncStream<Void>

    package init() { (arrivals, sender) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1)) }

    /// Orders the stop of all stages up to `stage`, or with nil only that the next shutdown keeps the pods. Returns the
    /// names of the pods that are known to be stopping; nil if the order is carried out.
    package func receive(upTo stage: ShutdownStage?, now: Nanoseconds) -> [String]? {
        defer { sender.yield() }
        return state.withLock { state in
            (state.receivedAt, state.wanted) = (now, stage)
            guard let stage else { return nil }
            return state.finished.map { $0 >= stage } == true ? nil : state.awaitedPods
        }
    }

    package func callOff() { state.withLock { ($0.receivedAt, $0.wanted) = (nil, nil) } }

    /// The last stage that is to be stopped now; nil if the pods are to run.
    package func wanted(now: Nanoseconds) -> ShutdownStage? {
        state.withLock { state in
            state.isMachineGoingDown || state.receivedAt.map { now &- $0 < Self.lapseTime } == true ? state.wanted : nil
        }
    }

    package func report(awaited pods: [String]) { state.withLock { $0.awaitedPods = pods } }

    package func report(finished stage: ShutdownStage) {
        state.withLock { ($0.finished, $0.awaitedPods) = (stage, []) }
    }

    /// Runs `resume`, unless the machine is going down.
    package func endPause(resume: () -> Void) {
        state.withLock { state in
            (state.finished, state.awaitedPods) = (nil, [])
            if !state.isMachineGoingDown { resume() }
        }
    }

    /// Returns whether this shutdown keeps all pods on the node.
    package func beginShutdown(now: Nanoseconds) -> Bool {
        state.withLock { state in
            state.isMachineGoingDown = true
            return state.receivedAt.map { now &- $0 < Self.keepTime } == true
        }
    }

    package func cancelShutdown() {
        state.withLock { ($0.isMachineGoingDown, $0.receivedAt, $0.wanted) = (false, nil, nil) }
    }
}
