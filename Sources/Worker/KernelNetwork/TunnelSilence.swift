// Finds the peers whose state in WireGuard must be dropped. WireGuard refuses the handshakes of a peer whose clock has
// gone back, and follows a copy of a peer to its address. Adding the peer anew ends both. No I/O.

package struct TunnelSilence: Sendable {
    package struct Step: Equatable, Sendable {
        /// A packet to these peers makes them answer.
        package var pings: Set<TunnelKey> = []
        package var renewals: Set<TunnelKey> = []
    }

    private static let pingAfter: Duration = .seconds(8)
    /// WireGuard answers any packet within 10 s, also one that the peer's firewall then drops.
    private static let renewAfter: Duration = .seconds(22)

    private var heard: [TunnelKey: (bytes: UInt64, at: ContinuousClock.Instant)] = [:]

    package init() {}

    /// `received` has the count of bytes from each peer.
    package mutating func step(received: [TunnelKey: UInt64], now: ContinuousClock.Instant) -> Step {
        var step = Step()
        heard = heard.filter { received[$0.key] == $0.value.bytes }
        for (key, bytes) in received {
            let since: ContinuousClock.Instant = heard[key]?.at ?? now
            if now - since >= Self.renewAfter {
                step.renewals.insert(key)
                heard[key] = nil
            } else {
                if now - since >= Self.pingAfter { step.pings.insert(key) }
                heard[key] = (bytes, since)
            }
        }
        return step
    }
}
