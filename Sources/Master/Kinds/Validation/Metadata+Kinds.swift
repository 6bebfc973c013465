// The rules for the metadata of an update that Kubernetes applies to some built-in kinds only.
import API
import Objects

extension Metadata {
    /// The kinds whose `status` cannot change the metadata.
    private static let fixedInStatus: Set<String> = [
        "APIService", "FlowSchema", "PodCertificateRequest", "PriorityLevelConfiguration", "ResourceClaim",
        "ServiceCIDR", "ValidatingAdmissionPolicy", "VolumeAttachment"
    ]

    /// The kinds whose rule for names also holds for the `generateName` of an update.
    private static let checkingPrefix: Set<String> = [
        "CSINode", "CSIStorageCapacity", "ConfigMap", "ControllerRevision", "DeviceClass", "EndpointSlice", "Endpoints",
        "FlowSchema", "IPAddress", "Ingress", "IngressClass", "Job", "LimitRange", "MutatingAdmissionPolicy",
        "MutatingAdmissionPolicyBinding", "MutatingWebhookConfiguration", "Namespace", "Node", "PersistentVolume",
        "PersistentVolumeClaim", "Pod", "PriorityLevelConfiguration", "ResourceClaim", "ResourceClaimTemplate",
        "RuntimeClass", "Secret", "ServiceAccount", "StorageClass", "ValidatingAdmissionPolicy",
        "ValidatingAdmissionPolicyBinding", "ValidatingWebhookConfiguration", "VolumeAttachment",
        "VolumeAttributesClass"
    ]

    /// Undoes changes of the metadata if the subresource does not give the right to make them.
    static func restore(_ object: inout JSON, from old: JSON, kind: String, subresource: String) {
        let isFixed: Bool =
            kind == "Pod"
            ? subresource == "resize" || subresource == "ephemeralcontainers"
            : subresource == "status" && fixedInStatus.contains(kind)
        guard isFixed else { return }
        for field in ["labels", "annotations", "finalizers", "ownerReferences"] {
            object["metadata", field] = old["metadata", field]
        }
    }

    /// Checks the name of a kind whose spec dictates it. A `generateName` must be that name too.
    static func requireName(_ expected: String, of object: JSON, _ detail: String, _ issues: inout Issues) {
        if let prefix = object["metadata", "generateName"]?.string, !prefix.isEmpty, prefix != expected {
            issues.invalid("metadata.generateName", .string(prefix), detail)
        }
        if object.name != expected { issues.invalid("metadata.name", .string(object.name), detail) }
    }

    /// Checks a `generateName` that an update changes.
    static func validatePrefixUpdate(_ new: JSON, _ old: JSON, kind: String, _ rule: NameRule, _ issues: inout Issues) {
        guard let prefix = new["metadata", "generateName"]?.string, !prefix.isEmpty,
            prefix != old["metadata", "generateName"]?.string, checkingPrefix.contains(kind)
        else { return }
        issues.invalid("metadata.generateName", .string(prefix), rule.problems(prefix, isPrefix: true))
    }
}
