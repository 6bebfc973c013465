// The admission plugin OwnerReferencesPermissionEnforcement, off by default. An owner reference lets the garbage
// collector delete an object or hold back its owner's deletion, so its author needs the permission to do that directly.
import API
import Access
import Objects

struct OwnerReferenceRights: AdmissionPlugin {
    let authorizer: Authorizer

    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let (owners, oldOwners) = (write.object.ownerReferences, write.old?.ownerReferences ?? [])
        guard write.operation == .create || write.operation == .update, owners != oldOwners else { return }
        func isAllowed(_ request: RequestAttributes) -> Bool {
            authorizer.authorize(request, reader: reader).outcome == .allowed
        }
        var deletion: RequestAttributes = write.attributes
        deletion.verb = "delete"
        guard write.operation == .create || isAllowed(deletion) else {
            throw write.forbidden("cannot set an ownerRef on a resource you can't delete")
        }
        let blocked = Set(oldOwners.filter { $0["blockOwnerDeletion"] == true }.map { $0[text: "uid"] })
        for owner in owners where owner["blockOwnerDeletion"] == true && !blocked.contains(owner[text: "uid"]) {
            guard isAllowed(finalizersUpdate(of: owner, write, reader)) else {
                throw write.forbidden(
                    "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't set finalizers on"
                )
            }
        }
    }

    /// The request that changes an owner's finalizers. For an unknown kind it covers all resources.
    private func finalizersUpdate(
        of owner: JSON, _ write: WriteRequest, _ reader: any ObjectReader
    ) -> RequestAttributes {
        let resource = reader.resource(of: GroupVersionKind(apiVersion: owner.apiVersion, kind: owner.kind))
        var request = RequestAttributes(
            user: write.attributes.user, verb: "update", isResourceRequest: true, group: resource?.group ?? "*",
            version: resource?.version ?? "*", resource: resource?.resource ?? "*")
        (request.subresource, request.name) = ("finalizers", owner[text: "name"])
        // A role in a namespace must not reach an owner outside of all namespaces.
        if let resource, reader.get(resource, namespace: nil, name: request.name) == nil {
            request.namespace = write.attributes.namespace
        }
        return request
    }
}
