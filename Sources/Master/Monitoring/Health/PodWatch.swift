// Gives `PodOutcomes` the nodes and the unready pods of the controllers' caches, which every master keeps.
import API
import Controllers
import Health
import KVCore
import Objects

struct PodWatch: Sendable {
    /// A round reads the specs of at most so many pods without a node.
    private static let specsMax: Int = 20

    private var outcomes: PodOutcomes = PodOutcomes()

    var isSuspicious: Bool { outcomes.hasQueues }

    mutating func round(_ controllers: ControllerGroup, _ view: KVView, now: Duration, into found: inout MasterOutcomes)
    {
        let unready: [PodView] = controllers.caches.unreadyPods
        let unbound: [PodView] = controllers.isActive ? unready.filter(\.nodeName.isEmpty) : []
        var pods: [PodOutcomes.Pod] = unbound.prefix(Self.specsMax).map { Self.unbound($0, view) }
        for cached in unready where !cached.nodeName.isEmpty && !cached.isMirror {
            var pod = PodOutcomes.Pod(cached.key, on: cached.nodeName)
            pod.isPending = cached.phase == "Pending"
            pod.isUnattended = pod.isPending && cached.readyStatus.isEmpty
            pod.lossAge = cached.lostAt.map { .seconds(Timestamp.nowSeconds() - Double($0) / 1000) }
            pods.append(pod)
        }
        // The others are not read, but the scheduler works as long as one of them leaves.
        if unbound.count > Self.specsMax, pods.contains(where: { $0.node.isEmpty && $0.isUnattended }) {
            for cached in unbound.dropFirst(Self.specsMax) where !cached.isUnschedulable {
                var pod = PodOutcomes.Pod(cached.key)
                (pod.isUnattended, pod.tolerations) = (true, nil)
                pods.append(pod)
            }
        }
        var nodes: [PodOutcomes.Node] = controllers.caches.nodes.all.map(Self.node)
        if !unbound.isEmpty, nodes.allSatisfy({ !$0.taints.isEmpty }) {
            for index in nodes.indices.prefix(Self.specsMax) {
                nodes[index].isDedicated = Self.isDedicated(nodes[index], controllers.caches, view)
            }
        }
        outcomes.round(nodes: nodes, pods: pods, isLeader: controllers.isActive, now: now, into: &found)
    }

    private static func node(_ cached: NodeView) -> PodOutcomes.Node {
        var node = PodOutcomes.Node(cached.name, isReady: cached.ready == "True")
        node.taints = cached.taints.map(\.taint).filter { $0.effect != "PreferNoSchedule" }
        node.isWorker = cached.conditions[NodeTrial.masters.rawValue] != nil
        node.startsNoPods = cached.conditions[NodeTrial.podStart.rawValue]?.status == "True"
        return node
    }

    /// A DaemonSet's pods tolerate a cordon by themselves, and add-ons often tolerate the masters' taint, so neither counts.
    private static func isDedicated(_ node: PodOutcomes.Node, _ caches: Caches, _ view: KVView) -> Bool {
        guard !node.taints.contains(where: { $0.key == "node-role.kubernetes.io/control-plane" }) else { return false }
        let residents: [PodView] = caches.pods.values("node:\(node.name)").filter {
            $0.isActive && $0.owner?.kind != "DaemonSet"
        }
        return residents.prefix(specsMax).contains { pod in
            let named: [JSON] = (view.pod(pod)?["spec", "tolerations"]?.elements ?? []).filter { $0["key"] != .none }
            return node.taints.allSatisfy { taint in named.contains { Toleration($0).tolerates(taint) } }
        }
    }

    /// The scheduler says nothing about a pod of another scheduler, or while a pod waits for a volume or a device.
    private static func unbound(_ cached: PodView, _ view: KVView) -> PodOutcomes.Pod {
        var pod = PodOutcomes.Pod(cached.key)
        pod.tolerations = nil
        guard let tree = view.pod(cached),
            let spec = tree["spec"], spec["schedulingGates"]?.elements.isEmpty != false
        else { return pod }
        pod.tolerations = (spec["tolerations"]?.elements ?? []).map(Toleration.init)
        let hasClaim: Bool = (spec["volumes"]?.elements ?? []).contains {
            $0["persistentVolumeClaim"] != nil || $0["ephemeral"] != nil
        }
        let mayWait: Bool = hasClaim || spec["resourceClaims"] != nil
        pod.isUnattended =
            !mayWait && spec["schedulerName"] == "default-scheduler" && spec["nodeName"] == nil
            && tree["status", "conditions"]?.elements.isEmpty != false && tree["status", "nominatedNodeName"] == nil
        return pod
    }
}
