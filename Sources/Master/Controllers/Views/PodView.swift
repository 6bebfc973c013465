// The controllers' cached view of a pod: only the fields that they read. It is an immutable class, so that all
// controllers share one copy. They never keep whole pod objects in memory.

import Fencing
import API

/// Why the controllers take a pod from its node. The raw value is the reason of the condition `DisruptionTarget`.
package enum PodRemoval: String, Sendable {
    case taint = "DeletionByTaintManager"
    case fence = "Fenced"
}

/// The owner reference with `controller: true`.
package struct Owner: Sendable, Hashable {
    package var apiVersion: String
    package var kind: String
    package var name: String
    package var uid: String

    package init(apiVersion: String, kind: String, name: String, uid: String) {
        self.apiVersion = apiVersion
        self.kind = kind
        self.name = name
        self.uid = uid
    }

    package init?(_ reference: JSON?) {
        guard let reference else { return nil }
        apiVersion = reference["apiVersion"]?.string ?? ""
        kind = reference["kind"]?.string ?? ""
        name = reference["name"]?.string ?? ""
        uid = reference["uid"]?.string ?? ""
    }
}

/// A named port of a container.
package struct ContainerPort: Sendable, Hashable {
    package var name: String
    package var number: Int64
    /// The protocol: `TCP`, `UDP` or `SCTP`.
    package var transport: String
}

/// A pod as the controllers see it.
package final class PodView: Sendable {
    package let namespace: String
    package let name: String
    package let uid: String
    package let resourceVersion: String
    package let labels: [String: String]
    package let owner: Owner?
    package let phase: String
    package let reason: String
    package let isReady: Bool
    /// The status of the Ready condition; "" if the pod has no such condition.
    package let readyStatus: String
    /// The last transition of the Ready condition. Like all times here, it is in milliseconds since 1970.
    let readySince: Int64
    package let nodeName: String
    /// The node that the pod's node affinity selects by name, as for a DaemonSet's pod; "" if there is none.
    package let affinityNode: String
    package let isBeingDeleted: Bool
    /// Whether the kubelet has finished with the pod or it was deleted by force, so that only its object remains.
    package let isShutDown: Bool
    package let finalizers: [String]
    package let createdAt: Int64
    /// The time at which the pod was scheduled, or its creation time if it has no PodScheduled condition.
    let scheduledAt: Int64
    /// The highest restart count of any container.
    package let restarts: Int64
    /// When the pod became unready, if a container has vanished, as in a reboot, and it has not been ready since.
    package let lostAt: Int64?
    /// The pod's IP addresses, at most one for each family.
    package let addresses: [String]
    /// The pod's `spec.hostNetwork`.
    let isOnHostNetwork: Bool
    /// Whether this is the mirror pod of a static pod.
    package let isMirror: Bool
    package let hostname: String
    package let subdomain: String
    /// The annotation `controller.kubernetes.io/pod-deletion-cost`; 0 if it is missing or invalid.
    package let deletionCost: Int64
    /// The named ports of the containers and sidecars.
    package let ports: [ContainerPort]
    /// The tolerations that can match a NoExecute taint. `tolerationSeconds` has one entry for each.
    package let tolerations: [Toleration]
    package let tolerationSeconds: [Int64?]
    /// The fields that only the Job controller reads; nil unless a Job owns the pod.
    package let job: JobPodView?
    /// The pod's PersistentVolumeClaims. `deviceClaims` are its ResourceClaims.
    package let claims: PodClaims
    package let deviceClaims: PodDeviceClaims
    /// For a pod that represents a Tern component: when its process started. nil for ordinary pods.
    package let programStart: String?
    /// Whether that component's container is ready. Unlike `isReady`, this is not changed by the node controller.
    package let isProgramReady: Bool
    /// Whether the spec has changed since the pod's creation, as by a resize.
    let isEdited: Bool
    /// Whether the pod has opted in to fencing.
    let isFenceable: Bool
    /// Since when the pod is marked as a `DisruptionTarget` by the control plane, although it still runs; else nil.
    let markedForDisruptionAt: Int64?
    /// Whether the pod is being deleted and says that a taint of its node is the reason.
    let isEvictedByTaint: Bool
    let removal: PodRemoval?
    let replacement: Replacement?
    let replacementCause: ReplacementCause?
    /// When the replacement was asked for; 0 if that is unknown.
    let replacementAskedAt: Int64
    /// The names of the pods that this one was started for, the nearest first.
    let originals: [String]
    let volumes: PodVolumes
    /// False if the pod asks, with the cluster autoscaler's annotation, not to be moved.
    let isSafeToEvict: Bool
    /// Whether the scheduler has found no node for the pod.
    package let isUnschedulable: Bool

    package init(_ json: JSON) {
        let spec = json["spec"] ?? .null
        let status = json["status"] ?? .null
        namespace = json.namespace
        name = json.name
        uid = json.uid
        resourceVersion = json.resourceVersion
        labels = json.labels
        owner = Owner(json.controllerReference)
        phase = status["phase"]?.string ?? "Pending"
        reason = status["reason"]?.string ?? ""
        let ready = status["conditions"]?.elements.first { $0["type"]?.string == "Ready" }
        readyStatus = ready?["status"]?.string ?? ""
        isReady = readyStatus == "True"
        readySince = Timestamp.milliseconds(ready?["lastTransitionTime"]?.string ?? "") ?? 0
        nodeName = spec["nodeName"]?.string ?? ""
        affinityNode = Self.affinityNode(spec)
        isBeingDeleted = json.isBeingDeleted
        isShutDown = json.isBeingDeleted && json["metadata", "deletionGracePeriodSeconds"]?.int == 0
        finalizers = json.finalizers
        createdAt = json.createdAt
        let scheduledCondition = status["conditions"]?.elements.first { $0["type"]?.string == "PodScheduled" }
        scheduledAt = Timestamp.milliseconds(scheduledCondition?["lastTransitionTime"]?.string ?? "") ?? json.createdAt
        restarts = (status["containerStatuses"]?.elements ?? []).reduce(0) { max($0, $1["restartCount"]?.int ?? 0) }
        lostAt = !isReady && Self.hasLostContainer(status, unreadySince: readySince) ? readySince : nil
        addresses = Self.addresses(status)
        isOnHostNetwork = spec["hostNetwork"]?.bool ?? false
        isMirror = json["metadata", "annotations", "kubernetes.io/config.mirror"] != nil
        hostname = spec["hostname"]?.string ?? ""
        subdomain = spec["subdomain"]?.string ?? ""
        deletionCost = Int64(json.annotations["controller.kubernetes.io/pod-deletion-cost"] ?? "") ?? 0
        ports = Self.ports(spec)
        let noExecuteTolerations = (spec["tolerations"]?.elements ?? []).filter {
            ($0["effect"]?.string ?? "NoExecute") == "NoExecute"
        }
        tolerations = noExecuteTolerations.map(Toleration.init)
        tolerationSeconds = noExecuteTolerations.map { $0["tolerationSeconds"]?.int }
        job = owner?.kind == "Job" ? JobPodView(json) : nil
        claims = PodClaims(json)
        deviceClaims = PodDeviceClaims(json)
        let container = ComponentPod.isComponent(json) ? status["containerStatuses"]?.elements.first : nil
        programStart = container?["state", "running", "startedAt"]?.string
        isProgramReady = container?["ready"]?.bool ?? false
        isEvictedByTaint = isBeingDeleted && json.condition("DisruptionTarget")?["reason"] == "DeletionByTaintManager"
        let disruption: JSON? = json.condition("DisruptionTarget")
        removal = disruption?["status"] == "True" ? disruption?["reason"]?.string.flatMap(PodRemoval.init) : nil
        replacement = Replacement(of: json)
        let replaced: JSON? = replacement == nil ? nil : Replacement.condition(of: json)
        replacementCause = replaced.map { ReplacementCause(rawValue: $0["reason"]?.string ?? "") ?? .request }
        replacementAskedAt = replaced?["lastTransitionTime"]?.string.flatMap(Timestamp.milliseconds) ?? 0
        originals = Replacement.originals(of: json)
        volumes = PodVolumes(spec)
        isSafeToEvict = json["metadata", "annotations", "cluster-autoscaler.kubernetes.io/safe-to-evict"] != "false"
        isUnschedulable = scheduledCondition?["status"] == "False"
        isEdited = json.generation > 1
        isFenceable = FenceTerms.applies(to: json)
        let isActive: Bool = !isBeingDeleted && phase != "Succeeded" && phase != "Failed"
        markedForDisruptionAt = isActive ? Self.disruptionTime(json) : nil
    }

    package var key: String { "\(namespace)/\(name)" }

    /// Whether the pod represents a component of a master.
    var isMasterComponent: Bool { programStart != nil && labels[ComponentPod.label] == ComponentPod.masterTier }

    package var isFinished: Bool { phase == "Succeeded" || phase == "Failed" }

    /// Neither finished nor terminating.
    package var isActive: Bool { !isFinished && !isBeingDeleted }

    /// Ready for at least `minReadySeconds`.
    package func isAvailable(_ minReadySeconds: Int64, now: Int64) -> Bool {
        isReady && (minReadySeconds == 0 || readySince &+ minReadySeconds &* 1000 <= now)
    }

    private static func disruptionTime(_ pod: JSON) -> Int64? {
        guard let mark = pod.condition("DisruptionTarget"), mark["status"] == "True",
            mark["reason"] != "TerminationByKubelet"
        else { return nil }
        return Timestamp.milliseconds(mark["lastTransitionTime"]?.string ?? "") ?? 0
    }

    /// A runtime gives the reason `Unknown` to a container whose end it has not seen.
    private static func hasLostContainer(_ status: JSON, unreadySince: Int64) -> Bool {
        (status["containerStatuses"]?.elements ?? []).contains { container in
            let end: JSON? = container["state", "terminated"] ?? container["lastState", "terminated"]
            let start: Int64? = container["state", "running", "startedAt"]?.string.flatMap(Timestamp.milliseconds)
            return end?["reason"] == "Unknown" && (start ?? .max) >= unreadySince
        }
    }

    private static func affinityNode(_ spec: JSON) -> String {
        let terms =
            spec["affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution", "nodeSelectorTerms"]?
            .elements ?? []
        let fields = terms.first?["matchFields"]?.elements ?? []
        let name = fields.first { $0["key"]?.string == "metadata.name" && $0["operator"]?.string == "In" }
        return name?["values"]?.elements.first?.string ?? ""
    }

    private static func addresses(_ status: JSON) -> [String] {
        let all = (status["podIPs"]?.elements ?? []).compactMap { $0["ip"]?.string }
        return all.isEmpty ? [status["podIP"]?.string].compactMap { $0 }.filter { !$0.isEmpty } : all
    }

    private static func ports(_ spec: JSON) -> [ContainerPort] {
        let sidecars = (spec["initContainers"]?.elements ?? []).filter { $0["restartPolicy"]?.string == "Always" }
        return ((spec["containers"]?.elements ?? []) + sidecars).flatMap { $0["ports"]?.elements ?? [] }.compactMap {
            port in
            guard let name = port["name"]?.string, !name.isEmpty, let number = port["containerPort"]?.int else {
                return nil
            }
            return ContainerPort(name: name, number: number, transport: port["protocol"]?.string ?? "TCP")
        }
    }
}
