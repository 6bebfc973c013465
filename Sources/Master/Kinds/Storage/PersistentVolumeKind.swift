// Validation and update rules of PersistentVolumes. A volume's source is immutable, and the binding controller writes
// its status.
import API
import Objects

struct PersistentVolumeKind: StoredKind {
    init() {}
    var isNamespaced: Bool { false }
    var hasStatus: Bool { true }
    var deleteReturnsObject: Bool { true }

    func fill(_ write: inout WriteRequest) {
        write.object["status"] = [
            "phase": "Pending", "lastPhaseTransitionTime": .string(Timestamp.text(write.now))
        ]
    }

    /// Sets `lastPhaseTransitionTime` when the phase changes, unless the client has set a new time.
    func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String) {
        guard subresource == "status" else { return }
        let member = "lastPhaseTransitionTime"
        let given = write.object["status", member]
        let before = old["status", member]
        if write.object["status", "phase"] == old["status", "phase"] {
            if given == nil { write.object["status", member] = before }
        } else if given == nil || given == before {
            write.object["status", member] = .string(Timestamp.text(write.now))
        }
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let validation = PersistentVolumeValidation(name: object.name, isInline: false)
        validation.check(object["spec"] ?? [:], at: "spec", &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" { return }
        check(new, &issues)
        let spec = new["spec"] ?? [:]
        let before = old["spec"] ?? [:]
        if PersistentVolumeValidation.source(of: spec) != PersistentVolumeValidation.source(of: before) {
            issues.forbidden("spec.persistentvolumesource", "spec.persistentvolumesource is immutable after creation")
        }
        issues.immutable("volumeMode", spec["volumeMode"], before["volumeMode"])
        if before.has("nodeAffinity") && spec["nodeAffinity"] != before["nodeAffinity"] {
            let text = "field is immutable, except for updating from beta label to GA"
            issues.invalid("nodeAffinity", spec["nodeAffinity"], text)
        }
        if before.has("volumeAttributesClassName") && !spec.has("volumeAttributesClassName") {
            issues.forbidden("spec.volumeAttributesClassName", "update from non-nil value to nil is forbidden")
        }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        var warnings = ClaimWarnings.annotations(write.object)
        let spec = write.object["spec"] ?? [:]
        if spec["persistentVolumeReclaimPolicy"] == "Recycle" {
            warnings.append(
                "spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated. "
                    + "Instead, the recommended approach is to use dynamic provisioning.")
        }
        return warnings + VolumeWarnings.drivers(of: spec, at: "spec")
    }
}

/// Warnings that volumes and claims share.
package enum ClaimWarnings {
    package static let classAnnotation = "volume.beta.kubernetes.io/storage-class"
    private static let old = [
        (classAnnotation, "deprecated since v1.8; use \"storageClassName\" attribute instead"),
        ("volume.beta.kubernetes.io/mount-options", "deprecated since v1.31; use \"mountOptions\" attribute instead")
    ]

    static func annotations(_ object: JSON) -> [String] {
        let annotations = object.annotations
        return old.filter { annotations[$0.0] != nil }.map { "metadata.annotations[\($0.0)]: \($0.1)" }
    }
}
