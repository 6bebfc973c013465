// Looks at this master's loops once a second, from a thread of its own, since stalled loops may hold all others. It
// logs their troubles. After a crash or a stall it records a strike, and lets the process go (decision 0040).
import MasterSetup
import NIOPosix
import API
import KVCore
import KVReplica
import Logging
import NIOCore
import NetHTTP
import Synchronization

package final class LoopWatchdog: Sendable {
    private struct State {
        var timer: RepeatedTask?
        var logged: [LoopMonitor.Item: LoopMonitor.Trouble.Kind] = [:]
        var hasStruck: Bool = false
    }

    package let monitor: LoopMonitor = LoopMonitor { item in
        CrashDelay.prepareThread()
        PlantedTrap.selected?.spring(at: item)
    }
    private let thread: UrgentLoop = UrgentLoop()
    private let state: Mutex<State> = Mutex(State())
    private let configuration: MasterConfiguration
    private let replica: Replica
    private let logger: Logger

    package init(_ configuration: MasterConfiguration, _ replica: Replica, _ logger: Logger) {
        (self.configuration, self.replica, self.logger) = (configuration, replica, logger)
    }

    package func start() {
        let timer: RepeatedTask = thread.group.next().scheduleRepeatedTask(initialDelay: .zero, delay: .seconds(1)) {
            [self] _ in look()
        }
        state.withLock { $0.timer = timer }
    }

    package func stop() { state.withLock { $0.timer.take() }?.cancel() }

    /// Call this before the loops of a new leader start.
    package func readStrikes() {
        // The lock keeps an older view from overwriting a newer one.
        state.withLock { _ in
            let strikes: [Strike] = Strike.all(in: replica.view()).filter { $0.setsAside }
            monitor.setAside(Dictionary(strikes.map { ($0.item, $0.reason) }) { $1 })
        }
    }

    private func look() {
        monitor.tick()
        readStrikes()
        logNewTroubles()
        if let item = monitor.crashed { return strike(item, .crashed) { CrashDelay.end() } }
        guard configuration.stallSeconds > 0, let restart = configuration.restartAtOnce,
            let item = monitor.stalled(forMoreThan: configuration.stallSeconds)
        else { return }
        strike(item, .stalled, then: restart)
    }

    private func logNewTroubles() {
        let troubles: [LoopMonitor.Trouble] = monitor.troubles
        let kinds: [LoopMonitor.Item: LoopMonitor.Trouble.Kind] = Dictionary(troubles.map { ($0.item, $0.kind) }) {
            first, _ in first
        }
        let logged: [LoopMonitor.Item: LoopMonitor.Trouble.Kind] = state.withLock { exchange(&$0.logged, with: kinds) }
        for trouble in troubles where logged[trouble.item] != kinds[trouble.item] {
            logger.warning(
                "\(trouble.item.loop) makes no progress",
                metadata: [
                    "object": "\(Go.quote(trouble.item.key))", "state": "\(trouble.kind.rawValue)",
                    "reason": "\(Go.quote(trouble.reason))"
                ])
        }
    }

    private func strike(_ item: LoopMonitor.Item, _ cause: Strike.Cause, then end: @escaping @Sendable () -> Void) {
        guard !state.withLock({ exchange(&$0.hasStruck, with: true) }) else { return }
        logger.critical(
            "\(item.loop) has \(cause.rawValue); this master gives way", metadata: ["object": "\(Go.quote(item.key))"])
        let earlier: Int = Strike.all(in: replica.view()).first { $0.item == item }?.count ?? 0
        let strike: Strike = Strike(item: item, cause: cause, count: earlier + 1)
        replica.propose(Txn(success: [.put(strike.key, strike.value)]), fence: nil) { [logger] result in
            if case .failure(let error) = result {
                logger.error("the next leader may not learn of the object: \(error)")
            }
            end()
        }
    }
}
