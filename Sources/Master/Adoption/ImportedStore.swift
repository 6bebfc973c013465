// Converts the keys of kube-apiserver's etcd into those of a master's store. Every key is converted, left out for a
// stated reason, or refused. Each object keeps its revision, and a value that was encrypted stays so. No I/O.
import API
import KVCore
import Objects
import Operations

package struct ImportedStore: Sendable {
    /// The state of API servers themselves: their endpoints, their identities and their bitmaps of allocations.
    private static let leftOut: [String] = [
        "compact_rev_key", "/registry/masterleases/", "/registry/peerserverleases/", "/registry/ranges/",
        "/registry/leases/kube-system/apiserver-", "/registry/configmaps/kube-system/tern-adopt-"
    ]
    private static let prefixes: [(String, ResourceSchema)] = KubernetesLayout.resources.map {
        (KubernetesLayout.prefix($0.resource), $0)
    }

    package private(set) var records: OrderedTree = OrderedTree()
    package private(set) var objectCount: Int = 0
    package private(set) var verdict: Verdict = Verdict()
    private let keys: KubernetesKeys

    package init(etcd: OrderedTree, keys: KubernetesKeys) {
        self.keys = keys
        etcd.forEach(.all) { record in
            let key: String = String(decoding: record.key.bytes, as: UTF8.self)
            if Self.leftOut.contains(where: { record.key.bytes.starts(with: $0.utf8) }) { return true }
            if OldVersions.removedPrefixes.contains(where: { record.key.bytes.starts(with: $0.utf8) }) {
                verdict.notes.append("etcd's key \(key) is left out: Kubernetes has removed its kind")
                return true
            }
            do { try convert(record, key) } catch { verdict.refusals.append("etcd's key \(key): \(error)") }
            return true
        }
        if records.get(StoreKey.object(.namespaces, namespace: nil, name: "kube-system")) == nil {
            verdict.refusals.append("etcd has no namespace kube-system, so this is not the data of a cluster")
        }
    }

    private mutating func convert(_ record: KeyValue, _ key: String) throws {
        let value: [UInt8] = try keys.open(record)
        if let (prefix, resource) = Self.prefixes.first(where: { record.key.bytes.starts(with: $0.0.utf8) }) {
            let object: JSON = try KubernetesLayout.object(value, resource)
            let encoded: [UInt8] = StoredObject.encode(object)
            let target: Key = Key(StoreKey.prefix(resource.resource) + key.dropFirst(prefix.count))
            try put(resource.kind == Definition.kind ? StoredObject.compressed(encoded) : encoded, at: target, record)
            if resource.resource == .services { try allocate(object, record) }
        } else if let custom = KubernetesLayout.customResource(key) {
            let object: JSON = try JSON.parse(value)
            let kind: GroupVersionKind = GroupVersionKind(apiVersion: object.apiVersion, kind: object.kind)
            guard kind.group == custom.group, !object.name.isEmpty else { throw AdoptionError("it is no object") }
            try put(StoredObject.encode(object, version: kind.version), at: record.key, record)
        } else {
            throw AdoptionError("it belongs to a kind that Tern does not serve, or to another program")
        }
        objectCount += 1
    }

    private mutating func put(_ value: [UInt8], at key: Key, _ original: KeyValue) throws {
        var record: KeyValue = original
        record.key = key
        record.value = try keys.ring?.sealed(value, at: key) ?? value
        guard record.isEncrypted || !original.isEncrypted else {
            throw AdoptionError("it is encrypted, and the encryption configuration would store it in plain text")
        }
        records.put(record)
    }

    /// Writes the records with which masters keep other Services from a Service's addresses and ports.
    private mutating func allocate(_ service: JSON, _ original: KeyValue) throws {
        var names: [String] = ServiceAddress.all(of: service).map { "serviceip/\($0)" }
        for port in service["spec", "ports"]?.elements ?? [] {
            guard let number = port["nodePort"]?.int, number > 0 else { continue }
            names.append("nodeport/\(number)/\(port["protocol"]?.string ?? "TCP")")
        }
        if let port = service["spec", "healthCheckNodePort"]?.int, port > 0 { names.append("nodeport/\(port)/TCP") }
        for name in names {
            var record: KeyValue = original
            record.key = Key(ExportedStore.allocations + name)
            record.value = Array("\(service.namespace)/\(service.name)".utf8)
            records.put(record)
        }
    }

    /// Adds the two objects that must exist before a master starts: the names for its certificate, and the class `local`,
    /// which a master would otherwise make the default of a cluster without one. `now` is in seconds since 1970.
    package mutating func addSettings(extraNames: [String], endpoint: String?, revision: Revision, now: Double) throws {
        var names: ControlPlaneNames = ControlPlaneNames()
        try names.use(extraNames: extraNames)
        try names.use(endpoint: endpoint ?? "")
        let local: JSON = [
            "kind": "StorageClass", "apiVersion": "storage.k8s.io/v1", "metadata": ["name": "local"],
            "provisioner": .string(LocalStorage.provisioner), "reclaimPolicy": "Delete",
            "volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": true
        ]
        let additions: [(GroupVersionResource, JSON)] = [(.configMaps, names.configMap), (.storageClasses, local)]
        for (resource, wanted) in additions {
            let key: Key = StoreKey.object(resource, namespace: wanted.namespace, name: wanted.name)
            guard records.get(key) == nil else { continue }
            var object: JSON = wanted
            object["metadata", "uid"] = .string(Identity.uid())
            object["metadata", "creationTimestamp"] = .string(Timestamp.text(now))
            let record: KeyValue = KeyValue(
                key: key, value: [], createRevision: revision, modRevision: revision, version: 1)
            try put(StoredObject.encode(object), at: key, record)
        }
    }
}
