// Validation and update rules of PersistentVolumeClaims. The spec is immutable, with three exceptions: the binder sets
// the volume name once, a missing class may be set, and the size of a bound claim may grow.
import API
import Objects

struct PersistentVolumeClaimKind: StoredKind {
    init() {}
    var hasStatus: Bool { true }
    var deleteReturnsObject: Bool { true }

    func fill(_ write: inout WriteRequest) {
        write.object["status"] = ["phase": "Pending"]
        write.object.modify("spec") { Self.settleSources(&$0, old: nil) }
    }

    func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String) {
        guard subresource.isEmpty else { return }
        write.object.modify("spec") { Self.settleSources(&$0, old: old["spec"]) }
    }

    /// Reconciles `dataSource` and `dataSourceRef`, which have the same meaning. The old field supports only claims and
    /// snapshots; upstream silently drops anything else from it.
    private static func settleSources(_ spec: inout JSON, old: JSON?) {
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
            for member in ["apiGroup", "kind", "name"] { source[member] = reference[member] }
            spec["dataSource"] = source
        }
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        ClaimValidation.spec(object["spec"] ?? [:], at: "spec", &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "status" { return ClaimStatusValidation.check(new["status"] ?? [:], &issues) }
        check(new, &issues)
        let annotation = ClaimWarnings.classAnnotation
        let spec = new["spec"] ?? [:]
        let before = old["spec"] ?? [:]
        if Self.comparable(spec, before, new) != Self.comparable(before, before, new) {
            let text =
                "spec is immutable after creation except resources.requests and volumeAttributesClassName for "
                + "bound claims"
            issues.forbidden("spec", text)
        }
        let isUpgraded =
            !before.has("storageClassName") && old.annotations[annotation] != nil
            && spec["storageClassName"]?.string == old.annotations[annotation]
        if new.annotations[annotation] != old.annotations[annotation] && !isUpgraded {
            issues.invalid(
                FieldPath("metadata.annotations").key(annotation), new["metadata", "annotations", annotation],
                "field is immutable")
        }
        size(spec, before, old, &issues)
        issues.immutable("volumeMode", spec["volumeMode"], before["volumeMode"])
        let attributes = spec["volumeAttributesClassName"]?.string
        if (attributes ?? "").isEmpty, old["status"]?.has("currentVolumeAttributesClassName") == true {
            let what = attributes == nil ? "nil" : "empty string"
            issues.forbidden(
                "spec.volumeAttributesClassName",
                "update to \(what) is forbidden when status.currentVolumeAttributesClassName is not nil")
        }
    }

    /// The spec without the fields that this update may change.
    private static func comparable(_ spec: JSON, _ old: JSON, _ claim: JSON) -> JSON {
        var rest = spec
        if old[text: "volumeName"].isEmpty { rest["volumeName"] = nil }
        if !old.has("storageClassName") { rest["storageClassName"] = nil }
        if claim["status", "phase"] == "Bound" {
            rest["resources", "requests", "storage"] = nil
            rest["volumeAttributesClassName"] = nil
        }
        return rest
    }

    /// Checks a reduction of the requested size. It must stay above the current capacity, so it can only take back an
    /// expansion that has not happened yet.
    private func size(_ spec: JSON, _ before: JSON, _ old: JSON, _ issues: inout Issues) {
        guard let wanted = Quantity(spec["resources", "requests", "storage"]),
            let had = Quantity(before["resources", "requests", "storage"]), wanted < had
        else { return }
        let capacity = Quantity(old["status", "capacity", "storage"]) ?? .zero
        if wanted <= capacity {
            issues.forbidden("spec.resources.requests.storage", "field can not be less than status.capacity")
        }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        ClaimWarnings.annotations(write.object).filter { $0.contains(ClaimWarnings.classAnnotation) }
            + VolumeWarnings.amounts(write.object["spec", "resources"], at: "spec.resources")
    }
}

/// Checks the status that the binder and drivers write.
enum ClaimStatusValidation {
    private static let states = [
        "ControllerResizeInProgress", "ControllerResizeInfeasible", "NodeResizePending", "NodeResizeInProgress",
        "NodeResizeInfeasible"
    ].sorted()

    static func check(_ status: JSON, _ issues: inout Issues) {
        for list in ["capacity", "allocatedResources"] {
            let path = FieldPath("status")[list]
            for member in status[list]?.sortedMembers ?? [] {
                if let quantity = Quantity(member.value), quantity.isNegative {
                    issues.invalid(path.key(member.key), member.value, "must be a valid resource quantity")
                }
            }
        }
        for member in status["allocatedResourceStatuses"]?.sortedMembers ?? []
        where !states.contains(member.value.string ?? "") {
            issues.unsupported("status.allocatedResourceStatuses", .string(member.key), states)
        }
    }
}
