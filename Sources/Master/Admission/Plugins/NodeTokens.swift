// The NodeRestriction rules for service-account tokens. A kubelet may request a token only if it is bound to a pod on
// its node, and for an audience that the pod's volumes name. Other audiences need the verb
// `request-serviceaccounts-token-audience`.
import API
import Access
import Objects

struct NodeTokens {
    let authorizer: Authorizer
    let reader: any ObjectReader
    private static let claims = GroupVersionResource("", "v1", "persistentvolumeclaims")
    private static let volumes = GroupVersionResource("", "v1", "persistentvolumes")
    private static let drivers = GroupVersionResource("storage.k8s.io", "v1", "csidrivers")

    func check(_ write: WriteRequest, _ node: String) throws(StatusError) {
        guard write.operation == .create else { return }
        let reference = write.object["spec", "boundObjectRef"]
        guard let reference, reference.apiVersion == "v1", reference.kind == "Pod",
            let name = reference["name"]?.string, !name.isEmpty
        else {
            throw write.forbidden("node requested token not bound to a pod")
        }
        let uid = reference["uid"]?.string ?? ""
        if uid.isEmpty { throw write.forbidden("node requested token with a pod binding without a uid") }
        guard let pod = reader.get(.pods, namespace: write.attributes.namespace, name: name) else {
            throw Status.notFound(.pods, name)
        }
        if pod.uid != uid {
            throw write.forbidden(
                "the UID in the bound object reference (\(uid)) does not match the UID in record. "
                    + "The object might have been deleted and then recreated"
            )
        }
        if pod["spec", "nodeName"]?.string != node {
            throw write.forbidden("node requested token bound to a pod scheduled on a different node")
        }
        try checkAudience(write, pod)
    }

    private func checkAudience(_ write: WriteRequest, _ pod: JSON) throws(StatusError) {
        let audiences = write.object["spec", "audiences"]?.elements.compactMap(\.string) ?? []
        if audiences.count > 1 { throw write.forbidden("node may only request 0 or 1 audiences") }
        let requestedAudience = audiences.first ?? ""
        if (pod["spec", "volumes"]?.elements ?? []).contains(where: { requestsAudience(requestedAudience, $0, pod) }) {
            return
        }
        // In this permission the audience takes the place of the resource.
        var request = write.attributes
        request.verb = "request-serviceaccounts-token-audience"
        request.resource = requestedAudience
        request.subresource = ""
        if authorizer.authorize(request, reader: reader).outcome == .allowed { return }
        throw write.forbidden(
            "audience \(Go.quote(requestedAudience)) not found in pod spec volume, "
                + "\(write.attributes.user.name) is not authorized to request tokens for this audience")
    }

    /// Whether a volume requests a token for `audience`, either as a projected token or through its CSI driver's
    /// `tokenRequests`.
    private func requestsAudience(_ audience: String, _ volume: JSON, _ pod: JSON) -> Bool {
        for source in volume["projected", "sources"]?.elements ?? [] {
            if let token = source["serviceAccountToken"], !token.isNull, token["audience"]?.string ?? "" == audience {
                return true
            }
        }
        guard let driver = driver(of: volume, pod),
            let requests = reader.get(Self.drivers, namespace: nil, name: driver)?["spec", "tokenRequests"]
        else { return false }
        return requests.elements.contains { $0["audience"]?.string ?? "" == audience }
    }

    /// The CSI driver of an inline volume, or of the PersistentVolume behind a claim. An ephemeral volume's claim is
    /// named `<pod>-<volume>`.
    private func driver(of volume: JSON, _ pod: JSON) -> String? {
        if let driver = volume["csi", "driver"]?.string { return driver }
        let claim =
            volume["persistentVolumeClaim", "claimName"]?.string
            ?? (volume["ephemeral"] == nil ? nil : "\(pod.name)-\(volume["name"]?.string ?? "")")
        guard let claim, let claimObject = reader.get(Self.claims, namespace: pod.namespace, name: claim),
            let name = claimObject["spec", "volumeName"]?.string
        else { return nil }
        return reader.get(Self.volumes, namespace: nil, name: name)?["spec", "csi", "driver"]?.string
    }
}
