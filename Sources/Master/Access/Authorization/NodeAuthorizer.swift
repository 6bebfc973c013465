// The Node authorizer, with Kubernetes' rules. A kubelet may access its own Node and Lease, the pods on it, and the
// Secrets, ConfigMaps, ServiceAccounts and volumes of those pods. The pods of a node come from the reader's index.
// Mirror pods grant no access.
import API
import Objects

package struct NodeAuthorizer: Sendable {
    /// The permissions of every node that do not depend on its pods.
    private let rules: [PolicyRule]
    private static let claims = GroupVersionResource("", "v1", "persistentvolumeclaims")
    private static let volumeAttachments = GroupVersionResource("storage.k8s.io", "v1", "volumeattachments")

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
        guard request.isResourceRequest else { return authorizeByStaticRules(request) }
        switch (request.group, request.resource) {
        case ("", "secrets"), ("", "configmaps"): return authorizeNamespacedRead(request, node, reader)
        case ("", "persistentvolumeclaims") where request.subresource == "status":
            guard ["update", "patch"].contains(request.verb) else {
                return noOpinion("can only get/update/patch this type")
            }
            return authorizeIfUsedByNode(request, node, reader)
        case ("", "persistentvolumeclaims"), ("", "persistentvolumes"), ("storage.k8s.io", "volumeattachments"):
            return authorizeGet(request, node, reader)
        case ("resource.k8s.io", "resourceclaims"): return authorizeGet(request, node, reader)
        case ("resource.k8s.io", "resourceslices"): return authorizeResourceSlice(request, node)
        case ("", "serviceaccounts"): return authorizeServiceAccount(request, node, reader)
        case ("coordination.k8s.io", "leases"): return authorizeLease(request, node)
        case ("storage.k8s.io", "csinodes"): return authorizeCSINode(request, node)
        case ("certificates.k8s.io", "podcertificaterequests"):
            return authorizePodCertificateRequest(request, node, reader)
        case ("", "nodes"): return authorizeNode(request, node)
        case ("", "pods"): return authorizePod(request, node, reader)
        default: return authorizeByStaticRules(request)
        }
    }

    private func authorizeByStaticRules(_ request: RequestAttributes) -> AuthorizationDecision {
        AuthorizationDecision(rules.contains { $0.allows(request) } ? .allowed : .noOpinion)
    }

    private func noOpinion(_ reason: String) -> AuthorizationDecision {
        AuthorizationDecision(.noOpinion, reason: reason)
    }

    /// The value that the request's field selector requires for `field`, if any. The selector is parsed exactly as the
    /// list request will parse it.
    private static func selectedValue(_ field: String, _ request: RequestAttributes) -> String? {
        if request.fieldSelector.isEmpty { return nil }
        do { return try FieldSelector(request.fieldSelector, for: nil).required(field) } catch { return nil }
    }
}

/// Objects that pods on the node use.
extension NodeAuthorizer {
    private func authorizeNamespacedRead(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        guard ["get", "list", "watch"].contains(request.verb) else {
            return noOpinion("can only read resources of this type")
        }
        if !request.subresource.isEmpty { return noOpinion("cannot read subresource") }
        if request.namespace.isEmpty { return noOpinion("can only read namespaced object of this type") }
        return authorizeIfUsedByNode(request, node, reader)
    }

    private func authorizeGet(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        if request.verb != "get" { return noOpinion("can only get individual resources of this type") }
        if !request.subresource.isEmpty { return noOpinion("cannot get subresource") }
        return authorizeIfUsedByNode(request, node, reader)
    }

    private func authorizeServiceAccount(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        if request.verb == "get" && request.subresource.isEmpty {
            return authorizeNamespacedRead(request, node, reader)
        }
        if request.verb != "create" || request.name.isEmpty {
            return noOpinion("can only create tokens for individual service accounts")
        }
        if request.subresource != "token" { return noOpinion("can only create token subresource of serviceaccount") }
        return authorizeIfUsedByNode(request, node, reader)
    }

    private func authorizeIfUsedByNode(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        if request.name.isEmpty { return noOpinion("No Object name found") }
        if isUsedByNode(request, node, reader) { return AuthorizationDecision(.allowed) }
        return noOpinion("no relationship found between node '\(node)' and this object")
    }

    /// Whether the requested object is assigned to the node, or a pod on the node refers to it.
    private func isUsedByNode(_ request: RequestAttributes, _ node: String, _ reader: any ObjectReader) -> Bool {
        let name = request.name
        // A node may read its own `PodFirewall` ConfigMap, although no pod refers to it.
        if request.resource == "configmaps", request.namespace == PodFirewall.namespace {
            if name == PodFirewall.name(of: node) { return true }
        }
        switch request.resource {
        case "pods":
            return reader.get(.pods, namespace: request.namespace, name: name)?["spec", "nodeName"]?.string == node
        case "volumeattachments":
            return reader.get(Self.volumeAttachments, namespace: nil, name: name)?["spec", "nodeName"]?.string == node
        case "podcertificaterequests":
            let certificateRequest = reader.get(.podCertificateRequests, namespace: request.namespace, name: name)
            return certificateRequest?["spec", "nodeName"]?.string == node
        case "resourceclaims" where isGeneratedForPodOnNode(request, node, reader): return true
        case "persistentvolumes": return usesVolume(node, reader) { $0.name == name }
        default: break
        }
        let isReferenced = podReferences(node, request.namespace, reader).contains { use in
            guard use.namespace == request.namespace else { return false }
            return switch request.resource {
            case "secrets": use.references.secrets.contains(name)
            case "configmaps": use.references.configMaps.contains(name)
            case "serviceaccounts": use.references.account == name
            case "resourceclaims": use.references.deviceClaims.contains(name)
            // The only resource left is persistentvolumeclaims.
            default: use.references.claims.contains(name)
            }
        }
        return isReferenced || (request.resource == "secrets" && isSecretOfUsedVolume(request, node, reader))
    }

    /// Whether a claim was generated from a template for a pod on this node. The pod's spec does not name such claims;
    /// they refer to the pod.
    private func isGeneratedForPodOnNode(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> Bool {
        let claim = reader.get(.resourceClaims, namespace: request.namespace, name: request.name)
        guard let owner = claim?.controllerReference, owner.kind == "Pod", let name = owner["name"]?.string,
            let pod = reader.get(.pods, namespace: request.namespace, name: name)
        else { return false }
        return pod.uid == owner["uid"]?.string && pod["spec", "nodeName"]?.string == node
    }

    /// Whether the requested Secret belongs to a PersistentVolume that a pod on the node uses, and is one that a
    /// kubelet needs to mount it.
    private func isSecretOfUsedVolume(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> Bool {
        usesVolume(node, reader) { volume in
            Self.secrets(of: volume).contains { $0.name == request.name && $0.namespace == request.namespace }
        }
    }

    /// The in-tree sources take a Secret without a namespace from that of the claim.
    private static func secrets(of volume: JSON) -> [(namespace: String?, name: String?)] {
        let spec: JSON = volume["spec"] ?? .null
        func orOfClaim(_ namespace: JSON?) -> String? {
            namespace?.string?.isEmpty == false ? namespace?.string : spec["claimRef", "namespace"]?.string
        }
        var secrets: [(namespace: String?, name: String?)] = []
        for member in ["nodeStageSecretRef", "nodePublishSecretRef", "nodeExpandSecretRef"] {
            secrets.append((spec["csi", member, "namespace"]?.string, spec["csi", member, "name"]?.string))
        }
        for source in ["iscsi", "flexVolume", "cinder", "cephfs", "rbd", "scaleIO", "storageos"] {
            let reference: JSON? = spec[source, "secretRef"]
            secrets.append((orOfClaim(reference?["namespace"]), reference?["name"]?.string))
        }
        secrets.append((orOfClaim(spec["azureFile", "secretNamespace"]), spec["azureFile", "secretName"]?.string))
        return secrets
    }

    /// Whether a pod on the node uses a PersistentVolume for which `isWanted` holds.
    private func usesVolume(_ node: String, _ reader: any ObjectReader, where isWanted: (JSON) -> Bool) -> Bool {
        podReferences(node, nil, reader).contains { use in
            use.references.claims.contains { claim in
                let claimObject = reader.get(Self.claims, namespace: use.namespace, name: claim)
                guard let name = claimObject?["spec", "volumeName"]?.string,
                    let volume = reader.get(.persistentVolumes, namespace: nil, name: name)
                else { return false }
                // A claim can name any volume, so the volume's own claim reference decides.
                return volume["spec", "claimRef", "namespace"]?.string == use.namespace
                    && volume["spec", "claimRef", "name"]?.string == claim && isWanted(volume)
            }
        }
    }

    /// The objects that the node's pods refer to. They come from the `PodIndex` or, while that is not ready, from a
    /// scan of the pods. `namespace` only narrows that scan (nil for all), so callers must still check the namespace.
    private func podReferences(_ node: String, _ namespace: String?, _ reader: any ObjectReader) -> [PodIndex.Use] {
        if let indexed = reader.uses(on: node) { return indexed }
        return reader.list(.pods, namespace: namespace).filter {
            $0["spec", "nodeName"]?.string == node && $0.annotations[ComponentPod.mirror] == nil
        }.map { ($0.namespace, PodReferences($0)) }
    }
}

/// Objects that belong to the node itself.
extension NodeAuthorizer {
    private func authorizeLease(_ request: RequestAttributes, _ node: String) -> AuthorizationDecision {
        guard ["get", "create", "update", "patch", "delete"].contains(request.verb) else {
            return noOpinion("can only get, create, update, patch, or delete a node lease")
        }
        guard request.namespace == "kube-node-lease" else {
            return noOpinion("can only access leases in the \"kube-node-lease\" system namespace")
        }
        if request.verb != "create" && request.name != node {
            return noOpinion("can only access node lease with the same name as the requesting node")
        }
        return AuthorizationDecision(.allowed)
    }

    private func authorizeCSINode(_ request: RequestAttributes, _ node: String) -> AuthorizationDecision {
        guard ["get", "create", "update", "patch", "delete"].contains(request.verb) else {
            return noOpinion("can only get, create, update, patch, or delete a CSINode")
        }
        if !request.subresource.isEmpty { return noOpinion("cannot authorize CSINode subresources") }
        if request.verb != "create" && request.name != node {
            return noOpinion("can only access CSINode with the same name as the requesting node")
        }
        return AuthorizationDecision(.allowed)
    }

    /// Authorizes a node's access to its own ResourceSlices. A kubelet deletes the slices of drivers that have left its
    /// node.
    private func authorizeResourceSlice(_ request: RequestAttributes, _ node: String) -> AuthorizationDecision {
        let isOwn = Self.selectedValue("spec.nodeName", request) == node
        if isOwn && ["list", "watch", "deletecollection"].contains(request.verb) {
            return AuthorizationDecision(.allowed)
        }
        return noOpinion("can only list/watch/deletecollection resourceslices with nodeName field selector")
    }

    /// Authorizes a node's access to PodCertificateRequests. NodeRestriction checks their content.
    private func authorizePodCertificateRequest(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        guard request.subresource.isEmpty else {
            return noOpinion("nodes may not access the status subresource of PodCertificateRequests")
        }
        switch request.verb {
        case "create": return AuthorizationDecision(.allowed)
        case "get": return authorizeIfUsedByNode(request, node, reader)
        case "list", "watch":
            if Self.selectedValue("spec.nodeName", request) == node { return AuthorizationDecision(.allowed) }
            return noOpinion("can only list/watch podcertificaterequests with nodeName field selector")
        default: return noOpinion("nodes may not \(request.verb) podcertificaterequests")
        }
    }

    /// Authorizes a node's access to Nodes. NodeRestriction checks that a kubelet writes only its own.
    private func authorizeNode(_ request: RequestAttributes, _ node: String) -> AuthorizationDecision {
        switch (request.subresource, request.verb) {
        case ("", "create"), ("", "update"), ("", "patch"), ("status", "update"), ("status", "patch"):
            return AuthorizationDecision(.allowed)
        case ("", "get"), ("", "list"), ("", "watch"):
            if request.name == node { return AuthorizationDecision(.allowed) }
            let target = request.name.isEmpty ? "all nodes" : "'\(request.name)'"
            return noOpinion("node '\(node)' cannot read \(target), only its own Node object")
        default: return AuthorizationDecision(.noOpinion)
        }
    }

    /// Authorizes a node's access to pods. NodeRestriction checks that a kubelet writes only pods on its own node.
    private func authorizePod(
        _ request: RequestAttributes, _ node: String, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        switch (request.subresource, request.verb) {
        case ("", "get"): return authorizeIfUsedByNode(request, node, reader)
        case ("", "list"), ("", "watch"):
            if Self.selectedValue("spec.nodeName", request) == node { return AuthorizationDecision(.allowed) }
            if !request.name.isEmpty { return authorizeIfUsedByNode(request, node, reader) }
            return noOpinion("can only list/watch pods with spec.nodeName field selector")
        case ("", "create"), ("", "delete"), ("status", "update"), ("status", "patch"), ("eviction", "create"):
            return AuthorizationDecision(.allowed)
        default: return AuthorizationDecision(.noOpinion)
        }
    }
}
