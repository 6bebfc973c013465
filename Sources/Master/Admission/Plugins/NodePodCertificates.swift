// The NodeRestriction rules for PodCertificateRequests: a kubelet may request certificates only for pods on its node,
// with their own ServiceAccount. Signers rely on this check, because they see only the request. If a referenced object
// is not visible yet, the error is temporary and the kubelet retries.
import API
import Objects

struct NodePodCertificates {
    let reader: any ObjectReader

    func check(_ write: WriteRequest, _ node: String) throws(StatusError) {
        guard write.operation == .create else {
            throw write.forbidden("unexpected operation \(write.operation.rawValue)")
        }
        let spec = write.object["spec"] ?? [:]
        let requestedNode = spec["nodeName"]?.string ?? ""
        guard requestedNode == node else {
            throw write.forbidden(
                "PodCertificateRequest.Spec.NodeName=\(Go.quote(requestedNode)), which is not the requesting node "
                    + Go.quote(node))
        }
        let namespace = write.attributes.namespace
        let name = spec["podName"]?.string ?? ""
        let pod = try requireObject(.pods, namespace, name, spec["podUID"])
        let quotedPod = Go.quote("\(namespace)/\(name)")
        _ = try requireObject(.nodes, nil, node, spec["nodeUID"])
        guard pod["spec", "nodeName"]?.string == node else {
            throw write.forbidden(
                "pod \(quotedPod) is not running on node \(Go.quote(node)) named in the PodCertificateRequest")
        }
        guard pod.annotations[ComponentPod.mirror] == nil else {
            throw write.forbidden("pod \(quotedPod) is a mirror pod")
        }
        let account = spec["serviceAccountName"]?.string ?? ""
        let podAccount = pod["spec", "serviceAccountName"]?.string ?? ""
        guard account == podAccount else {
            throw write.forbidden(
                "PodCertificateRequest for pod \(quotedPod) contains serviceAccountName (\(Go.quote(account))) that "
                    + "differs from running pod (\(Go.quote(podAccount)))")
        }
        _ = try requireObject(.serviceAccounts, namespace, account, spec["serviceAccountUID"])
    }

    /// Reads an object. Throws if it does not exist or has a different UID from the one in the request.
    private func requireObject(
        _ resource: GroupVersionResource, _ namespace: String?, _ name: String, _ uid: JSON?
    ) throws(StatusError) -> JSON {
        guard let object = reader.get(resource, namespace: namespace, name: name) else {
            throw Status.notFound(resource, name)
        }
        guard object.uid == uid?.string else {
            throw Status.conflict(
                resource, name,
                "the UID in the PodCertificateRequest (\(uid?.string ?? "")) does not match the UID in record "
                    + "(\(object.uid))")
        }
        return object
    }
}
