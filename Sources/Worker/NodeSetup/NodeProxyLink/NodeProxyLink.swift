// The worker's end of the exchange with its node proxy: the orders that it gives, and the last report that it has read.
// A new worker keeps the orders of the last one until it knows better.
import Logging
import Synchronization

package final class NodeProxyLink: Sendable {
    private struct State {
        var orders: NodeProxyOrders
        /// The orders that the file has.
        var written: NodeProxyOrders?
        var isFailing: Bool = false
        var report: NodeProxyReport?
        var mastersChangedAt: ContinuousClock.Instant = .now
    }

    package let files: NodeProxyFiles
    private let logger: Logger
    private let state: Mutex<State>

    package init(_ files: NodeProxyFiles = NodeProxyFiles(), logger: Logger) {
        (self.files, self.logger) = (files, logger)
        var orders = NodeProxyOrders()
        do { orders = try files.orders() } catch { logger.warning("the node proxy's orders are unreadable: \(error)") }
        state = Mutex(State(orders: orders))
    }

    package var orders: NodeProxyOrders { state.withLock { $0.orders } }
    /// nil while no node proxy reports.
    package var report: NodeProxyReport? { state.withLock { $0.report } }
    /// When the endpoints of the Service `kubernetes` have changed last.
    package var mastersChangedAt: ContinuousClock.Instant { state.withLock { $0.mastersChangedAt } }

    package func note(_ report: NodeProxyReport?) {
        state.withLock { state in
            if report?.masterChanges != state.report?.masterChanges { state.mastersChangedAt = .now }
            state.report = report
        }
    }

    /// Changes the orders. The file has them on return, or else the next call writes it again.
    package func order(_ change: (inout NodeProxyOrders) -> Void) {
        state.withLock { state in
            change(&state.orders)
            guard state.orders != state.written else { return }
            do {
                try files.write(state.orders)
                (state.written, state.isFailing) = (state.orders, false)
            } catch {
                if !state.isFailing { logger.error("the node proxy gets no new orders: \(error)") }
                state.isFailing = true
            }
        }
    }
}
