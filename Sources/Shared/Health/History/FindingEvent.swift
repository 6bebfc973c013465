// The Event for an entry of the history about a finding. It is about the Node if the finding names one, and otherwise
// about the namespace kube-system. No I/O.
import API

package struct FindingEvent: Hashable, Sendable {
    package let object: ObjectReference
    package let reason: String
    package let isWarning: Bool

    /// nil for an entry of another kind. `present` are the findings of the leader's verdict.
    package init?(_ entry: HistoryEntry, among present: [HealthFinding]) {
        guard entry.kind == .findingBegan || entry.kind == .findingEnded else { return nil }
        let key: (name: FindingName?, subject: String)? = HealthFinding.decode(historyTitle: entry.subject)
        let isAccepted: Bool = present.contains { $0.historyTitle == entry.subject && $0.isAccepted }
        reason = entry.kind == .findingBegan ? "FindingBegan" : "FindingEnded"
        isWarning = entry.kind == .findingBegan && !isAccepted && key?.name?.isNote != true
        if key?.name?.area == .node, let node = key?.subject, ![HealthRules.cluster, "others"].contains(node) {
            // As in a kubelet's Events, the name stands for the UID, by which `kubectl describe node` finds them.
            object = ObjectReference(
                apiVersion: "v1", kind: "Node", namespace: "", name: node, uid: node, resourceVersion: "")
        } else {
            object = ObjectReference(
                apiVersion: "v1", kind: "Namespace", namespace: "kube-system", name: "kube-system", uid: "",
                resourceVersion: "")
        }
    }
}
