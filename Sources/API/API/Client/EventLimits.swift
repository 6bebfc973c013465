// Keeps one failing object from filling the store with Events, by the rules of Kubernetes' client: similar events are
// folded into one, and the writes for one object are limited. No I/O; times are milliseconds.

package struct EventLimits: Sendable {
    private static let messagesMax: Int = 10
    private static let foldingMilliseconds: Int64 = 600_000
    private static let burst: Int64 = 25
    private static let refillMilliseconds: Int64 = 300_000

    package struct Source: Hashable, Sendable {
        private var object: ObjectReference
        private var component: String
        private var isWarning: Bool

        package init(_ object: ObjectReference, component: String, isWarning: Bool) {
            (self.object, self.component, self.isWarning) = (object, component, isWarning)
            (self.object.resourceVersion, self.object.fieldPath) = ("", "")
        }
    }

    private struct History {
        /// The hashes of the distinct messages for each reason, and the time of the last one.
        var reasons: [String: (messages: Set<Int>, time: Int64)] = [:]
        /// When the source has its whole burst again.
        var refilledAt: Int64 = 0
        var lastTime: Int64 = 0
    }

    private var histories: [Source: History] = [:]

    package init() {}

    /// Notes an event. It is folded if its reason has had many messages, and written unless its source has used up
    /// its writes.
    package mutating func note(
        _ source: Source, reason: String, message: String, now: Int64
    ) -> (isFolded: Bool, isWritten: Bool) {
        if histories.count >= EventCounter.trackedEventsMax {
            let median: Int64 = histories.values.map(\.lastTime).sorted()[histories.count / 2]
            histories = histories.filter { $0.value.lastTime > median }
        }
        var history: History = histories.removeValue(forKey: source) ?? History()
        // A clock that was set back must not silence the source until it has caught up.
        if now < history.lastTime { history = History() }
        var messages: Set<Int> = []
        if let known = history.reasons[reason], now - known.time <= Self.foldingMilliseconds {
            messages = known.messages
        }
        let isFolded: Bool = messages.count + 1 >= Self.messagesMax && !messages.contains(message.hashValue)
        if !isFolded { messages.insert(message.hashValue) }
        let refilledAt: Int64 = max(history.refilledAt, now) + Self.refillMilliseconds
        let isWritten: Bool = refilledAt - now <= Self.burst * Self.refillMilliseconds
        if isWritten { history.refilledAt = refilledAt }
        (history.reasons[reason], history.lastTime) = ((messages, now), now)
        histories[source] = history
        return (isFolded, isWritten)
    }
}
