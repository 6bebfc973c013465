// Validation and update rules of PersistentVolumeClaims. The spec is immutable, with three exceptions: the binder sets
// the volume name once, a missing class may be set, and the size of a bound claim may grow.
import API
import Objects

struct PersistentVolumeClaimKind: StoredKind {
    var hasStatus: Bool { true }
    var deleteReturnsObject: Bool { true }

    func prepareNewObject(_ write: inout WriteRequest) {
        write.object["status"] = ["phase": "Pending"]
        write.object.modify("spec") { Self.syncDataSources(&$0, old: nil) }
    }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        guard subresource.isEmpty else { return }
        write.object.modify("spec") { Self.syncDataSources(&$0, old: old["spec"]) }
    }

    /// Reconciles `dataSource` and `dataSourceRef`, which have the same meaning. The old field supports only claims and
    /// snapshots; upstream silently drops anything else from it.
    private static func syncDataSources(_ spec: inout JSON, old: JSON?) {
        // Sources in other namespaces are off by default in Kubernetes.
        if spec["dataSourceRef"]?[text: "namespace"].isEmpty == false, old?.has("dataSourceRef") != true {
            spec["dataSourceRef"] = nil
        }
        let wasSet = old?.has("dataSource") == true || old?.has("dataSourceRef") == true
        if !wasSet, !spec.has("dataSourceRef"), let source = spec["dataSource"] {
            let kind = source[text: "kind"]
            let group = source[text: "apiGroup"]
            let isKnown =
                (kind == "PersistentVolumeClaim" && group.isEmpty)
                || (kind == "VolumeSnapshot" && group == "snapshot.storage.k8s.io")
            if !isKnown { spec["dataSource"] = nil }
        }
        if spec.has("dataSource") && !spec.has("dataSourceRef") {
            spec["dataSourceRef"] = spec["dataSource"]
        } else if !spec.has("dataSource"), let reference = spec["dataSourceRef"], reference[text: "namespace"].isEmpty {
            var source: JSON = [:]
            for field in ["apiGroup", "kind", "name"] { source[field] = reference[field] }
            spec["dataSource"] = source
        }
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        ClaimValidation.validateSpec(object["spec"] ?? [:], at: "spec", &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" { return ClaimStatusValidation.check(new["status"] ?? [:], &issues) }
        issues.addNewFaults(of: new, since: old, check)
        let annotation = ClaimWarnings.classAnnotation
        let spec = new["spec"] ?? [:]
        let oldSpec = old["spec"] ?? [:]
        if Self.withoutMutableFields(spec, old, new) != Self.withoutMutableFields(oldSpec, old, new) {
            let detail =
                "spec is immutable after creation except resources.requests and volumeAttributesClassName for "
                + "bound claims"
            issues.forbidden("spec", detail)
        }
        // The deprecated class annotation may change only in the update that moves its value to `storageClassName`.
        let movesClassToField =
            !oldSpec.has("storageClassName") && old.annotations[annotation] != nil
            && spec["storageClassName"]?.string == old.annotations[annotation] && new.annotations[annotation] == nil
        if new.annotations[annotation] != old.annotations[annotation] && !movesClassToField {
            issues.invalid(
                FieldPath("metadata.annotations").key(annotation), new["metadata", "annotations", annotation],
                "field is immutable")
        }
        validateSizeReduction(spec, oldSpec, old, &issues)
        issues.immutable("volumeMode", spec["volumeMode"], oldSpec["volumeMode"])
        let attributes = spec["volumeAttributesClassName"]?.string
        if (attributes ?? "").isEmpty, attributes != oldSpec["volumeAttributesClassName"]?.string,
            old["status"]?.has("currentVolumeAttributesClassName") == true
        {
            let newValue = attributes == nil ? "nil" : "empty string"
            issues.forbidden(
                "spec.volumeAttributesClassName",
                "update to \(newValue) is forbidden when status.currentVolumeAttributesClassName is not nil")
        }
    }

    /// The spec without the fields that this update may change.
    /// `old` is the stored claim and `claim` the updated one; they decide which fields those are.
    private static func withoutMutableFields(_ spec: JSON, _ old: JSON, _ claim: JSON) -> JSON {
        var immutablePart = spec
        let oldSpec: JSON = old["spec"] ?? [:]
        if oldSpec[text: "volumeName"].isEmpty { immutablePart["volumeName"] = nil }
        let annotatedClass: String? = old.annotations[ClaimWarnings.classAnnotation]
        let fitsAnnotation: Bool = annotatedClass == nil || annotatedClass == claim["spec", "storageClassName"]?.string
        if !oldSpec.has("storageClassName") && fitsAnnotation { immutablePart["storageClassName"] = nil }
        if claim["status", "phase"] == "Bound" {
            immutablePart["resources", "requests", "storage"] = nil
            immutablePart["volumeAttributesClassName"] = nil
        }
        return immutablePart
    }

    /// Checks a reduction of the requested size. It must stay above the current capacity, so it can only take back an
    /// expansion that has not happened yet.
    private func validateSizeReduction(_ spec: JSON, _ oldSpec: JSON, _ old: JSON, _ issues: inout Issues) {
        guard let newSize = Quantity(spec["resources", "requests", "storage"]),
            let oldSize = Quantity(oldSpec["resources", "requests", "storage"]), newSize < oldSize
        else { return }
        let capacity = Quantity(old["status", "capacity", "storage"]) ?? .zero
        if newSize <= capacity {
            issues.forbidden("spec.resources.requests.storage", "field can not be less than status.capacity")
        }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        // Of the warnings about deprecated annotations, only the one about the storage class applies to claims.
        ClaimWarnings.annotations(write.object).filter { $0.contains(ClaimWarnings.classAnnotation) }
            + VolumeWarnings.forFractionalStorage(write.object["spec", "resources"], at: "spec.resources")
    }
}

/// Checks the status that the binder and drivers write.
enum ClaimStatusValidation {
    private static let resizeStates = [
        "ControllerResizeInProgress", "ControllerResizeInfeasible", "NodeResizePending", "NodeResizeInProgress",
        "NodeResizeInfeasible"
    ].sorted()

    static func check(_ status: JSON, _ issues: inout Issues) {
        for list in ["allocatedResourceStatuses", "allocatedResources"] {
            for entry in status[list]?.sortedMembers ?? [] where entry.key != "storage" {
                let problems: [String] = Names.qualifiedName(entry.key)
                issues.invalid(FieldPath("status")[list], .string(entry.key), problems)
                if problems.isEmpty && (!entry.key.contains("/") || entry.key.contains("kubernetes.io/")) {
                    issues.unsupported(FieldPath("status")[list], .string(entry.key), ["storage"])
                }
            }
        }
        for list in ["capacity", "allocatedResources"] {
            let path = FieldPath("status")[list]
            for entry in status[list]?.sortedMembers ?? [] {
                if let quantity = Quantity(entry.value), quantity.isNegative {
                    issues.invalid(path.key(entry.key), entry.value, "must be a valid resource quantity")
                }
            }
        }
        for entry in status["allocatedResourceStatuses"]?.sortedMembers ?? []
        where !resizeStates.contains(entry.value.string ?? "") {
            issues.unsupported("status.allocatedResourceStatuses", .string(entry.key), resizeStates)
        }
    }
}
