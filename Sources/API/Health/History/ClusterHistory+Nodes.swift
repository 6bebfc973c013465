// Derives the entries about workers: lost and returned nodes, their versions, evictions and repairs. Evictions and
// repairs are writes to the store, so their revisions tell each leader which ones the history has. No I/O.
import API

package struct NodeSighting: Sendable {
    package enum Readiness: Sendable {
        case ready
        /// The node itself says so.
        case notReady(reason: String)
        case silent
    }

    var name: String
    var readiness: Readiness
    var version: String

    package init(_ name: String, _ readiness: Readiness, version: String) {
        (self.name, self.readiness, self.version) = (name, readiness, version)
    }
}

/// A write to the store that gives an entry.
package struct NodeIncident: Sendable {
    package let revision: Int64
    let entry: HistoryEntry

    package init(evicted pod: String, from node: String, isFenced: Bool, revision: Int64, now: Int64) {
        self.revision = revision
        let how: String = isFenced ? "fenced and taken" : "evicted"
        entry = HistoryEntry(.eviction, node, at: now, "Pod \(pod) was \(how) from \(node).")
    }

    /// nil unless the Event reports a repair on a Node. Its time comes from the node's clock, and counts only if it is
    /// within the last day.
    package init?(repair event: JSON, now: Int64) {
        guard event["reason"]?.string == "Repaired", event["involvedObject", "kind"]?.string == "Node",
            let node = event["involvedObject", "name"]?.string, let revision = Int64(event.resourceVersion)
        else { return nil }
        let reported: Int64 = event["lastTimestamp"]?.string.flatMap(Timestamp.milliseconds) ?? now
        let time: Int64 = (now - 86_400_000...now).contains(reported) ? reported : now
        self.revision = revision
        entry = HistoryEntry(.repair, node, at: time, "Node \(node) made a repair: \(event["message"]?.string ?? "")")
    }
}

extension ClusterHistory {
    /// `nodes` are all nodes. The history follows a node from the first time that it is ready.
    package mutating func observe(nodes: [NodeSighting], now: Int64) {
        for node in nodes { observe(node, now: now) }
        let present: Set<String> = Set(nodes.map(\.name))
        for name in names(in: .nodes) where !present.contains(name) { self[.nodes, name] = nil }
    }

    private mutating func observe(_ node: NodeSighting, now: Int64) {
        let name: String = node.name
        let problem: String? =
            switch node.readiness {
            case .ready: nil
            case .notReady(let reason): "reports that it is not ready: \(reason)"
            case .silent: "sends no heartbeats"
            }
        guard problem == nil || self[.nodes, name] != nil else { return }
        var standing: Standing = self[.nodes, name] ?? Standing()
        observe(node.version, of: "Node", name, &standing, at: now, now: now)
        if let problem, standing.troubledSince == nil {
            add(HistoryEntry(.nodeLost, name, at: now, "Node \(name) \(problem)."), now: now)
            standing.troubledSince = now
        } else if problem == nil, let since = standing.troubledSince {
            let message: String = "Node \(name) is ready again after \(HistoryEntry.length(now - since))."
            add(HistoryEntry(.nodeBack, name, at: now, message), now: now)
            standing.troubledSince = nil
        }
        self[.nodes, name] = standing
    }

    /// `evictions` may include recorded ones. They include all up to the revision `complete`. A master that had to list
    /// the pods again saw an eviction at a later revision than the leader, so each write moves the mark that far.
    package mutating func observe(evictions: [NodeIncident], complete: Int64, now: Int64) {
        let revision: Int64 = add(evictions, after: marks.evictionRevision, now: now)
        marks.evictionRevision = hasChanges ? max(revision, complete) : revision
    }

    /// `repairs` may include recorded ones. A repair counts only for a node that the history follows.
    package mutating func observe(repairs: [NodeIncident], now: Int64) {
        guard !repairs.isEmpty else { return }
        let known: Set<String> = Set(
            names(in: .nodes).map { HistoryEntry.shown($0, bytesMax: HistoryEntry.subjectBytesMax) })
        let counted: [NodeIncident] = repairs.filter { known.contains($0.entry.subject) }
        let revision: Int64 = add(counted, after: marks.repairRevision, now: now)
        marks.repairRevision = revision
    }

    /// Returns the last revision that the history now has.
    private mutating func add(_ incidents: [NodeIncident], after mark: Int64, now: Int64) -> Int64 {
        let new: [NodeIncident] = incidents.filter { $0.revision > mark }.sorted { $0.revision < $1.revision }
        for incident in new { add(incident.entry, now: now) }
        return new.last?.revision ?? mark
    }
}
