// The admission plugin NamespaceLifecycle. It rejects new objects in a namespace that is missing or terminating, and
// protects three system namespaces from deletion. The write's transaction requires the Namespace to be unchanged, so
// the check cannot race with a deletion.
import API
import Objects

struct NamespaceLifecycle: AdmissionPlugin {
    static let undeletable: Set<String> = ["default", "kube-system", "kube-public"]

    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let request = write.attributes
        if request.group.isEmpty && request.resource == "namespaces" {
            if write.operation == .delete && Self.undeletable.contains(request.name) {
                throw Status.forbidden(.namespaces, request.name, "this namespace may not be deleted")
            }
            return
        }
        guard write.operation == .create, !request.namespace.isEmpty else { return }
        // Allow access reviews, because they are not stored.
        if request.group == "authorization.k8s.io" && request.resource == "localsubjectaccessreviews" { return }
        guard let namespace = reader.get(.namespaces, namespace: nil, name: request.namespace) else {
            throw Status.notFound(.namespaces, request.namespace)
        }
        guard namespace.isBeingDeleted || namespace["status", "phase"]?.string == "Terminating" else { return }
        throw Self.terminatingError(write)
    }

    private static func terminatingError(_ write: WriteRequest) -> StatusError {
        let namespace = write.attributes.namespace
        var error = write.forbidden(
            "unable to create new content in namespace \(namespace) because it is being terminated")
        error.status["details", "causes"] = [
            [
                "reason": "NamespaceTerminating", "message": .string("namespace \(namespace) is being terminated"),
                "field": "metadata.namespace"
            ]
        ]
        return error
    }
}
