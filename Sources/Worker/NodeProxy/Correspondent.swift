// The node proxy's end of the exchange with the worker and with a successor. Each round reads the orders, writes the
// report, and looks whether a younger node proxy is ready to take over. It has a thread of its own, so that the worker
// does not take a busy node proxy for one that stands still.
import API
import Glibc
import Logging
import NetHTTP
import NodeSetup
import NodeTrials
import Polling
import ProcessLog
import Synchronization
import System

final class Correspondent: Sendable {
    private static let interval: Duration = .milliseconds(250)
    /// An unchanged report is written again after this time, to show that the process runs.
    private static let reportMilliseconds: Int64 = 900

    private struct State {
        var orders: NodeProxyOrders = NodeProxyOrders()
        var successor: NodeProxyReport.Stage?
    }

    let files: NodeProxyFiles = NodeProxyFiles()
    private let startedAt: Int64 = Int64(monotonicMilliseconds())
    private let log: LogBuffer
    private let logger: Logger
    private let state: Mutex<State> = Mutex(State())

    init(log: LogBuffer, logger: Logger) { (self.log, self.logger) = (log, logger) }

    var orders: NodeProxyOrders { state.withLock { $0.orders } }

    /// Returns when a successor has reached the stage.
    func awaitSuccessor(at stage: NodeProxyReport.Stage) async throws {
        while state.withLock({ $0.successor.map { $0 < stage } ?? true }) {
            try await Beat.sleep(atMost: Self.interval * 2)
        }
    }

    /// Runs until the task is cancelled. `round` carries out the orders, and returns the report.
    func run(_ round: @escaping @Sendable (NodeProxyOrders) -> NodeProxyReport) async throws {
        try await Repeater.run { () -> (written: NodeProxyReport, failure: LastingFailure) in
            UrgentLoop.raiseThreadPriority()
            return (NodeProxyReport(), LastingFailure())
        } step: { [self] last in
            do {
                let (orders, successor) = (try files.orders(), try successor())
                state.withLock { ($0.orders, $0.successor) = (orders, successor) }
                try write(round(orders), after: &last.written)
                last.failure.end()
            } catch {
                if last.failure.isNew(error) { logger.error("the node proxy has no contact with its worker: \(error)") }
            }
            return Self.interval
        }
    }

    private func successor() throws -> NodeProxyReport.Stage? {
        try files.reporters.filter { $0 != getpid() && TrackedProcess.startTime(of: $0) != nil }
            .compactMap(files.report).filter { $0.startedAt > startedAt }.map(\.stage).max()
    }

    private func write(_ news: NodeProxyReport, after written: inout NodeProxyReport) throws {
        var report = news
        (report.startedAt, report.writtenAt) = (startedAt, written.writtenAt)
        report.logLines = Int64(log.lines(of: ProxyNode.component, from: .max).next)
        let now = Int64(monotonicMilliseconds())
        guard report != written || now - written.writtenAt >= Self.reportMilliseconds else { return }
        // The report is the sign of life, so it is written also if the larger log does not fit.
        let logging: Result<Void, any Error> = Result { if report.logLines != written.logLines { try writeLog() } }
        if case .failure = logging { report.logLines = written.logLines }
        report.writtenAt = now
        try files.write(report)
        written = report
        try logging.get()
    }

    private func writeLog() throws {
        let (lines, next) = log.lines(of: ProxyNode.component)
        try files.write(
            log: zip((Int64(next) - Int64(lines.count))..., lines).map { [.int($0), .int($1.time), .string($1.text)] })
    }
}
