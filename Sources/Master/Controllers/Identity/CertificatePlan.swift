// The controller of CertificateSigningRequests: approves valid kubelet requests, signs approved requests, and deletes
// old ones. It has no keys or X.509 code; the master passes in closures that parse and sign a request.

import API

package enum CertificatePlan {
    package static let clientSigner = "kubernetes.io/kube-apiserver-client-kubelet"
    package static let servingSigner = "kubernetes.io/kubelet-serving"
    package static let apiClientSigner = "kubernetes.io/kube-apiserver-client"
    static let signers: Set<String> = [clientSigner, servingSigner, apiClientSigner]

    /// The subresource whose permission lets a joining machine request the client certificate of any node.
    static let joinSubresource = "nodeclient"

    /// An automatic decision about a request. With `ask`, the request is approved only if a SubjectAccessReview for the
    /// subresource allows it; with `now`, it is approved at once.
    package enum Approval: Sendable, Hashable {
        case ask(subresource: String, message: String)
        case now(message: String)
        case deny(message: String)
    }

    /// Decides a request automatically. Returns nil if the request is already decided or is left to an administrator.
    /// `nodesAt` returns the live nodes that have an address, starting with the address's owner. `isJoining` is true if
    /// the requesting node is not registered yet.
    /// `identity` is the parsed `spec.request`, or nil if that is invalid. `approvesServing` enables the approval of
    /// serving certificates. `taken` holds the names and addresses of masters and Services.
    package static func approval(
        _ request: JSON, _ identity: RequestedIdentity?, approvesServing: Bool, taken: TakenNames = TakenNames(),
        isJoining: Bool = false, nodesAt: (_ address: String) -> [String] = { _ in [] }
    ) -> Approval? {
        guard let identity, request.condition("Approved") == nil, request.condition("Denied") == nil else { return nil }
        let signer = request["spec", "signerName"]?.string ?? ""
        guard signer == clientSigner || signer == servingSigner,
            SignerRules.refusal(of: identity, usages: usages(request), signer: signer) == nil
        else { return nil }
        let isSelfRequest = request["spec", "username"]?.string == identity.commonName
        if signer == clientSigner {
            let requester = isSelfRequest ? "self kubelet" : "kubelet"
            return .ask(
                subresource: isSelfRequest ? "selfnodeclient" : joinSubresource,
                message: "Auto approving \(requester) client certificate after SubjectAccessReview.")
        }
        let node = node(identity)
        guard approvesServing, isSelfRequest, !node.isEmpty, !taken.names.contains(node.lowercased()),
            identity.dnsNames.allSatisfy({ $0 == node })
        else { return nil }
        guard let problem = foreignAddressError(identity, node, taken, nodesAt) else {
            return .now(message: "Auto approving kubelet serving certificate of the node itself.")
        }
        // Deny a joining machine, which is waiting for a decision. Leave a registered node's request pending, so that
        // an administrator can still approve it.
        return isJoining ? .deny(message: problem) : nil
    }

    /// Returns an error message if a requested address belongs to another server or node. A certificate with that
    /// address would let the node impersonate the server.
    private static func foreignAddressError(
        _ identity: RequestedIdentity, _ node: String, _ taken: TakenNames, _ nodesAt: (String) -> [String]
    ) -> String? {
        for address in identity.addresses {
            if let owner = taken.owner(of: address, for: node) { return "the address \(address) belongs to \(owner)" }
            if let owner = nodesAt(address).first, owner != node {
                return "the address \(address) belongs to the node \(owner). If that node is gone, run "
                    + "'kubectl delete node \(owner)' first"
            }
        }
        return nil
    }

    /// The node name in a common name `system:node:NAME`.
    private static func node(_ identity: RequestedIdentity) -> String {
        String(identity.commonName.dropFirst(SignerRules.nodePrefix.count))
    }

    /// The node for which a joining machine requests a client certificate; nil for other requests.
    static func joiningNode(_ request: JSON, _ identity: RequestedIdentity) -> String? {
        guard request["spec", "signerName"]?.string == clientSigner,
            identity.commonName.hasPrefix(SignerRules.nodePrefix),
            request["spec", "username"]?.string != identity.commonName
        else { return nil }
        return node(identity)
    }

    static func usages(_ request: JSON) -> [String] { (request["spec", "usages"]?.elements ?? []).compactMap(\.string) }

    /// Builds the SubjectAccessReview that checks whether the requesting user may create this subresource.
    package static func review(_ request: JSON, subresource: String) -> JSON {
        let spec = request["spec"] ?? .null
        var review: JSON = [
            "resourceAttributes": [
                "group": "certificates.k8s.io", "version": "*", "resource": "certificatesigningrequests",
                "verb": "create",
                "subresource": .string(subresource)
            ]
        ]
        review["user"] = spec["username"]
        review["uid"] = spec["uid"]
        review["groups"] = spec["groups"]
        review["extra"] = spec["extra"]
        return ["apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": review]
    }

    package static func approve(_ request: JSON, _ message: String, now: Int64) -> Change {
        recordDecision("Approved", "AutoApproved", request, message, now)
    }

    package static func deny(_ request: JSON, _ message: String, now: Int64) -> Change {
        recordDecision("Denied", "AutoDenied", request, message, now)
    }

    private static func recordDecision(
        _ type: String, _ reason: String, _ request: JSON, _ message: String, _ now: Int64
    ) -> Change {
        var object = request
        var conditions = request["status", "conditions"]?.elements ?? []
        var condition = Conditions.make(type, "True", reason, message, now: now, updated: true)
        condition["lastTransitionTime"] = .string(Timestamp.seconds(now))
        conditions.append(condition)
        object["status", "conditions"] = .array(conditions)
        return .update(.certificateSigningRequests, object, subresource: "approval")
    }

    /// Whether the request is approved, for one of this controller's signers, and has no certificate yet.
    static func needsSignature(_ request: JSON) -> Bool {
        signers.contains(request["spec", "signerName"]?.string ?? "") && request.condition("Approved") != nil
            && request.condition("Denied") == nil && request.condition("Failed") == nil
            && (request["status", "certificate"]?.string ?? "").isEmpty
    }

    private static let hourMilliseconds: Int64 = 3_600_000
    private static let dayMilliseconds: Int64 = 86_400_000

    /// Whether the request is neither approved nor denied nor failed.
    static func isPending(_ request: JSON) -> Bool {
        ["Approved", "Denied", "Failed"].allSatisfy { request.condition($0) == nil }
    }

    /// The time at which a request is deleted, in milliseconds since 1970: an hour after its denial, its failure or,
    /// if it has a certificate, its approval. A request that waits for a decision or for its signer gets a day.
    package static func expiry(_ request: JSON) -> Int64 {
        let isIssued = !(request["status", "certificate"]?.string ?? "").isEmpty
        let lifetimes = [
            ("Approved", isIssued ? hourMilliseconds : dayMilliseconds), ("Denied", hourMilliseconds),
            ("Failed", hourMilliseconds)
        ]
        let expiries = lifetimes.compactMap { type, lifetime -> Int64? in
            guard let condition = request.condition(type) else { return nil }
            // The approving client sets this time, and its clock may be behind.
            let decidedAt = Timestamp.milliseconds(condition["lastUpdateTime"]?.string ?? "") ?? 0
            return max(decidedAt, request.createdAt) &+ lifetime
        }
        return expiries.min() ?? request.createdAt &+ dayMilliseconds
    }
}

/// The controller loop that reviews, approves and signs requests.
struct CertificateController: Sendable {
    /// The interval between checks of an undecided request.
    private static let recheckMilliseconds: Int64 = 60_000

    let authority: CertificateAuthority
    /// The further checks for a joining machine: its token, and whether its name and addresses are free.
    let joins: JoinReview

    func reconcile(_ request: JSON, _ leader: ActingLeader) async -> ReconcileResult {
        let remaining = CertificatePlan.expiry(request) &- leader.now()
        if remaining < 0 {
            return await leader.perform([
                .delete(.certificateSigningRequests, Target(request), DeleteOptions(uid: request.uid))
            ])
        }
        let encodedRequest = request["spec", "request"]?.string ?? ""
        let identity = authority.inspect(encodedRequest)
        let joiningNodeName = identity.flatMap { CertificatePlan.joiningNode(request, $0) }
        let now = leader.now()
        let approval = CertificatePlan.approval(
            request, identity, approvesServing: authority.approvesServing, taken: authority.taken(),
            isJoining: !joins.isRegistered(request), nodesAt: { joins.nodes(at: $0, now: now) })
        switch approval {
        case .now(let message):
            return await leader.perform([CertificatePlan.approve(request, message, now: leader.now())])
        case .ask(let subresource, let message):
            guard await isAllowed(request, subresource, leader) else {
                return ReconcileResult(requeueAfter: Self.recheckMilliseconds)
            }
            if let joiningNodeName { return await joins.decide(request, joiningNodeName, authority, message, leader) }
            return await leader.perform([CertificatePlan.approve(request, message, now: leader.now())])
        case .deny(let message):
            return await leader.perform([CertificatePlan.deny(request, message, now: leader.now())])
        case nil: break
        }
        guard CertificatePlan.needsSignature(request) else {
            if let joiningNodeName, let result = await joins.handOver(request, to: joiningNodeName, leader) {
                return result
            }
            // Recheck a pending request regularly, because the requested address may become free.
            let recheck = CertificatePlan.isPending(request) ? Self.recheckMilliseconds : .max
            return ReconcileResult(requeueAfter: min(remaining + 1000, recheck))
        }
        return await sign(request, encodedRequest, leader)
    }

    private func isAllowed(_ request: JSON, _ subresource: String, _ leader: ActingLeader) async -> Bool {
        let reviews = GroupVersionResource("authorization.k8s.io", "v1", "subjectaccessreviews")
        do throws(StatusError) {
            let answer = try await leader.client.create(
                reviews, namespace: nil, CertificatePlan.review(request, subresource: subresource))
            return answer["status", "allowed"]?.bool ?? false
        } catch {
            return false
        }
    }

    private func sign(_ request: JSON, _ encodedRequest: String, _ leader: ActingLeader) async -> ReconcileResult {
        let usages = CertificatePlan.usages(request)
        var object = request
        do {
            let certificate = try await authority.sign(
                encodedRequest, request["spec", "signerName"]?.string ?? "", usages,
                request["spec", "expirationSeconds"]?.int)
            object["status", "certificate"] = .string(certificate)
        } catch {
            var conditions = request["status", "conditions"]?.elements ?? []
            conditions.append(
                Conditions.make(
                    "Failed", "True", "SignerValidationFailure", "\(error)", now: leader.now(), updated: true))
            object["status", "conditions"] = .array(conditions)
        }
        return await leader.perform([.updateStatus(.certificateSigningRequests, object)])
    }
}
