// Tells the pods that Kubernetes would have too from the replacements that Tern has added beside them. A replacement is
// an addition as long as a pod that it names is active. No I/O.
import API

struct ReplicaLineage {
    /// The pods that are no additions, in the given order.
    private(set) var originals: [PodView] = []
    /// By the UID of the pod that they replace.
    private var added: [String: [PodView]] = [:]

    /// `pods` belong to one controller.
    init(_ pods: [PodView]) {
        let named: Set<String> = Set(pods.flatMap(\.originals))
        var active: [String: PodView] = [:]
        for pod in pods where pod.isActive && named.contains(pod.name) { active[pod.name] = pod }
        func original(of pod: PodView) -> PodView? { pod.originals.compactMap { active[$0] }.first }
        for pod in pods {
            // Users can write the annotation, so a chain may be a circle. Its pods are no additions.
            let chain: [PodView] = Array(sequence(first: pod, next: original).prefix(Replacement.depthMax + 2))
            if (2...Replacement.depthMax + 1).contains(chain.count) {
                added[chain[1].uid, default: []].append(pod)
            } else {
                originals.append(pod)
            }
        }
    }

    /// The pods of several controllers, without their additions.
    static func originals(among pods: [PodView]) -> [PodView] {
        guard pods.contains(where: { !$0.originals.isEmpty }) else { return pods }
        let kept = Dictionary(grouping: pods, by: \.owner).values.flatMap { ReplicaLineage($0).originals.map(\.uid) }
        let uids: Set<String> = Set(kept)
        return pods.filter { uids.contains($0.uid) }
    }

    func replacements(of pod: PodView) -> [PodView] { added[pod.uid] ?? [] }

    /// The pod's replacements, and theirs.
    func additions(to pod: PodView) -> [PodView] { replacements(of: pod).flatMap { [$0] + additions(to: $0) } }
}
