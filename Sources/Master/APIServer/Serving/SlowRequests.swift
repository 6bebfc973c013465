// Logs slow requests with their audit ID. A busy master logs only a sample of them.
import Logging
import Objects
import Synchronization

final class SlowRequests: Sendable {
    private struct Period {
        var beganAt = 0.0
        var lines = 0
        /// The number of slow requests that were not logged since the last line.
        var skipped = 0
    }

    /// A request that takes this long is slow.
    static let secondsMin = 1.0
    private static let linesMax = 10
    private static let periodSeconds = 10.0
    private let period = Mutex(Period())
    private let logger: Logger

    init(_ logger: Logger) { self.logger = logger }

    /// Logs the request, unless the current period already has `linesMax` lines.
    func log(_ exchange: Exchange, status: Int, seconds: Double) {
        let now = MonotonicTime.seconds()
        let skipped = period.withLock { period -> Int? in
            if now - period.beganAt > Self.periodSeconds { period = Period(beganAt: now, skipped: period.skipped) }
            guard period.lines < Self.linesMax else {
                period.skipped += 1
                return nil
            }
            period.lines += 1
            defer { period.skipped = 0 }
            return period.skipped
        }
        guard let skipped else { return }
        let attributes = exchange.attributes
        logger.notice(
            "slow request",
            metadata: [
                "audit-id": "\(exchange.auditID.prefix(64))", "verb": "\(attributes.verb)",
                "path": "\(attributes.path.prefix(256))", "user": "\(attributes.user.name.prefix(128))",
                "status": "\(status)", "milliseconds": "\(Int(seconds * 1000))", "not-logged-before": "\(skipped)"
            ])
    }
}
