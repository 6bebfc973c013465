// kube-apiserver's settings for a master behind a balancer: how it stops, and how it spreads its clients.
import NIOCore

package struct StopSettings: Hashable, Sendable {
    /// A stopping master finishes accepted requests for this long, which is kube-apiserver's request timeout.
    package static let requestWait: TimeAmount = .seconds(60)

    /// `--shutdown-delay-duration`: the master serves for this long after `/readyz` has begun to fail.
    package var delay: TimeAmount = .zero
    /// `--shutdown-send-retry-after`: while it finishes requests, the master answers new ones with 429.
    package var sendsRetryAfter: Bool = false
    /// `--shutdown-watch-termination-grace-period`: watches end evenly within this time.
    package var watchGrace: TimeAmount = .zero
    /// `--goaway-chance`.
    package var goAwayChance: Double = 0

    package init() {}
}
