// The one rule for the pods that planned work leaves on their node, because an eviction would destroy them or their
// files. A drain and a worker's shutdown both use it.
import API

/// Why a pod stays on its node through a reboot.
package enum PodAnchor: Hashable, Sendable {
    case noController
    case notSafeToEvict
    /// The claim with this name has its data on the pod's node.
    case claim(String)

    private static let annotation: String = "cluster-autoscaler.kubernetes.io/safe-to-evict"

    /// Returns nil for a pod that may move. `node` is the pod's Node. A generic ephemeral claim anchors no pod, because
    /// a replacement gets a claim of its own.
    package static func of(
        _ pod: JSON, on node: JSON, _ client: any ObjectClient
    ) async throws(StatusError) -> PodAnchor? {
        if pod.controllerReference == .none { return .noController }
        if pod.annotations[annotation] == "false" { return .notSafeToEvict }
        for source in pod["spec", "volumes"]?.elements ?? [] {
            guard let name = source["persistentVolumeClaim", "claimName"]?.string else { continue }
            do throws(StatusError) {
                let claim = try await client.get(.persistentVolumeClaims, namespace: pod.namespace, name: name)
                guard let bound = claim["spec", "volumeName"]?.string, !bound.isEmpty else { continue }
                let volume = try await client.get(.persistentVolumes, namespace: nil, name: bound)
                let isDirectory = volume["spec", "local"] != nil || volume["spec", "hostPath"] != nil
                if isDirectory || isPinned(volume, to: node) { return .claim(name) }
            } catch { guard error.isNotFound else { throw error } }
        }
        return nil
    }

    /// Whether a PersistentVolume's affinity names only this node. Drivers use labels of their own for the name.
    package static func isPinned(_ volume: JSON, to node: JSON) -> Bool {
        let names: [String?] = [node.name, node.labels["kubernetes.io/hostname"] ?? node.name]
        let terms = volume["spec", "nodeAffinity", "required", "nodeSelectorTerms"]?.elements ?? []
        return !terms.isEmpty
            && terms.allSatisfy { term in
                ["matchExpressions", "matchFields"].flatMap { term[$0]?.elements ?? [] }.contains { rule in
                    let values = rule["values"]?.elements ?? []
                    return rule["operator"] == "In" && values.count == 1 && names.contains(values[0].string)
                }
            }
    }

    /// Completes "the pod NAME".
    package var explanation: String {
        switch self {
        case .noController: "has no controller that would replace it"
        case .notSafeToEvict: "is annotated as not safe to evict"
        case .claim(let name): "has the data of its claim \(name) on its node"
        }
    }
}
