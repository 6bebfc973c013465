// Lists the API objects that a pod's spec references. The kubelet that runs the pod may read them, and a mirror pod may
// reference none. No I/O.
import API

/// The names of the Secrets, ConfigMaps, PersistentVolumeClaims, ResourceClaims and the ServiceAccount of one pod.
package struct PodReferences: Sendable, Hashable {
    package var secrets: Set<String> = []
    package var configMaps: Set<String> = []
    /// The PersistentVolumeClaims.
    package var claims: Set<String> = []
    /// The ResourceClaims.
    package var deviceClaims: Set<String> = []
    /// The ServiceAccount; empty if the pod names none.
    package var account = ""

    package init() {}

    /// `name` is the pod's name, from which the claim names of its ephemeral volumes are derived.
    package init(spec: JSON, name: String) {
        account = spec["serviceAccountName"]?.string ?? ""
        for reference in spec["imagePullSecrets"]?.elements ?? [] { insertName(reference["name"], \.secrets) }
        for claim in spec["resourceClaims"]?.elements ?? [] { insertName(claim["resourceClaimName"], \.deviceClaims) }
        for volume in spec["volumes"]?.elements ?? [] { add(volume: volume, pod: name) }
        for member in ["containers", "initContainers", "ephemeralContainers"] {
            for container in spec[member]?.elements ?? [] { add(container: container) }
        }
    }

    package init(_ pod: JSON) { self.init(spec: pod["spec"] ?? [:], name: pod.name) }

    private mutating func add(volume: JSON, pod: String) {
        insertName(volume["secret", "secretName"], \.secrets)
        insertName(volume["configMap", "name"], \.configMaps)
        insertName(volume["persistentVolumeClaim", "claimName"], \.claims)
        if volume["ephemeral"] != nil, let name = volume["name"]?.string { claims.insert("\(pod)-\(name)") }
        for driver in ["csi", "flexVolume", "rbd", "cephfs", "iscsi", "scaleIO", "storageos", "azureFile"] {
            for member in ["nodePublishSecretRef", "secretRef"] {
                insertName(volume[driver]?[member]?["name"], \.secrets)
            }
            if driver == "azureFile" { insertName(volume[driver]?["secretName"], \.secrets) }
        }
        for source in volume["projected", "sources"]?.elements ?? [] {
            insertName(source["secret", "name"], \.secrets)
            insertName(source["configMap", "name"], \.configMaps)
        }
    }

    private mutating func add(container: JSON) {
        for source in container["envFrom"]?.elements ?? [] {
            insertName(source["configMapRef", "name"], \.configMaps)
            insertName(source["secretRef", "name"], \.secrets)
        }
        for variable in container["env"]?.elements ?? [] {
            insertName(variable["valueFrom", "configMapKeyRef", "name"], \.configMaps)
            insertName(variable["valueFrom", "secretKeyRef", "name"], \.secrets)
        }
    }

    private mutating func insertName(_ name: JSON?, _ set: WritableKeyPath<PodReferences, Set<String>>) {
        if let name = name?.string, !name.isEmpty { self[keyPath: set].insert(name) }
    }
}

/// The references from a pod's spec to other API objects. A mirror pod must not have any.
package enum MirrorPodReferences {
    /// The volume types that do not count as a reference by themselves.
    private static let selfContainedVolumes: Set<String> = [
        "awsElasticBlockStore", "azureDisk", "cephfs", "cinder", "downwardAPI", "emptyDir", "fc", "flexVolume",
        "flocker", "gcePersistentDisk", "gitRepo", "hostPath", "image", "iscsi", "nfs", "photonPersistentDisk",
        "portworxVolume", "quobyte", "rbd", "scaleIO", "storageos", "vsphereVolume"
    ]
    /// For each volume type, the objects that it refers to, in the words of Kubernetes' message. `projections` has the
    /// same for the sources of a projected volume.
    private static let volumes: [String: String] = [
        "configMap": "configmaps (via configmap volumes)", "secret": "secrets (via secret volumes)",
        "csi": "csidrivers (via CSI volumes)", "glusterfs": "endpoints (via glusterFS volumes)",
        "persistentVolumeClaim": "persistentvolumeclaims",
        "ephemeral": "persistentvolumeclaims (via ephemeral volumes)",
        "azureFile": "secrets (via azureFile volumes)"
    ]
    private static let projections: [String: String] = [
        "configMap": "configmaps (via projected volumes)", "secret": "secrets (via projected volumes)",
        "serviceAccountToken": "serviceaccounts (via projected volumes)",
        "clusterTrustBundle": "clustertrustbundles", "podCertificate": "podcertificates"
    ]

    /// Kubernetes' description of the first kind of object that the pod refers to; nil if it refers to none. An unknown
    /// kind of volume counts as a reference.
    package static func first(of pod: JSON) -> String? {
        let references = PodReferences(pod)
        if !references.account.isEmpty { return "serviceaccounts" }
        if !references.secrets.isEmpty { return "secrets" }
        if !references.configMaps.isEmpty { return "configmaps" }
        if !(pod["spec", "resourceClaims"]?.elements ?? []).isEmpty { return "resourceclaims" }
        return (pod["spec", "volumes"]?.elements ?? []).lazy.compactMap(firstReference).first
    }

    private static func firstReference(_ volume: JSON) -> String? {
        let sources = (volume.object?.members ?? []).filter { $0.key != "name" && !$0.value.isNull }.map(\.key)
        for source in sources.sorted() where !selfContainedVolumes.contains(source) {
            guard source == "projected" else { return volumes[source] ?? "unknown objects (via \(source) volumes)" }
            for projection in volume["projected", "sources"]?.elements ?? [] {
                let kinds = (projection.object?.members ?? []).filter { !$0.value.isNull }.map(\.key)
                for kind in kinds.sorted() where kind != "downwardAPI" {
                    return projections[kind] ?? "unknown objects (via projected volumes)"
                }
            }
        }
        return nil
    }
}
