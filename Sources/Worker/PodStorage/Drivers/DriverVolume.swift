// A CSI volume as a pod uses it, and the settings from the driver's CSIDriver object. No I/O.
import API
import Pods

package struct DriverVolume: Sendable, Equatable {
    /// The name of the PersistentVolume, or of an inline volume in its pod.
    package var name: String
    package var driver: String
    /// The driver's ID for the volume (`volumeHandle`).
    package var handle: String
    /// Whether the volume is created and deleted with its pod.
    package var isEphemeral = false
    package var isReadOnly = false
    /// Whether only the pods of one node at a time may write to the volume.
    var hasOneWriter = true
    package var capability = VolumeCapability()
    package var attributes: [String: String] = [:]
    /// The Secrets for `NodeStageVolume`, `NodePublishVolume` and `NodeExpandVolume`, in this order.
    var stageSecret: ObjectName?
    var publishSecret: ObjectName?
    var expandSecret: ObjectName?

    /// Reads a PersistentVolume; nil if it has no CSI driver.
    package init?(persistent volume: JSON, isReadOnly: Bool) {
        guard let source = volume["spec", "csi"] else { return nil }
        name = volume.name
        driver = source["driver"]?.string ?? ""
        handle = source["volumeHandle"]?.string ?? ""
        self.isReadOnly = isReadOnly
        capability.isBlock = volume["spec", "volumeMode"] == "Block"
        capability.fileSystem = source["fsType"]?.string ?? ""
        capability.mountOptions = (volume["spec", "mountOptions"]?.elements ?? []).compactMap(\.string)
        let modes = (volume["spec", "accessModes"]?.elements ?? []).compactMap(\.string)
        capability.accessMode = modes.first ?? capability.accessMode
        hasOneWriter = modes.contains("ReadWriteOnce") || modes.contains("ReadWriteOncePod")
        attributes = source["volumeAttributes"]?.stringMap ?? [:]
        func secret(_ member: String) -> ObjectName? {
            guard let reference = source[member] else { return nil }
            return ObjectName(.secret, reference["namespace"]?.string ?? "", reference["name"]?.string ?? "")
        }
        stageSecret = secret("nodeStageSecretRef")
        publishSecret = secret("nodePublishSecretRef")
        expandSecret = secret("nodeExpandSecretRef")
    }

    /// Reads an inline ephemeral volume from a pod's spec (`volumes[].csi`).
    package init(inline volume: JSON, of pod: JSON) {
        let source = volume["csi"] ?? .null
        name = volume["name"]?.string ?? ""
        driver = source["driver"]?.string ?? ""
        handle = "csi-" + NameHash.hex(pod.uid + name)
        isEphemeral = true
        isReadOnly = source["readOnly"]?.bool ?? false
        capability.fileSystem = source["fsType"]?.string ?? ""
        attributes = source["volumeAttributes"]?.stringMap ?? [:]
        publishSecret = source["nodePublishSecretRef", "name"]?.string.map { ObjectName(.secret, pod.namespace, $0) }
    }

    /// The volume's name in the status of the Node.
    var key: String { AttachedVolume.name(driver: driver, handle: handle) }
}

/// The settings from a driver's CSIDriver object that affect the kubelet.
struct DriverPolicy: Sendable {
    /// Whether volumes must be attached before they are staged (`attachRequired`).
    var requiresAttach = true
    /// Whether the driver gets the pod's details in the volume context (`podInfoOnMount`).
    var wantsPodInfo = false
    /// Whether volumes are published again periodically (`requiresRepublish`).
    var requiresRepublish = false
    var fsGroupPolicy = "ReadWriteOnceWithFSType"
    var lifecycleModes = ["Persistent"]
    var tokenRequests: [(audience: String, seconds: Int64)] = []
    /// Whether tokens are passed as secrets instead of volume attributes (`serviceAccountTokenInSecrets`).
    var putsTokensInSecrets = false
    /// How often the driver is asked for its limit of volumes (`nodeAllocatableUpdatePeriodSeconds`); nil: only once.
    var limitUpdateSeconds: Int64?

    /// Reads a CSIDriver object. Without one, the defaults apply.
    init(_ driver: JSON?) {
        guard let spec = driver?["spec"] else { return }
        requiresAttach = spec["attachRequired"]?.bool ?? true
        wantsPodInfo = spec["podInfoOnMount"]?.bool ?? false
        requiresRepublish = spec["requiresRepublish"]?.bool ?? false
        fsGroupPolicy = spec["fsGroupPolicy"]?.string ?? fsGroupPolicy
        if let modes = spec["volumeLifecycleModes"]?.array { lifecycleModes = modes.compactMap(\.string) }
        tokenRequests = (spec["tokenRequests"]?.elements ?? []).map {
            ($0["audience"]?.string ?? "", $0["expirationSeconds"]?.int ?? 3600)
        }
        putsTokensInSecrets = spec["serviceAccountTokenInSecrets"]?.bool ?? false
        limitUpdateSeconds = spec["nodeAllocatableUpdatePeriodSeconds"]?.int.map { min(max($0, 1), 86_400) }
    }

    func validateLifecycleMode(_ volume: DriverVolume) throws(VolumeError) {
        let mode = volume.isEphemeral ? "Ephemeral" : "Persistent"
        guard !lifecycleModes.contains(mode) else { return }
        throw VolumeError("volume mode \"\(mode)\" not supported by driver \(volume.driver)")
    }

    /// Whether the kubelet applies the pod's `fsGroup` to the volume's files.
    func appliesFSGroup(to volume: DriverVolume) -> Bool {
        if volume.isReadOnly || volume.capability.isBlock || fsGroupPolicy == "None" { return false }
        if fsGroupPolicy == "File" { return true }
        return !volume.capability.fileSystem.isEmpty && volume.hasOneWriter
    }

    /// Returns the volume attributes that identify the pod and its service account, if the driver asks for them.
    func podAttributes(_ pod: JSON, isEphemeral: Bool) -> [String: String] {
        guard wantsPodInfo else { return [:] }
        return [
            "csi.storage.k8s.io/pod.name": pod.name, "csi.storage.k8s.io/pod.namespace": pod.namespace,
            "csi.storage.k8s.io/pod.uid": pod.uid,
            "csi.storage.k8s.io/serviceAccount.name": pod["spec", "serviceAccountName"]?.string ?? "",
            "csi.storage.k8s.io/ephemeral": isEphemeral ? "true" : "false"
        ]
    }
}
