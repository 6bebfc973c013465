// The objects of a cluster at one time, as far as they decide what the loss of a machine does. The caller lists
// `resources` and adds each object. The scheduler's core holds them just as it does on a master. No I/O.
import API
import Scheduler

package struct ClusterPicture: Sendable {
    package struct TooLarge: Error, CustomStringConvertible {
        package let description: String
    }

    /// What the picture needs of a ReplicaSet or StatefulSet.
    struct Owner: Sendable {
        /// The workload that its pods belong to, such as `Deployment shop/web`.
        let workload: String
        /// Whether its template names a node.
        let isPinned: Bool
    }

    /// Beyond these limits there is no answer. The work grows with the product of nodes and pods.
    package static let nodesMax: Int = 1000
    package static let objectsMax: Int = 100_000
    package static let resources: [GroupVersionResource] = [
        .nodes, .namespaces, .services, .podDisruptionBudgets, .replicaSets, .statefulSets, .storageClasses,
        .persistentVolumes, .persistentVolumeClaims, .csiNodes, .csiDrivers, .csiStorageCapacities, .deviceClasses,
        .resourceSlices, .resourceClaims, .pods
    ]

    private(set) var core: SchedulerCore = SchedulerCore()
    private(set) var nodes: [String: JSON] = [:]
    /// The pods that the scheduler or a person has put on a node and that are meant to go on, by `namespace/name`.
    private(set) var pods: [String: JSON] = [:]
    /// By UID.
    private(set) var owners: [String: Owner] = [:]
    /// The PersistentVolumes, by the `namespace/name` of their claims.
    private(set) var volumes: [String: JSON] = [:]
    private(set) var deviceClaims: [String: JSON] = [:]
    private(set) var driversWithoutAttachment: Set<String> = []
    private var count: Int = 0

    package init() {}

    package mutating func add(_ object: JSON, of resource: GroupVersionResource) throws(TooLarge) {
        count += 1
        guard count <= Self.objectsMax, resource != .nodes || nodes.count < Self.nodesMax else {
            throw TooLarge(description: "the limits are \(Self.nodesMax) nodes and \(Self.objectsMax) objects")
        }
        var object: JSON = object
        object["metadata", "managedFields"] = .none
        switch resource {
        case .nodes:
            nodes[object.name] = object
            core.apply(node: SchedulingNode(object), now: 0)
        case .pods: add(pod: object)
        case .namespaces: core.apply(namespace: object.name, labels: object.labels, now: 0)
        case .services: core.apply(service: object.qualifiedName, selector: object["spec", "selector"]?.stringMap)
        case .podDisruptionBudgets: core.apply(budget: object.qualifiedName, SchedulingBudget(object))
        case .replicaSets, .statefulSets:
            let kind: String = resource == .replicaSets ? "ReplicaSet" : "StatefulSet"
            owners[object.uid] = Owner(
                workload: object.controllerName ?? "\(kind) \(object.qualifiedName)",
                isPinned: object["spec", "template", "spec", "nodeName"]?.string?.isEmpty == false)
        case .deviceClasses: core.apply(deviceClass: object.name, SchedulingDeviceClass(object), now: 0)
        case .resourceSlices: core.apply(slice: object.name, DeviceSlice(object), now: 0)
        case .resourceClaims:
            deviceClaims[object.qualifiedName] = object
            core.apply(deviceClaim: DeviceClaim(object), now: 0)
        default: add(storage: object, of: resource)
        }
    }

    private mutating func add(pod: JSON) {
        let view: SchedulingPod = SchedulingPod(pod)
        guard view.usesNodeResources else { return }
        core.apply(pod: view, now: 0)
        // Static pods and those of DaemonSets serve only their own node.
        let isLocal: Bool = pod.annotations[ComponentPod.mirror] != nil || pod.controllerReference?.kind == "DaemonSet"
        guard !isLocal, !view.isBeingDeleted else { return }
        var pod: JSON = pod
        pod["status", "containerStatuses"] = .none
        pods[view.key] = pod
    }

    private mutating func add(storage object: JSON, of resource: GroupVersionResource) {
        switch resource {
        case .storageClasses: core.apply(storageClass: object.name, SchedulingStorageClass(object), now: 0)
        case .persistentVolumeClaims: core.apply(claim: object.qualifiedName, SchedulingClaim(object), now: 0)
        case .persistentVolumes:
            core.apply(volume: object.name, SchedulingVolume(object), now: 0)
            guard let claim = object["spec", "claimRef"], object["status", "phase"] == "Bound" else { return }
            volumes["\(claim["namespace"]?.string ?? "")/\(claim["name"]?.string ?? "")"] = object
        case .csiNodes: core.apply(limits: object.name, AttachLimits(object), now: 0)
        case .csiStorageCapacities:
            core.apply(capacity: object.qualifiedName, SchedulingStorageCapacity(object), now: 0)
        case .csiDrivers:
            core.apply(driver: object.name, reportsCapacity: object["spec", "storageCapacity"]?.bool ?? false, now: 0)
            if object["spec", "attachRequired"] == false { driversWithoutAttachment.insert(object.name) }
        default: preconditionFailure("\(resource) is not among the resources of a picture")
        }
    }

    /// The workload of a pod, or the pod itself if it has no controller.
    func workload(of pod: JSON) -> String {
        owner(of: pod)?.workload ?? pod.controllerName ?? "Pod \(pod.qualifiedName)"
    }

    func owner(of pod: JSON) -> Owner? { pod.controllerReference?["uid"]?.string.flatMap { owners[$0] } }
}

extension JSON {
    var qualifiedName: String { "\(namespace)/\(name)" }
    var boundNode: String { self["spec", "nodeName"]?.string ?? "" }

    fileprivate var controllerName: String? {
        controllerReference.map { "\($0.kind) \(namespace)/\($0["name"]?.string ?? "")" }
    }

    /// The `namespace/name` of the claims that outlive this pod.
    var lastingClaims: [String] {
        (self["spec", "volumes"]?.elements ?? []).compactMap { volume in
            volume["persistentVolumeClaim", "claimName"]?.string.map { "\(namespace)/\($0)" }
        }
    }
}
