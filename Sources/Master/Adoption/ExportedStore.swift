// Converts the keys of a master's store into those that kube-apiserver reads. The values are JSON, which it reads for
// every kind. Tern's own objects are left out. What kube-apiserver would lose is refused. No I/O.
import API
import KVCore
import Objects
import Operations

package struct ExportedStore: Sendable {
    static let allocations: String = "/registry/allocations/"
    private static let administratorsAnnotation: String = "tern.local/cluster-admins"
    /// The roles and bindings of Tern's own parts and users.
    private static let ownRoles: Set<String> = [
        "tern:cluster-admins", "tern:worker-proxier", "tern:policy-reader", "tern:kubelet-client",
        "tern:aggregated-garbage", "tern:aggregated-namespaces", "tern:aggregated-metrics"
    ]
    private static let leaderLeases: Set<String> = [
        "kube-controller-manager", "kube-scheduler", "cloud-controller-manager"
    ]

    package private(set) var records: [KeyValue] = []
    package private(set) var verdict: Verdict = Verdict()

    /// `keys` are those of kube-apiserver's encryption configuration.
    package init(_ objects: StoredObjects, known: KnownKinds, keys: KubernetesKeys) {
        objects.forEach { record in
            do { try convert(record, try objects.entry(record), known, keys) } catch {
                verdict.refusals.append("\(String(decoding: record.key.bytes, as: UTF8.self)): \(error)")
            }
        }
        if !records.contains(where: { $0.key == Key("/registry/namespaces/kube-system") }) {
            verdict.refusals.append("the store has no namespace kube-system, so this is not the data of a cluster")
        }
    }

    private mutating func convert(
        _ original: KeyValue, _ entry: StoredObjects.Entry, _ known: KnownKinds, _ keys: KubernetesKeys
    ) throws {
        guard !Self.isTernsOwn(entry) else { return }
        var object: JSON = entry.object
        var record: KeyValue = original
        if entry.isBuiltIn {
            try Self.requireKept(entry, known)
            let name: ArraySlice<UInt8> = original.key.bytes.dropFirst(StoreKey.prefix(entry.resource).utf8.count)
            record.key = Key(Array(KubernetesLayout.prefix(entry.resource).utf8) + name)
        }
        object["metadata", "resourceVersion"] = nil
        if entry.resource == .namespaces, object.annotations[Self.administratorsAnnotation] != nil {
            object["metadata", "annotations", Self.administratorsAnnotation] = nil
        }
        if entry.resource == .leases, object.namespace == "kube-system", Self.leaderLeases.contains(object.name),
            object["spec", "leaseDurationSeconds"]?.int == LeaderLease.durationSeconds
        {
            // Kubernetes' components would wait so long for the master to renew it.
            object["spec", "leaseDurationSeconds"] = 1
        }
        record.value = try keys.sealed(object.serialized(), at: record.key, ternKey: original.key)
        guard record.isEncrypted || !original.isEncrypted else {
            throw AdoptionError("it is encrypted, and kube-apiserver's configuration would store it in plain text")
        }
        records.append(record)
    }

    private static func requireKept(_ entry: StoredObjects.Entry, _ known: KnownKinds) throws(AdoptionError) {
        guard let unknown = known.unknownFields(entry.object) else {
            throw AdoptionError("kube-apiserver does not serve this kind: delete the object")
        }
        // Controllers write a status again.
        let lost: [String] = unknown.filter { !$0.hasPrefix("status.") }
        guard lost.isEmpty else {
            throw AdoptionError("kube-apiserver has no field \(lost.joined(separator: ", ")), or its gate is closed")
        }
        if entry.resource == .nodes,
            entry.object["status", "nodeInfo", "kubeletVersion"]?.string?.contains("+tern.") == true
        {
            throw AdoptionError("this is a Tern worker, which needs Tern's masters: drain and delete the node")
        }
    }

    private static func isTernsOwn(_ entry: StoredObjects.Entry) -> Bool {
        let object: JSON = entry.object
        switch entry.resource {
        case .clusterRoles, .clusterRoleBindings: return ownRoles.contains(object.name)
        case .storageClasses: return object.name == "local" && object["provisioner"]?.string == LocalStorage.provisioner
        case GroupVersionResource("certificates.k8s.io", "v1beta1", "clustertrustbundles"):
            return object["spec", "signerName"] == "kubernetes.io/kube-apiserver-serving"
        case .pods: return ComponentPod.isComponent(object)
        case .secrets: return object.namespace == SettingsKey.namespace && object.name == SettingsKey.name
        case .configMaps where object.namespace == "kube-system":
            return (Roster.Direction.allCases.map(\.objectName) + [ControlPlaneNames.object]).contains(object.name)
                || (object.name.hasPrefix("network-policy.")
                    && object.labels[PodFirewall.label.key] == PodFirewall.label.value)
        default: return false
        }
    }
}
