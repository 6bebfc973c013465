// The admission plugin NodeRestriction. A kubelet may write only its own Node, Lease and certificate requests, the
// pods bound to it and the sizes of their claims, which limits the harm of a stolen node certificate. The rules for
// tokens are in `NodeTokens.swift`.
import API
import Access
import Kinds
import NetPKI
import Objects

package struct NodeRestriction: AdmissionPlugin {
    package let authorizer: Authorizer

    package init(authorizer: Authorizer) {
        self.authorizer = authorizer
    }

    package func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard let node = NodeAuthorizer.node(write.attributes.user) else { return }
        switch (write.attributes.group, write.attributes.resource, write.attributes.subresource) {
        case ("", "pods", ""): try checkPod(write, node, reader)
        case ("", "pods", "status"): try checkPodStatus(write, node)
        case ("", "pods", "eviction"): try checkEviction(write, node, reader)
        case ("", "pods", let other):
            throw write.forbidden(
                "unexpected pod subresource \(Go.quote(other)), only 'status' and 'eviction' are allowed")
        case ("", "persistentvolumeclaims", "status"): try checkClaimStatus(write, node)
        case ("", "nodes", _): try checkNode(write, node)
        case ("", "serviceaccounts", "token"):
            try NodeTokens(authorizer: authorizer, reader: reader).check(write, node)
        case ("coordination.k8s.io", "leases", _): try checkLease(write, node)
        case ("storage.k8s.io", "csinodes", _):
            if Self.name(write) != node {
                throw write.forbidden("can only access CSINode with the same name as the requesting node")
            }
        case ("certificates.k8s.io", "certificatesigningrequests", ""): try checkCertificateRequest(write, node)
        case ("certificates.k8s.io", "podcertificaterequests", _):
            try NodePodCertificates(reader: reader).check(write, node)
        default: return
        }
    }

    /// The object's name from the request path or, for a create, from the new object.
    private static func name(_ write: WriteRequest) -> String {
        write.attributes.name.isEmpty ? write.object.name : write.attributes.name
    }

    private func checkPod(_ write: WriteRequest, _ node: String, _ reader: any ObjectReader) throws(StatusError) {
        switch write.operation {
        case .create: try checkMirrorPod(write, node, reader)
        case .delete:
            guard
                let pod = write.old
                    ?? reader.get(.pods, namespace: write.attributes.namespace, name: write.attributes.name)
            else { return }
            if pod["spec", "nodeName"]?.string != node {
                throw write.forbidden("node \(Go.quote(node)) can only delete pods with spec.nodeName set to itself")
            }
        default:
            throw write.forbidden(
                "unexpected operation \(Go.quote(write.operation.rawValue)), "
                    + "node \(Go.quote(node)) can only create and delete mirror pods"
            )
        }
    }

    /// A mirror pod only represents a pod that the kubelet already runs. It may reference no other objects, or the node
    /// could then read them.
    private func checkMirrorPod(_ write: WriteRequest, _ node: String, _ reader: any ObjectReader) throws(StatusError) {
        let quoted = Go.quote(node)
        let pod = write.object
        if pod.annotations[ComponentPod.mirror] == nil {
            throw write.forbidden(
                "pod does not have \(Go.quote(ComponentPod.mirror)) annotation, "
                    + "node \(quoted) can only create mirror pods"
            )
        }
        if pod["spec", "nodeName"]?.string != node {
            throw write.forbidden("node \(quoted) can only create pods with spec.nodeName set to itself")
        }
        if let problem = ownerProblem(pod, node, reader) { throw write.forbidden(problem) }
        if let kind = MirrorPodReferences.first(of: pod) {
            throw write.forbidden("node \(quoted) can not create pods that reference \(kind)")
        }
    }

    private func ownerProblem(_ pod: JSON, _ node: String, _ reader: any ObjectReader) -> String? {
        let quoted = Go.quote(node)
        let owners = pod.ownerReferences
        if owners.count > 1 { return "node \(quoted) can only create pods with a single owner reference set to itself" }
        guard let owner = owners.first, owner.apiVersion == "v1", owner.kind == "Node", owner["name"]?.string == node
        else { return "node \(quoted) can only create pods with an owner reference set to itself" }
        if owner["controller"]?.bool != true {
            return "node \(quoted) can only create pods with a controller owner reference set to itself"
        }
        if owner["blockOwnerDeletion"]?.bool == true {
            return "node \(quoted) must not set blockOwnerDeletion on an owner reference"
        }
        let uid = reader.get(.nodes, namespace: nil, name: node)?.uid ?? ""
        let ownerUID = owner["uid"]?.string ?? ""
        return uid == ownerUID ? nil : "node \(node) UID mismatch: expected \(ownerUID) got \(uid)"
    }

    private func checkPodStatus(_ write: WriteRequest, _ node: String) throws(StatusError) {
        let quoted = Go.quote(node)
        if write.old?["spec", "nodeName"]?.string != node {
            throw write.forbidden("node \(quoted) can only update pod status for pods with spec.nodeName set to itself")
        }
        guard let old = write.old else { return }
        if old.labels != write.object.labels {
            throw write.forbidden("node \(quoted) cannot update labels through pod status")
        }
        func isUnchanged(_ member: String) -> Bool {
            (old["status", member] ?? .null) == (write.object["status", member] ?? .null)
        }
        // The misspelling in the message is Kubernetes' own.
        if !isUnchanged("resourceClaimStatuses") {
            throw write.forbidden("node \(quoted) cannot update resource claim statues")
        }
        if !isUnchanged("extendedResourceClaimStatus") {
            throw write.forbidden("node \(quoted) cannot update extended resource claim status")
        }
    }

    private func checkEviction(_ write: WriteRequest, _ node: String, _ reader: any ObjectReader) throws(StatusError) {
        let pod = write.old ?? reader.get(.pods, namespace: write.attributes.namespace, name: write.attributes.name)
        if let pod, pod["spec", "nodeName"]?.string != node {
            throw write.forbidden("node \(node) can only evict pods with spec.nodeName set to itself")
        }
    }

    /// A kubelet reports only how far the resizing of a volume has come.
    private func checkClaimStatus(_ write: WriteRequest, _ node: String) throws(StatusError) {
        func protectedPart(_ claim: JSON) -> [JSON?] {
            var claim = claim
            for member in ["resourceVersion", "managedFields"] { claim["metadata", member] = nil }
            for member in ["capacity", "conditions", "allocatedResources", "allocatedResourceStatuses"] {
                claim["status", member] = nil
            }
            return [claim["metadata"], claim["spec"], claim["status"]]
        }
        guard let old = write.old, protectedPart(old) != protectedPart(write.object) else { return }
        throw write.forbidden(
            "node \(Go.quote(node)) is not allowed to update fields other than status.quantity and status.conditions")
    }

    /// Allows a node to request kubelet certificates only for its own name.
    private func checkCertificateRequest(_ write: WriteRequest, _ node: String) throws(StatusError) {
        let signers = ["kubernetes.io/kubelet-serving", "kubernetes.io/kube-apiserver-client-kubelet"]
        guard write.operation == .create, signers.contains(write.object["spec", "signerName"]?.string ?? "") else {
            return
        }
        let request: CertificateRequest
        do {
            let bytes = Base64.bytes(write.object["spec", "request"]?.string ?? "") ?? []
            request = try CertificateRequest(pem: String(decoding: bytes, as: UTF8.self))
        } catch {
            throw write.forbidden("unable to parse csr: \(error)")
        }
        if request.commonName != "system:node:\(node)" {
            throw write.forbidden("can only create a node CSR with CN=system:node:\(node)")
        }
    }

    private func checkNode(_ write: WriteRequest, _ node: String) throws(StatusError) {
        let name = Self.name(write)
        if name != node {
            throw write.forbidden("node \(Go.quote(node)) is not allowed to modify node \(Go.quote(name))")
        }
        try checkPodCIDRs(write, node)
        switch write.operation {
        case .create:
            let labels = KubeletLabels.restricted(write.object.labels.keys)
            if !labels.isEmpty {
                throw write.forbidden(
                    "node \(Go.quote(node)) is not allowed to set the following labels: "
                        + "\(labels.joined(separator: ", "))"
                )
            }
        case .update:
            guard let old = write.old else { return }
            if write.attributes.subresource.isEmpty && old["spec", "taints"] != write.object["spec", "taints"] {
                throw write.forbidden("node \(Go.quote(node)) is not allowed to modify taints")
            }
            if old.ownerReferences != write.object.ownerReferences {
                throw write.forbidden("node \(Go.quote(node)) is not allowed to modify ownerReferences")
            }
            let changedKeys = Self.changedKeys(old.labels, write.object.labels)
            let labels = KubeletLabels.restricted(changedKeys)
            if !labels.isEmpty {
                throw write.forbidden("is not allowed to modify labels: \(labels.joined(separator: ", "))")
            }
        default: return
        }
    }

    /// Only masters may assign pod CIDRs. A node that chose its own could attract other nodes' traffic.
    private func checkPodCIDRs(_ write: WriteRequest, _ node: String) throws(StatusError) {
        guard write.attributes.subresource.isEmpty, write.operation != .delete else { return }
        let requested = NodeRanges.podCIDRs(write.object["spec"])
        if requested.isEmpty || requested == NodeRanges.podCIDRs(write.old?["spec"]) { return }
        throw write.forbidden("node \(Go.quote(node)) is not allowed to set spec.podCIDR or spec.podCIDRs")
    }

    private static func changedKeys(_ old: [String: String], _ new: [String: String]) -> [String] {
        Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }.sorted()
    }

    private func checkLease(_ write: WriteRequest, _ node: String) throws(StatusError) {
        if write.attributes.namespace != "kube-node-lease" {
            throw write.forbidden("can only access leases in the \"kube-node-lease\" system namespace")
        }
        if Self.name(write) != node {
            throw write.forbidden("can only access node lease with the same name as the requesting node")
        }
    }
}
