// Decides when the conntrack table is searched for the stale entries of Services. A search walks the kernel's whole
// table, so only a Service that has lost an endpoint or has a UDP port causes one, and searches take at most a tenth of
// the time. No I/O.

package struct FlowSweeps: Sendable {
    /// A pause is so many times as long as the search before it.
    private static let pauseFactor: Int = 9
    /// An entry stays at most so long for a pause, however slow the last search was.
    private static let pauseMax: Duration = .milliseconds(500)

    /// For each Service, the endpoints that could get its connections at its last change.
    private var targets: [String: [ServiceTarget]] = [:]
    private var pending: Set<String> = []
    private var earliestNext: ContinuousClock.Instant?

    package init() {}

    /// When `take` must be called again; nil if no Service waits.
    package var dueAt: ContinuousClock.Instant? { pending.isEmpty ? nil : earliestNext }

    /// Takes note of Services whose rules have been written. With `isHistoryUnknown`, any of them may have lost an
    /// endpoint.
    package mutating func note(_ keys: Set<String>, _ state: ServiceState, isHistoryUnknown: Bool = false) {
        if isHistoryUnknown { targets = [:] }
        for key in keys {
            let ports = state.service(key)?.ports ?? []
            let now = ports.flatMap { state.endpoints(key, $0.key).filter(\.isServing).map(\.target) }
            let hasLost = isHistoryUnknown || !Set(now).isSuperset(of: targets[key] ?? [])
            if hasLost || ports.contains(where: { $0.key.transport == .udp }) { pending.insert(key) }
            targets[key] = now.isEmpty ? nil : now
        }
    }

    /// What to search for; nil if no search is due. Call `recordSearch` after it.
    package mutating func take(_ state: ServiceState, now: ContinuousClock.Instant) -> StaleFlows? {
        guard !pending.isEmpty, now >= earliestNext ?? now else { return nil }
        var stale = StaleFlows()
        for service in pending.sorted().compactMap(state.service) { stale.add(service, state) }
        pending = []
        return stale
    }

    package mutating func recordSearch(from start: ContinuousClock.Instant, to end: ContinuousClock.Instant) {
        earliestNext = end + min((end - start) * Self.pauseFactor, Self.pauseMax)
    }
}
