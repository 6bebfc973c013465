// Workers ping each other's machines, and report those that have fallen silent. This decides from the reports which nodes
// are confirmed as lost (decision 0084). A stopped or starved worker is never among them, because its kernel answers.
// No I/O.
import API
import Polling

package struct PeerReports: Sendable {
    /// So many workers must agree, unless there are fewer.
    private static let witnessesMin: Int = 2

    private var reports: [String: (silences: [String: Int64], at: Int64)] = [:]

    package init() {}

    /// Here and below, `now` is in milliseconds of the monotonic clock.
    package mutating func hear(_ silences: [String: Int64], from node: String, now: Int64) {
        reports[node] = (silences, now)
    }

    /// The nodes that have missed a heartbeat, and whose machines have answered no ping for half a grace period. A node
    /// stays among them until it is heard, so a new leader needs no reports for one that has the taint.
    package mutating func confirmedLosses(
        among nodes: [NodeView], _ health: NodeHealth, _ options: NodeLifecycleOptions, now: Int64
    ) -> Set<String> {
        reports = reports.filter { now &- $0.value.at <= FailoverTimes.Ping.reportAgeMax }
        // Two machines with a broken link between them name each other, and neither counts as a witness.
        let named: Set<String> = Set(reports.values.flatMap(\.silences.keys))
        let witnesses: [NodeView] = nodes.filter {
            $0.traits.contains(.watchesPeers) && $0.ready != "Unknown" && !$0.isConfirmedLost
                && !named.contains($0.name)
        }
        var votes: [String: Int] = [:]
        for witness in witnesses {
            for (node, silence) in reports[witness.name]?.silences ?? [:]
            where silence >= options.times.confirmingSilence { votes[node, default: 0] += 1 }
        }
        let needed: Int = max(1, min(Self.witnessesMin, witnesses.count))
        let lost: [NodeView] = nodes.filter { node in
            guard node.isConfirmedLost else {
                return votes[node.name, default: 0] >= needed
                    && health.silence(of: node.name, now: now) > options.times.late
            }
            return health.renewedAt[node.name].map { now &- $0 > options.times.late } ?? true
        }
        return Set(lost.map(\.name))
    }
}
