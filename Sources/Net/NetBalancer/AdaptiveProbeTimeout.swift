// An adaptive timeout for health probes. On an overloaded machine a slow backend is not a frozen one. So the timeout is
// a multiple of the backends' recent response times and of this process's own scheduling delay. No I/O.
import NIOCore

package struct AdaptiveProbeTimeout: Sendable {
    /// A backend that takes this many times longer than usual counts as frozen.
    package static let factor: Int64 = 10
    /// The number of recent probe rounds that are considered.
    package static let roundsMax = 8

    private let shortest: TimeAmount
    private let longest: TimeAmount
    /// The median response time of each recent round.
    private var roundMedians: [TimeAmount] = []
    /// How late each of the last rounds began.
    private var delays: [TimeAmount] = []

    package init(shortest: TimeAmount, longest: TimeAmount) {
        self.shortest = shortest
        self.longest = max(shortest, longest)
    }

    /// The timeout for the next probes.
    package var limit: TimeAmount {
        // Uses the second worst delay, because the worst may come from a single pause of this process.
        let delay = delays.sorted().dropLast().last ?? .zero
        let usualTime = (Self.median(roundMedians) ?? .zero) + delay
        return min(max(usualTime * Self.factor, shortest), longest)
    }

    /// Records how late a round of probes began.
    package mutating func record(delay: TimeAmount) {
        if delays.count == Self.roundsMax { delays.removeFirst() }
        delays.append(min(max(delay, .zero), longest))
    }

    /// Records the response times of the probes that succeeded in one round.
    package mutating func recordResponseTimes(_ times: [TimeAmount]) {
        guard let time = Self.median(times) else { return }
        if roundMedians.count == Self.roundsMax { roundMedians.removeFirst() }
        roundMedians.append(time)
    }

    private static func median(_ times: [TimeAmount]) -> TimeAmount? {
        times.isEmpty ? nil : times.sorted()[times.count / 2]
    }
}
