// The Node authorizer, with Kubernetes' rules. A kubelet may access its own Node and Lease, the pods on it, and the
// Secrets, ConfigMaps, ServiceAccounts and volumes of those pods. The pods of a node come from the reader's index.
// Mirror pods grant no access.
import API
import Objects

package struct NodeAuthorizer: Sendable {
    /// The permissions of every node that do not depend on its pods.
    private let rules: [PolicyRule]
    private static let claims = GroupVersionResource("", "v1", "persistentvolumeclaims")
    private static let attachments = GroupVersionResource("storage.k8s.io", "v1", "volumeattachments")

    package init(rules: [PolicyRule]) {
        self.rules = rules
    }

    /// The node's name when the user is a kubelet.
    package static func node(_ user: UserInfo) -> String? {
        guard user.groups.contains("system:nodes"), user.name.hasPrefix("system:node:") else { return nil }
        let name = String(user.name.dropFirst("system:node:".count))
        return name.isEmpty ? nil : name
    }

    package func authorize(_ request: RequestAttributes, reader: any ObjectReader) -> AuthorizationDecision {
        guard let node = Self.node(request.user) else { return AuthorizationDecision(.noOpinion) }
        guard request.isResourceRequest else { return byRules(request) }
        switch (request.group, request.resource) {
        case ("", "secrets"), ("", "configmaps"): return readNamespaced(request, node, reader)
        case ("", "persistentvolumeclaims") where request.subresource == "status":
            guard ["update", "patch"].contains(request.verb) else {
                return refuse("can only get/update/patch this type")
            }
            return related(request, node, reader)
        case ("", "persistentvolumeclaims"), ("", "persistentvolumes"), ("storage.k8s.io", "volumeattachments"):
            return get(request, node, reader)
        case ("resource.k8s.io", "resourceclaims"): return get(request, node, reader)
        case ("resource.k8s.io", "resourceslices"): return ownSlices(request, node)
        case ("", "serviceaccounts"): return account(request, node, reader)
        case ("coordination.k8s.io", "leases"): return lease(request, node)
        case ("storage.k8s.io", "csinodes"): return ownCSINode(request, node)
        case ("certificates.k8s.io", "podcertificaterequests"): return podCertificate(request, node, reader)
        case ("", "nodes"): return ownNode(request, node)
        case ("", "pods"): return ownPods(request, node, reader)
        default: return byRules(request)
        }
    }

    private func byRules(_ request: RequestAttributes) -> AuthorizationDecision {
        AuthorizationDecision(rules.contains { $0.allows(request) } ? .allowed : .noOpinion)
    }

    private func refuse(_ reason: String) -> AuthorizationDecision { AuthorizationDecision(.noOpinion, reason: reason) }

    /// The value that the request's field selector requires for `field`, if any. The selector is parsed exactly as the
    /// list request will parse it.
    private static func field(_ field: String, _ request: RequestAttributes) -> String? {
        if request.fieldSelector.isEmpty { return nil }
        do { return try FieldSelector(request.fieldSelector, for: nil).required(field) } catch { return nil }
    }
}

/// Objects that pods on the node use.
extension NodeAuthorizer {
    private func readNamespaced(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        guard ["get", "list", "watch"].contains(request.verb) else {
            return refuse("can only read resources of this type")
        }
        if !request.subresource.isEmpty { return refuse("cannot read subresource") }
        if request.namespace.isEmpty { return refuse("can only read namespaced object of this type") }
        return related(request, node, reader)
    }

    private func get(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        if request.verb != "get" { return refuse("can only get individual resources of this type") }
        if !request.subresource.isEmpty { return refuse("cannot get subresource") }
        return related(request, node, reader)
    }

    private func account(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        if request.verb == "get" && request.subresource.isEmpty { return readNamespaced(request, node, reader) }
        if request.verb != "create" || request.name.isEmpty {
            return refuse("can only create tokens for individual service accounts")
        }
        if request.subresource != "token" { return refuse("can only create token subresource of serviceaccount") }
        return related(request, node, reader)
    }

    private func related(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        if request.name.isEmpty { return refuse("No Object name found") }
        if isUsed(request, node, reader) { return AuthorizationDecision(.allowed) }
        return refuse("no relationship found between node '\(node)' and this object")
    }

    private func isUsed(_ request: RequestAttributes, _ node: String, _ reader: any ObjectReader) -> Bool {
        let name = request.name
        if request.resource == "configmaps", request.namespace == PodFirewall.namespace {
            if name == PodFirewall.name(of: node) { return true }
        }
        switch request.resource {
        case "pods":
            return reader.get(.pods, namespace: request.namespace, name: name)?["spec", "nodeName"]?.string == node
        case "volumeattachments":
            return reader.get(Self.attachments, namespace: nil, name: name)?["spec", "nodeName"]?.string == node
        case "podcertificaterequests":
            let found = reader.get(.podCertificateRequests, namespace: request.namespace, name: name)
            return found?["spec", "nodeName"]?.string == node
        case "resourceclaims" where isMadeForPod(request, node, reader): return true
        case "persistentvolumes":
            return uses(node, nil, reader).contains { use in
                use.references.claims.contains { claim in
                    reader.get(Self.claims, namespace: use.namespace, name: claim)?["spec", "volumeName"]?.string
                        == name
                }
            }
        default: break
        }
        let isNamed = uses(node, request.namespace, reader).contains { use in
            guard use.namespace == request.namespace else { return false }
            return switch request.resource {
            case "secrets": use.references.secrets.contains(name)
            case "configmaps": use.references.configMaps.contains(name)
            case "serviceaccounts": use.references.account == name
            case "resourceclaims": use.references.deviceClaims.contains(name)
            default: use.references.claims.contains(name)
            }
        }
        return isNamed || (request.resource == "secrets" && isOfVolume(request, node, reader))
    }

    /// Whether a claim was generated from a template for a pod on this node. The pod's spec does not name such claims;
    /// they refer to the pod.
    private func isMadeForPod(_ request: RequestAttributes, _ node: String, _ reader: any ObjectReader) -> Bool {
        let claim = reader.get(.resourceClaims, namespace: request.namespace, name: request.name)
        guard let owner = claim?.controllerReference, owner.kind == "Pod", let name = owner["name"]?.string,
            let pod = reader.get(.pods, namespace: request.namespace, name: name)
        else { return false }
        return pod.uid == owner["uid"]?.string && pod["spec", "nodeName"]?.string == node
    }

    /// Whether the requested Secret is a CSI Secret of a PersistentVolume that a pod on the node uses. The kubelet
    /// passes such Secrets to the driver.
    private func isOfVolume(_ request: RequestAttributes, _ node: String, _ reader: any ObjectReader) -> Bool {
        uses(node, nil, reader).contains { use in
            use.references.claims.contains { claim in
                let bound = reader.get(Self.claims, namespace: use.namespace, name: claim)
                guard let name = bound?["spec", "volumeName"]?.string,
                    let volume = reader.get(.persistentVolumes, namespace: nil, name: name),
                    let source = volume["spec", "csi"],
                    // A claim can name any volume, so the volume's own claim reference decides.
                    volume["spec", "claimRef", "namespace"]?.string == use.namespace,
                    volume["spec", "claimRef", "name"]?.string == claim
                else { return false }
                return ["nodeStageSecretRef", "nodePublishSecretRef", "nodeExpandSecretRef"].contains { member in
                    source[member]?["name"]?.string == request.name
                        && source[member]?["namespace"]?.string == request.namespace
                }
            }
        }
    }

    /// The objects that the node's pods refer to. They come from the `PodIndex` or, while that is not ready, from a
    /// scan of the pods.
    private func uses(_ node: String, _ namespace: String?, _ reader: any ObjectReader) -> [PodIndex.Use] {
        if let known = reader.uses(on: node) { return known }
        return reader.list(.pods, namespace: namespace).filter {
            $0["spec", "nodeName"]?.string == node && $0.annotations[ComponentPod.mirror] == nil
        }.map { ($0.namespace, PodReferences($0)) }
    }
}

/// Objects that belong to the node itself.
extension NodeAuthorizer {
    private func lease(_ request: RequestAttributes, _ node: String) -> AuthorizationDecision {
        guard ["get", "create", "update", "patch", "delete"].contains(request.verb) else {
            return refuse("can only get, create, update, patch, or delete a node lease")
        }
        guard request.namespace == "kube-node-lease" else {
            return refuse("can only access leases in the \"kube-node-lease\" system namespace")
        }
        if request.verb != "create" && request.name != node {
            return refuse("can only access node lease with the same name as the requesting node")
        }
        return AuthorizationDecision(.allowed)
    }

    private func ownCSINode(_ request: RequestAttributes, _ node: String) -> AuthorizationDecision {
        guard ["get", "create", "update", "patch", "delete"].contains(request.verb) else {
            return refuse("can only get, create, update, patch, or delete a CSINode")
        }
        if !request.subresource.isEmpty { return refuse("cannot authorize CSINode subresources") }
        if request.verb != "create" && request.name != node {
            return refuse("can only access CSINode with the same name as the requesting node")
        }
        return AuthorizationDecision(.allowed)
    }

    /// Authorizes a node's access to its own ResourceSlices. A kubelet deletes the slices of drivers that have left its
    /// node.
    private func ownSlices(_ request: RequestAttributes, _ node: String) -> AuthorizationDecision {
        let isOwn = Self.field("spec.nodeName", request) == node
        if isOwn && ["list", "watch", "deletecollection"].contains(request.verb) {
            return AuthorizationDecision(.allowed)
        }
        return refuse("can only list/watch/deletecollection resourceslices with nodeName field selector")
    }

    /// Authorizes a node's access to PodCertificateRequests. NodeRestriction checks their content.
    private func podCertificate(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        guard request.subresource.isEmpty else {
            return refuse("nodes may not access the status subresource of PodCertificateRequests")
        }
        switch request.verb {
        case "create": return AuthorizationDecision(.allowed)
        case "get": return related(request, node, reader)
        case "list", "watch":
            if Self.field("spec.nodeName", request) == node { return AuthorizationDecision(.allowed) }
            return refuse("can only list/watch podcertificaterequests with nodeName field selector")
        default: return refuse("nodes may not \(request.verb) podcertificaterequests")
        }
    }

    /// Authorizes a node's access to Nodes. NodeRestriction checks that a kubelet writes only its own.
    private func ownNode(_ request: RequestAttributes, _ node: String) -> AuthorizationDecision {
        switch (request.subresource, request.verb) {
        case ("", "create"), ("", "update"), ("", "patch"), ("status", "update"), ("status", "patch"):
            return AuthorizationDecision(.allowed)
        case ("", "get"), ("", "list"), ("", "watch"):
            if request.name == node { return AuthorizationDecision(.allowed) }
            let what = request.name.isEmpty ? "all nodes" : "'\(request.name)'"
            return refuse("node '\(node)' cannot read \(what), only its own Node object")
        default: return AuthorizationDecision(.noOpinion)
        }
    }

    /// Authorizes a node's access to pods. NodeRestriction checks that a kubelet writes only pods on its own node.
    private func ownPods(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        switch (request.subresource, request.verb) {
        case ("", "get"): return related(request, node, reader)
        case ("", "list"), ("", "watch"):
            if Self.field("spec.nodeName", request) == node { return AuthorizationDecision(.allowed) }
            if !request.name.isEmpty { return related(request, node, reader) }
            return refuse("can only list/watch pods with spec.nodeName field selector")
        case ("", "create"), ("", "delete"), ("status", "update"), ("status", "patch"), ("eviction", "create"):
            return AuthorizationDecision(.allowed)
        default: return AuthorizationDecision(.noOpinion)
        }
    }
}
