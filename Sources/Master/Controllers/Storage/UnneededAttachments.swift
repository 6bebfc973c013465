// Measures for how long no pod has needed each attachment, by the leader's monotonic clock. No I/O.

import API

struct UnneededAttachments: Sendable {
    /// By volume and then by node, in milliseconds.
    private var since: [String: [String: Int64]] = [:]

    /// Records the state of a volume. Returns the milliseconds for each node that has it attached and does not need it.
    mutating func observe(_ volume: String, attachments: [JSON], pods: [PodView], now: Int64) -> [String: Int64] {
        let nodes = AttachInputs.nodeNames([], attachments).subtracting(pods.filter { !$0.isFinished }.map(\.nodeName))
        let times = Dictionary(uniqueKeysWithValues: nodes.map { ($0, since[volume]?[$0] ?? now) })
        since[volume] = times.isEmpty ? nil : times
        return times.mapValues { now &- $0 }
    }

    mutating func forget(_ volume: String) { since[volume] = nil }
}
