// Allows only administrators to write the ConfigMap `kube-system/tern-control-plane`. It sets the endpoint to which new
// kubeconfigs and join commands send their credentials, and the names in the masters' certificates. Ordinary write
// access to ConfigMaps in kube-system is too common to protect it.
import API
import Access
import Objects

struct ControlPlaneRights: AdmissionPlugin {
    /// A copy of `ControlPlaneNames.object`, which this module cannot import.
    private static let configMapName = "tern-control-plane"
    let authorizer: Authorizer

    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let attributes = write.attributes
        guard attributes.group.isEmpty, attributes.resource == "configmaps", attributes.namespace == "kube-system",
            write.objectName == Self.configMapName || attributes.name == Self.configMapName
        else { return }
        let everything = RequestAttributes(
            user: attributes.user, verb: "*", isResourceRequest: true, group: "*", version: "*", resource: "*")
        guard authorizer.authorize(everything, reader: reader).outcome != .allowed else { return }
        throw write.forbidden(
            "only administrators may change the endpoint of new kubeconfigs and 'tern join' commands: this requires "
                + "all permissions, as cluster-admin has them")
    }
}
