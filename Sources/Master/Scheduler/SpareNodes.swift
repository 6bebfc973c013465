// A replica that follows the loss of a node should start without a registry. So one node without a replica of its
// workload keeps the images, and such nodes come first for some minutes after a loss. No I/O.
import API
import Polling

extension Snapshot {
    /// Replacements are created within this time of a node's loss: at once, or after the default toleration.
    private static let replacementSeconds: Double = Double(FailoverTimes.toleration / 1000 + 60)

    /// The slots among which the scores decide.
    func preparedSlots(for pod: SchedulingPod, among feasible: [Int]) -> [Int] {
        guard !lossTimes.isEmpty, pod.isSpreadByController, let created = Timestamp.parse(pod.createdAt),
            lossTimes.values.contains(where: { abs(created - $0) <= Self.replacementSeconds })
        else { return feasible }
        let images: [String] = pod.images.map(ImageReference.qualified)
        let prepared: [Int] = feasible.filter { !hasReplica(of: pod, in: $0) && has(images, in: $0) }
        return prepared.isEmpty ? feasible : prepared
    }

    /// The node that should keep the images for a copy of a running pod, and these images with their sizes. A node that
    /// has them or `isNamed` for them comes first, so that the choice lasts.
    func spare(
        for copy: SchedulingPod, of pod: JSON, using random: inout some RandomNumberGenerator,
        isNamed: (_ node: String, _ images: [String]) -> Bool
    ) -> (node: String, images: [String: Int64])? {
        let names: [String] = SchedulingPod.pulls(of: pod).filter { $0.policy != "Never" }.map(\.image)
            .filter { ImageReference($0) != nil }.map(ImageReference.qualified)
        let cycle = SchedulingCycle(copy, self)
        guard !names.isEmpty, cycle.problem.isEmpty else { return nil }
        let placement: Placement = withoutActuallyEscaping(isNamed) { isNamed in
            Decider.findNode(cycle, self, using: &random) { feasible in
                let free: [Int] = feasible.filter { slots[$0].view.keepsSpareImages && !hasReplica(of: copy, in: $0) }
                let holders: [Int] = free.filter { slot in names.allSatisfy { images[$0]?[slot] != nil } }
                let best: [Int] = holders.isEmpty ? free : holders
                let named: [Int] = best.filter { isNamed(slots[$0].view.name, names) }
                return named.isEmpty ? best : [named[0]]
            }
        }
        guard case .node(let node) = placement else { return nil }
        return (node, Dictionary(names.map { ($0, images[$0]?.values.max() ?? 0) }, uniquingKeysWith: max))
    }

    private func hasReplica(of pod: SchedulingPod, in slot: Int) -> Bool {
        controllerPodCounts[pod.controllerUID]?[slot] != nil
    }

    private func has(_ images: [String], in slot: Int) -> Bool { !images.contains(where: slots[slot].view.lacks) }
}

extension SchedulingPod {
    /// Each image that a node needs to start the pod: those of its containers and of its volumes.
    package static func pulls(of pod: JSON) -> [(image: String, policy: String?)] {
        let containers: [JSON] = ["initContainers", "containers"].flatMap { pod["spec", $0]?.elements ?? [] }
        let volumes: [JSON] = (pod["spec", "volumes"]?.elements ?? []).compactMap { $0["image"] }
        let named: [(JSON?, JSON?)] =
            containers.map { ($0["image"], $0["imagePullPolicy"]) }
            + volumes.map { ($0["reference"], $0["pullPolicy"]) }
        return named.compactMap { image, policy in image?.string.map { ($0, policy?.string) } }
    }
}
