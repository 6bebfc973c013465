// Admission for ResourceClaims with `adminAccess`, which grants access to devices that other pods are using. Such
// claims are allowed only in namespaces with the admin-access label, which ordinary users cannot set.
import API
import Objects

struct DeviceAdminAccess: AdmissionPlugin {
    static let label = "resource.kubernetes.io/admin-access"

    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let attributes = write.attributes
        guard attributes.group == "resource.k8s.io",
            ["resourceclaims", "resourceclaimtemplates"].contains(attributes.resource),
            let path = Self.adminAccessPath(write)
        else { return }
        let namespace = reader.get(.namespaces, namespace: nil, name: attributes.namespace)
        if namespace?.labels[Self.label] == "true" { return }
        var issues = Issues()
        let text = "admin access to devices requires the `\(Self.label): true` label on the containing namespace"
        issues.forbidden(path, text)
        let kind = attributes.resource == "resourceclaims" ? "ResourceClaim" : "ResourceClaimTemplate"
        throw Status.invalid(GroupVersionKind("resource.k8s.io", "v1", kind), write.objectName, issues.list)
    }

    /// The path of the first field in which the write newly asks for admin access, if any. The spec is checked only on
    /// creation, because it is immutable.
    private static func adminAccessPath(_ write: WriteRequest) -> FieldPath? {
        if write.attributes.subresource == "status" {
            func results(_ object: JSON?) -> [JSON] {
                object?["status", "allocation", "devices", "results"]?.elements ?? []
            }
            if results(write.old).contains(where: { $0["adminAccess"] == true }) { return nil }
            let index = results(write.object).firstIndex { $0["adminAccess"] == true }
            return index.map { FieldPath("status")["allocation"]["devices"]["results"][$0]["adminAccess"] }
        }
        guard write.operation == .create else { return nil }
        let isTemplate = write.attributes.resource == "resourceclaimtemplates"
        let spec = isTemplate ? write.object["spec", "spec"] : write.object["spec"]
        let requests = spec?["devices", "requests"]?.elements ?? []
        let index = requests.firstIndex { $0["exactly", "adminAccess"] == true }
        return index.map { FieldPath("spec")["devices"]["requests"][$0]["adminAccess"] }
    }
}
