// Validation and update rules of PersistentVolumes. A volume's source is immutable, and the binding controller writes
// its status.
import API
import Objects

struct PersistentVolumeKind: StoredKind {
    init() {}
    var isNamespaced: Bool { false }
    var hasStatus: Bool { true }
    var deleteReturnsObject: Bool { true }

    func prepareNewObject(_ write: inout WriteRequest) {
        write.object["status"] = [
            "phase": "Pending", "lastPhaseTransitionTime": .string(Timestamp.text(write.now))
        ]
    }

    /// Sets `lastPhaseTransitionTime` when the phase changes, unless the client has set a new time.
    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        guard subresource == "status" else { return }
        let field = "lastPhaseTransitionTime"
        let newTime = write.object["status", field]
        let oldTime = old["status", field]
        if write.object["status", "phase"] == old["status", "phase"] {
            if newTime == nil { write.object["status", field] = oldTime }
        } else if newTime == nil || newTime == oldTime {
            write.object["status", field] = .string(Timestamp.text(write.now))
        }
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let validation = PersistentVolumeValidation(name: object.name, isInline: false)
        validation.check(object["spec"] ?? [:], at: "spec", &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" { return }
        issues.addNewFaults(of: new, since: old, check)
        let spec = new["spec"] ?? [:]
        let oldSpec = old["spec"] ?? [:]
        if PersistentVolumeValidation.source(of: spec) != PersistentVolumeValidation.source(of: oldSpec) {
            issues.forbidden("spec.persistentvolumesource", "spec.persistentvolumesource is immutable after creation")
        }
        issues.immutable("volumeMode", spec["volumeMode"], oldSpec["volumeMode"])
        if oldSpec.has("nodeAffinity") && spec["nodeAffinity"] != oldSpec["nodeAffinity"] {
            let detail = "field is immutable, except for updating from beta label to GA"
            issues.invalid("nodeAffinity", spec["nodeAffinity"], detail)
        }
        if oldSpec.has("volumeAttributesClassName") && !spec.has("volumeAttributesClassName") {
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
        return warnings + VolumeWarnings.forRemovedDrivers(of: spec, at: "spec")
    }
}

/// Warnings that volumes and claims share.
package enum ClaimWarnings {
    package static let classAnnotation = "volume.beta.kubernetes.io/storage-class"
    private static let deprecatedAnnotations: [(key: String, advice: String)] = [
        (classAnnotation, "deprecated since v1.8; use \"storageClassName\" attribute instead"),
        ("volume.beta.kubernetes.io/mount-options", "deprecated since v1.31; use \"mountOptions\" attribute instead")
    ]

    /// The warnings about the object's deprecated annotations.
    static func annotations(_ object: JSON) -> [String] {
        let annotations = object.annotations
        return deprecatedAnnotations.filter { annotations[$0.key] != nil }
            .map { "metadata.annotations[\($0.key)]: \($0.advice)" }
    }
}
