// Validation and update rules of ResourceClaim, ResourceClaimTemplate and DeviceClass (dynamic resource allocation).
// The scheduler allocates the devices.
import API
import Objects

struct ResourceClaimKind: StoredKind {
    var hasStatus: Bool { true }
    var deleteReturnsObject: Bool { true }
    /// The maximum length of `status.reservedFor`.
    static let consumersMax = 256

    func check(_ object: JSON, _ issues: inout Issues) {
        DeviceClaimValidation.validateSpec(object["spec"] ?? [:], at: "spec", &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource.isEmpty { return issues.immutable("spec", new["spec"], old["spec"]) }
        let status = new["status"] ?? [:]
        let oldStatus = old["status"] ?? [:]
        let consumers = status[list: "reservedFor"]
        let path: FieldPath = "status.reservedFor"
        DeviceClaimValidation.validateEach(consumers, at: path, max: Self.consumersMax, &issues) {
            item, itemPath, issues in
            for field in ["resource", "name", "uid"] { issues.requireString(item, field, at: itemPath) }
        }
        DeviceClaimValidation.validateUnique(consumers.map { $0[text: "uid"] }, at: path, &issues)
        if !consumers.isEmpty && !status.has("allocation") {
            issues.forbidden(path, "may not be specified when `allocated` is not set")
        } else if old.isBeingDeleted, !Set(consumers).isSubset(of: oldStatus[list: "reservedFor"]) {
            issues.forbidden(
                path,
                "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are set")
        }
        DeviceStatusValidation.check(status, old: oldStatus, &issues)
        if oldStatus.has("allocation") && status.has("allocation") {
            issues.immutable("status.allocation", status["allocation"], oldStatus["allocation"])
        } else if let allocation = status["allocation"] {
            DeviceClaimValidation(old["spec"] ?? [:]).validateAllocation(allocation, at: "status.allocation", &issues)
        }
    }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        if subresource == "status" { DeviceStatusValidation.dropDeallocated(&write.object, old: old) }
    }
}

struct ResourceClaimTemplateKind: StoredKind {
    var deleteReturnsObject: Bool { true }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        ClaimValidation.validateTemplateMetadata(spec, at: "spec", &issues)
        DeviceClaimValidation.validateSpec(spec["spec"] ?? [:], at: "spec.spec", &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        issues.immutable("spec", new["spec"], old["spec"])
    }
}

struct DeviceClassKind: StoredKind {
    var isNamespaced: Bool { false }
    var hasGeneration: Bool { true }
    var deleteReturnsObject: Bool { true }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        DeviceClaimValidation.validateSelectors(spec[list: "selectors"], at: path["selectors"], &issues)
        let max = DeviceClaimValidation.configurationsMax
        DeviceClaimValidation.validateEach(spec[list: "config"], at: path["config"], max: max, &issues) {
            item, itemPath, issues in
            DeviceClaimValidation.validateConfiguration(item, at: itemPath, &issues)
        }
        if let name = spec["extendedResourceName"]?.string, !ResourceValidation.isExtended(name) {
            issues.invalid(
                path["extendedResourceName"], .string(name), "must be a valid extended resource name")
        }
    }
}
