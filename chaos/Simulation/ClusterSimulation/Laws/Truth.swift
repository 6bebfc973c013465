// The objects as the store has committed them, which no part of the cluster sees without delay. Laws read only these
// and the runtimes, never a cache of the code that they judge.
import API
import KVCore
import Objects

/// One committed change of an object.
struct Write {
    var resource: GroupVersionResource
    var revision: Revision
    var writer: Writer
    /// nil: the write creates the object.
    var old: JSON?
    /// nil: the write removes the object.
    var new: JSON?

    var object: JSON { new ?? old ?? .null }
    /// Whether the write removes the object at once, or marks it for deletion.
    var beginsDeletion: Bool { old?.isBeingDeleted == false && new?.isBeingDeleted != false }
}

final class Truth: @unchecked Sendable {
    /// The kinds that laws can look at.
    private static let resources: [GroupVersionResource] = [
        .pods, .nodes, .deployments, .replicaSets, .statefulSets, .daemonSets, .jobs, .cronJobs, .controllerRevisions,
        .services, .endpoints, .endpointSlices, .configMaps, .persistentVolumeClaims, .persistentVolumes,
        AttachedVolume.attachments, .podDisruptionBudgets, .namespaces, .webhooks
    ]

    /// Objects of the apps' namespace and of the cluster, by kind and name.
    private var objects: [GroupVersionResource: [String: JSON]] = [:]
    private var byUID: [String: JSON] = [:]
    private let prefixes: [(bytes: [UInt8], resource: ResourceSchema)]

    init(_ schema: SchemaTable) {
        prefixes = Self.resources.compactMap(schema.resource).map {
            (Array(StoreKey.prefix($0.resource, namespace: $0.isNamespaced ? App.namespace : nil).utf8), $0)
        }
    }

    /// nil: no law looks at this object.
    func take(_ event: KVEvent, by writer: Writer) -> Write? {
        take(event.current, exists: event.kind == .put, by: writer)
    }

    /// Takes the objects of a restored store in place of all others.
    func replace(with view: KVView) {
        (objects, byUID) = ([:], [:])
        view.forEach(.all) { (record: KeyValue) -> Bool in
            _ = take(record, exists: true, by: Writer.current)
            return true
        }
    }

    private func take(_ record: KeyValue, exists: Bool, by writer: Writer) -> Write? {
        guard let (prefix, schema) = prefixes.first(where: { record.key.bytes.starts(with: $0.bytes) }) else {
            return nil
        }
        let name = String(decoding: record.key.bytes.dropFirst(prefix.count), as: UTF8.self)
        let new = exists ? StoredObject(record.value, revision: record.modRevision)?.tree(schema) : nil
        let old = get(schema.resource, name)
        objects[schema.resource, default: [:]][name] = new
        if let uid = (new ?? old)?.uid { byUID[uid] = new }
        return Write(resource: schema.resource, revision: record.modRevision, writer: writer, old: old, new: new)
    }

    func get(_ resource: GroupVersionResource, _ name: String) -> JSON? { objects[resource]?[name] }
    func object(uid: String) -> JSON? { byUID[uid] }

    /// Ordered by name.
    func all(_ resource: GroupVersionResource) -> [JSON] {
        (objects[resource] ?? [:]).sorted { $0.key < $1.key }.map(\.value)
    }

    var everything: [JSON] { Self.resources.flatMap(all) }

    func owned(_ resource: GroupVersionResource, by owner: JSON) -> [JSON] {
        let uid = owner.uid
        return all(resource).filter { $0.ownerUID == uid }
    }

    func pods(of app: App) -> [JSON] { all(.pods).filter { $0.app == app.name } }

    func volume(ofClaim name: String) -> JSON? {
        get(.persistentVolumeClaims, name)?["spec", "volumeName"]?.string.flatMap { get(.persistentVolumes, $0) }
    }

    /// Why the node cannot run the pod beside its other pods; nil: it can.
    func obstacle(for pod: JSON, on worker: Worker) -> String? {
        let others = all(.pods).filter { $0.nodeName == worker.name && $0.uid != pod.uid && !$0.isFinished }
        if worker.isTainted { return "the node has a taint that the pod does not tolerate" }
        if pod["spec", "nodeSelector"]?.stringMap.contains(where: { worker.labels[$0] != $1 }) == true {
            return "the node lacks a label that the pod selects"
        }
        if (others + [pod]).reduce(0, { $0 + $1.milliCPU }) > Worker.milliCPU { return "the node lacks CPU" }
        let avoids = { (one: JSON, other: JSON) in
            one["spec", "affinity", "podAntiAffinity"] != nil && other.app == App.spread.name
        }
        return others.first { avoids(pod, $0) || avoids($0, pod) }.map { "it must not share the node with \($0.name)" }
    }
}

extension GroupVersionResource {
    static let webhooks = GroupVersionResource("admissionregistration.k8s.io", "v1", "validatingwebhookconfigurations")
}

/// Fields that laws read.
extension JSON {
    var app: String? { self["metadata", "labels", "app"]?.string }
    var nodeName: String { self["spec", "nodeName"]?.string ?? "" }
    var ownerUID: String? { controllerReference?["uid"]?.string }
    var ownerKind: String? { controllerReference?["kind"]?.string }
    var phase: String { self["status", "phase"]?.string ?? "" }
    var isFinished: Bool { phase == "Succeeded" || phase == "Failed" }
    var isActive: Bool { !isFinished && !isBeingDeleted }
    var isReady: Bool { has("Ready") }
    var isFinishedJob: Bool { has("Complete") || has("Failed") }
    var imageName: String { self["spec", "containers"]?[0]?["image"]?.string ?? "" }
    var image: ImageKind { ImageKind(reference: imageName) }
    var milliCPU: Int64 { PodResources.effectiveAmounts(self["spec"] ?? .null, "requests").milliCPU }

    func number(_ section: String, _ field: String) -> Int { Int(self[section, field]?.int ?? 0) }

    func condition(_ type: String) -> JSON? {
        self["status", "conditions"]?.elements.first { $0["type"]?.string == type }
    }

    func has(_ type: String) -> Bool { condition(type)?["status"] == "True" }

    /// The uids of the pods to which an EndpointSlice sends traffic.
    var readyEndpoints: [String] {
        (self["endpoints"]?.elements ?? []).filter { $0["conditions", "ready"] == true }
            .compactMap { $0["targetRef", "uid"]?.string }
    }
}
