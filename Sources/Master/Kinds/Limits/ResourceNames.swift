// Validation of resource names in ResourceQuotas and LimitRanges.
import API

extension ResourceValidation {
    private static let objectCountResources: Set<String> = [
        "pods", "resourcequotas", "services", "replicationcontrollers", "secrets", "configmaps",
        "persistentvolumeclaims", "services.nodeports", "services.loadbalancers"
    ]
    private static let quantityResources: Set<String> = [
        "cpu", "memory", "ephemeral-storage", "requests.cpu", "requests.memory", "requests.storage",
        "requests.ephemeral-storage", "limits.cpu", "limits.memory", "limits.ephemeral-storage"
    ]

    /// Whether the resource counts objects.
    static func isObjectCount(_ name: String) -> Bool { objectCountResources.contains(name) }

    /// Whether quotas accept the name without a prefix.
    static func isQuotaName(_ name: String) -> Bool {
        objectCountResources.contains(name) || quantityResources.contains(name) || isHugePages(name)
            || name.hasPrefix("requests.hugepages-")
    }

    static func validateQuotaResourceName(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        _ = validateResourceName(name, at: path, &issues)
        if !name.contains("/") && !isQuotaName(name) {
            issues.invalid(path, .string(name), "must be a standard resource for quota")
        }
    }

    /// `type` is that of the limit: `Pod`, `Container` or `PersistentVolumeClaim`.
    static func validateLimitResourceName(_ name: String, of type: String, at path: FieldPath, _ issues: inout Issues) {
        if type == "Pod" || type == "Container" {
            validateContainerResourceName(name, at: path, &issues)
        } else {
            _ = validateResourceName(name, at: path, &issues)
        }
    }
}
