// The scheduler's view of a pod: only the fields that it reads. It is an immutable class, because the cache, the queue
// and a node's list share it, and one decision visits thousands. Rarely used constraints are stored separately, so that
// a plain pod stays small.

import API

/// A `hostPort` of a pod.
package struct HostPort: Sendable, Hashable {
    /// The `hostIP`; "0.0.0.0" for all addresses.
    package var address: String
    package var transport: String
    package var port: Int64

    /// Whether the two ports conflict, so that their pods cannot run on the same node.
    package func collides(with other: HostPort) -> Bool {
        guard port == other.port && transport == other.transport else { return false }
        return address == other.address || address == "0.0.0.0" || other.address == "0.0.0.0"
    }
}

/// A pod as scheduling sees it.
package final class SchedulingPod: Sendable {
    /// `namespace/name`.
    package let key: String
    package let namespace: String
    package let name: String
    package let uid: String
    package let labels: [String: String]
    /// The pod's `spec.nodeName`; empty until the pod is bound.
    package let nodeName: String
    package let nominatedNodeName: String
    let schedulerName: String
    /// The profile that the pod's `schedulerName` names; nil if another scheduler places it.
    let scheduler: SchedulerProfile?
    package let priority: Int64
    package let mayPreempt: Bool
    package let requests: Resources
    package let ports: [HostPort]
    package let tolerations: [Toleration]
    /// The pod's selectors, affinities and spread constraints; nil if it has none.
    package let constraints: Constraints?
    /// The UID of the pod's controlling owner; "" if it has none.
    package let controllerUID: String
    /// The names of the pods that this one replaces.
    let originals: [String]
    /// Whether the selector of the pod's controller narrows the default spreading.
    let isSpreadByController: Bool
    /// The features that the pod's node must declare.
    let neededFeatures: Set<DeclaredFeature>
    package let images: [String]
    /// The creation time in RFC 3339, which sorts chronologically as text.
    package let createdAt: String
    package let isFinished: Bool
    package let isBeingDeleted: Bool
    /// Whether the pod has `schedulingGates`.
    package let isGated: Bool
    /// Whether the pod is terminating because the scheduler preempted it.
    package let isPreempted: Bool
    /// Whether the pod needs only CPU, memory and ephemeral storage: no host ports, extended resources, volume claims,
    /// device claims or features. The filters have a fast path for such pods.
    let hasOnlyBasicRequests: Bool
    /// The key by which the snapshot groups pods with the same namespace, labels and affinity.
    let profile: PodProfile
    /// The pod's PersistentVolumeClaims.
    package let claims: [PodClaim]
    /// The pod's ResourceClaims.
    package let deviceClaims: [PodDeviceClaim]
    /// The message of the pod's `PodScheduled=False` condition; "" if the pod has no such condition.
    package let unscheduledMessage: String
    /// The pod's `metadata.generation`, which the scheduler reports as its condition's `observedGeneration`.
    let generation: Int64

    package init(_ json: JSON, _ configuration: SchedulerConfiguration = SchedulerConfiguration()) {
        let spec = json["spec"] ?? .null
        namespace = json.namespace
        name = json.name
        key = "\(json.namespace)/\(json.name)"
        uid = json.uid
        labels = json.labels
        nodeName = spec["nodeName"]?.string ?? ""
        nominatedNodeName = json["status", "nominatedNodeName"]?.string ?? ""
        schedulerName = spec["schedulerName"]?.string ?? SchedulerConfiguration.defaultName
        scheduler = configuration.profiles[schedulerName]
        priority = spec["priority"]?.int ?? 0
        mayPreempt = spec["preemptionPolicy"]?.string != "Never"
        requests = Resources(PodResources.occupiedAmounts(json), pods: 1)
        ports = Self.ports(of: spec)
        tolerations = (spec["tolerations"]?.elements ?? []).map(Toleration.init)
        let constrained: JSON = (nodeName.isEmpty ? scheduler : nil).map { $0.specWithDefaults(of: json) } ?? spec
        constraints = Constraints(constrained, namespace: json.namespace, labels: json.labels)
        controllerUID = json.controllerReference?["uid"]?.string ?? ""
        originals = Replacement.originals(of: json)
        isSpreadByController = SchedulerProfile.spreadingOwners.contains(json.controllerReference?.kind ?? "")
        neededFeatures = DeclaredFeature.needed(toRun: spec)
        images = ["initContainers", "containers"].flatMap { spec[$0]?.elements ?? [] }
            .compactMap { $0["image"]?.string }.map(Self.withDefaultTag)
        createdAt = json["metadata", "creationTimestamp"]?.string ?? ""
        let phase = json["status", "phase"]?.string
        isFinished = phase == "Succeeded" || phase == "Failed"
        isBeingDeleted = json.isBeingDeleted
        isGated = !(spec["schedulingGates"]?.elements.isEmpty ?? true)
        claims = PodClaim.all(of: json)
        deviceClaims = PodDeviceClaim.all(of: json)
        hasOnlyBasicRequests =
            ports.isEmpty && requests.extended.isEmpty && claims.isEmpty && deviceClaims.isEmpty
            && neededFeatures.isEmpty
        profile = PodProfile(
            json.namespace, labels, isBeingDeleted: isBeingDeleted,
            affinity: constraints?.hasPodAffinity == true ? spec["affinity"] : nil)
        let conditions = json["status", "conditions"]?.elements ?? []
        isPreempted = isBeingDeleted && conditions.contains { $0["reason"]?.string == "PreemptionByScheduler" }
        let condition = conditions.first { $0["type"]?.string == "PodScheduled" }
        generation = json["metadata", "generation"]?.int ?? 0
        unscheduledMessage = condition?["status"]?.string == "False" ? condition?["message"]?.string ?? "" : ""
    }

    /// Compares two versions of one pod, and returns true if no field that scheduling reads was updated. Ports and
    /// placement constraints are not compared, because they are immutable once a pod can be scheduled.
    func hasSameSchedulingInputs(_ other: SchedulingPod) -> Bool {
        uid == other.uid && labels == other.labels && tolerations == other.tolerations && requests == other.requests
            && priority == other.priority && isGated == other.isGated && deviceClaims == other.deviceClaims
    }

    /// Appends `:latest` to an image name without a tag, because a node's status lists images with their tags.
    private static func withDefaultTag(_ image: String) -> String {
        let lastSeparator = image.utf8.last { $0 == UInt8(ascii: ":") || $0 == UInt8(ascii: "/") }
        return lastSeparator == UInt8(ascii: ":") ? image : "\(image):latest"
    }

    /// Whether the pod uses resources on a node: it is bound and has not finished.
    package var usesNodeResources: Bool { !nodeName.isEmpty && !isFinished }

    /// Whether the pod waits to be scheduled by this scheduler.
    package var isPending: Bool {
        nodeName.isEmpty && !isFinished && !isBeingDeleted && !isGated && scheduler != nil
    }

    package func tolerates(_ taint: Taint) -> Bool { tolerations.contains { $0.tolerates(taint) } }

    /// The host ports of the containers and sidecars. Other init containers do not count.
    static func ports(of spec: JSON) -> [HostPort] {
        let sidecars = (spec["initContainers"]?.elements ?? []).filter { $0["restartPolicy"]?.string == "Always" }
        return ((spec["containers"]?.elements ?? []) + sidecars).flatMap { $0["ports"]?.elements ?? [] }.compactMap {
            port in
            guard let number = port["hostPort"]?.int, number > 0 else { return nil }
            let address = port["hostIP"]?.string ?? ""
            return HostPort(
                address: address.isEmpty ? "0.0.0.0" : address, transport: port["protocol"]?.string ?? "TCP",
                port: number)
        }
    }
}

extension SchedulingPod {
    /// Whether it replaces a pod that still exists, so that Kubernetes would not have it. `find` takes a pod's key.
    func isAddition(among find: (String) -> SchedulingPod?) -> Bool {
        originals.compactMap { find("\(namespace)/\($0)") }.contains {
            !$0.isBeingDeleted && $0.controllerUID == controllerUID
        }
    }
}

extension SchedulingNode {
    /// Whether a taint keeps the pod away. A pod that has only admitted claims could run nowhere else, and is not to
    /// blame for the full disk.
    package func repels(_ pod: SchedulingPod) -> Bool {
        taints.contains { taint in
            guard taint.effect != "PreferNoSchedule", !pod.tolerates(taint) else { return false }
            return taint.key != "node.kubernetes.io/disk-pressure" || taint.effect != "NoSchedule" || pod.claims.isEmpty
                || !pod.claims.allSatisfy { admittedClaims.contains($0.key) }
        }
    }
}
