// Validation of resource names in ResourceQuotas and LimitRanges.
import API

extension ResourceValidation {
    private static let counted: Set<String> = [
        "pods", "resourcequotas", "services", "replicationcontrollers", "secrets", "configmaps",
        "persistentvolumeclaims", "services.nodeports", "services.loadbalancers"
    ]
    private static let measured: Set<String> = [
        "cpu", "memory", "ephemeral-storage", "requests.cpu", "requests.memory", "requests.storage",
        "requests.ephemeral-storage", "limits.cpu", "limits.memory", "limits.ephemeral-storage"
    ]

    /// Whether the resource counts objects.
    static func isCounted(_ name: String) -> Bool { counted.contains(name) }

    /// Whether quotas accept the name without a prefix.
    static func isQuotaName(_ name: String) -> Bool {
        counted.contains(name) || measured.contains(name) || isHugePages(name)
            || name.hasPrefix("requests.hugepages-")
    }

    static func quotaName(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        _ = plainName(name, at: path, &issues)
        if !name.contains("/") && !isQuotaName(name) {
            issues.invalid(path, .string(name), "must be a standard resource for quota")
        }
    }

    /// `type` is that of the limit: `Pod`, `Container` or `PersistentVolumeClaim`.
    static func limitName(_ name: String, of type: String, at path: FieldPath, _ issues: inout Issues) {
        if type == "Pod" || type == "Container" {
            containerName(name, at: path, &issues)
        } else {
            _ = plainName(name, at: path, &issues)
        }
    }
}
