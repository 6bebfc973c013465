// Decides whether a joining machine gets a node certificate. It checks the token, an existing Node of that name, and
// recently issued certificates. A denial is written into the CertificateSigningRequest, where the machine reads it.

import API

struct JoinReview: Sendable {
    private static let userPrefix = "system:bootstrap:"
    /// The retry delay while another request for the same name is being decided.
    private static let busyRetryMilliseconds: Int64 = 100
    private static let retryMilliseconds: Int64 = 1000
    /// The interval between checks of a request that waits for an administrator.
    private static let pendingMilliseconds: Int64 = 60_000
    /// The approval sets this to `false`. It turns `true` when the Node has registered, which holds the name from then
    /// on, and frees it when it is deleted. A request that somebody else has approved stays without it.
    private static let registeredAnnotation: String = "tern.local/registered"

    let caches: Caches
    /// The last heartbeat of each node.
    let health: Locked<NodeHealth>
    /// The node names that recently got a certificate or are being decided now.
    let names = Locked(GrantedNames())

    init(_ setup: ControllerSetup) {
        caches = setup.caches
        health = setup.health
    }

    /// Resets the state when this master becomes leader.
    func reset() { names.withLock { $0 = GrantedNames() } }

    func registerHandlers() {
        caches.nodes.onChange { [names] key, _, new in
            if new == nil { names.withLock { $0.forget(node: key) } }
        }
        caches.signingRequests.onChange { [names] _, old, new in
            if new == nil, let old { names.withLock { $0.forget(request: old.uid) } }
        }
    }

    /// Whether the node that asks for a certificate has a Node object.
    /// The result is meaningful only for a request from a user `system:node:NAME`.
    func isRegistered(_ request: JSON) -> Bool {
        let user = request["spec", "username"]?.string ?? ""
        return caches.nodes.get(String(user.dropFirst(SignerRules.nodePrefix.count))) != nil
    }

    /// The live nodes that have this address, oldest first. The address belongs to the oldest.
    func nodes(at address: String, now: Int64) -> [String] {
        caches.nodes.values("ip:\(IPAddress(address)?.description ?? address)")
            .filter { liveness($0, now)?.holdsItsName == true }
            .sorted { ($0.createdAt, $0.name) < ($1.createdAt, $1.name) }.map(\.name)
    }

    /// Returns the node's liveness, or nil if no kubelet has ever reported for this Node, so that no machine holds its
    /// name.
    private func liveness(_ node: NodeView, _ now: Int64) -> KnownNode? {
        guard let ready = node.conditions["Ready"], ready.reason != NodeLifecyclePlan.neverReported else { return nil }
        // A new leader has no heartbeats from before its term, so the age of the `unreachable` taint also counts as
        // silence.
        let taint = node.taints.first { $0.taint.key == NodeLifecyclePlan.unreachable }
        let taintAge = ready.status == "Unknown" ? taint?.since.map { now &- $0 } : nil
        return KnownNode(
            name: node.name, address: node.internalAddress, isReady: ready.status == "True",
            silence: max(taintAge ?? 0, health.withLock { $0.silence(of: node.name, now: MonotonicClock.milliseconds) })
        )
    }

    /// Approves or denies the request of a machine for the client certificate of the node `name`.
    /// `message` is the message of the Approved condition.
    func decide(
        _ request: JSON, _ name: String, _ authority: CertificateAuthority, _ message: String, _ leader: ActingLeader
    ) async -> ReconcileResult {
        guard names.withLock({ $0.begin(name) }) else {
            return ReconcileResult(requeueAfter: Self.busyRetryMilliseconds)
        }
        defer { names.withLock { $0.end(name) } }
        do throws(StatusError) {
            try await loadEarlierGrants(authority, leader)
            let now = leader.now()
            let node = caches.nodes.get(name).flatMap { liveness($0, now) }
            let grant = names.withLock { $0.grant(for: name, now: now) }
            var refusal = NodeNamePlan.refusal(
                name, for: request, node: node, grant: grant, taken: authority.taken(), now: now)
            if refusal == nil { refusal = try await consumeToken(request, name, authority, leader) }
            if let refusal {
                // Deny only requests that used a bootstrap token. Others stay pending, so that an administrator can
                // approve them.
                guard Self.token(of: request) != nil else {
                    return ReconcileResult(requeueAfter: Self.pendingMilliseconds)
                }
                return await leader.perform([CertificatePlan.deny(request, refusal, now: now)])
            }
            names.withLock { $0.record(GrantedNames.Grant(request, at: now), for: name) }
            let marked = Self.marked(request, isRegistered: false)
            return await leader.perform([CertificatePlan.approve(marked, message, now: now)])
        } catch {
            return ReconcileResult(requeueAfter: Self.retryMilliseconds)
        }
    }

    /// Ends the reservation of an issued request for the node `name` once that node has registered, so that no later
    /// leader takes it up again. Returns nil if there is no such reservation to end.
    func handOver(_ request: JSON, to name: String, _ leader: ActingLeader) async -> ReconcileResult? {
        let now = leader.now()
        guard Self.reservesName(request, now: now), Self.isRegistered(markOf: request) == false else { return nil }
        guard let node = caches.nodes.get(name), node.createdAt >= request.createdAt, liveness(node, now) != nil else {
            return ReconcileResult(requeueAfter: Self.retryMilliseconds)
        }
        names.withLock { $0.forget(request: request.uid) }
        return await leader.perform([.update(.certificateSigningRequests, Self.marked(request, isRegistered: true))])
    }

    private static func marked(_ request: JSON, isRegistered: Bool) -> JSON {
        var marked = request
        marked["metadata", "annotations", registeredAnnotation] = .string("\(isRegistered)")
        return marked
    }

    private static func isRegistered(markOf request: JSON) -> Bool? {
        request.annotations[registeredAnnotation].flatMap { Bool($0) }
    }

    private static func reservesName(_ request: JSON, now: Int64) -> Bool {
        request.condition("Approved") != nil && now &- request.createdAt < KnownNode.reservationMilliseconds
            && isRegistered(markOf: request) != true
    }

    /// Loads the certificates that earlier leaders issued.
    private func loadEarlierGrants(_ authority: CertificateAuthority, _ leader: ActingLeader) async throws(StatusError)
    {
        if names.withLock({ $0.hasLoadedEarlierGrants }) { return }
        let now = leader.now()
        let all = try await leader.client.list(.certificateSigningRequests, namespace: nil, ListOptions()).items
        let grants = all.compactMap { request -> (node: String, grant: GrantedNames.Grant)? in
            guard Self.reservesName(request, now: now),
                let identity = authority.inspect(request["spec", "request"]?.string ?? ""),
                let node = CertificatePlan.joiningNode(request, identity)
            else { return nil }
            return (node, GrantedNames.Grant(request, at: request.createdAt))
        }
        names.withLock { $0.recordEarlier(grants) }
    }

    /// Checks the request's bootstrap token, and records the use if the token has a limited number of uses. Returns the
    /// reason for a denial, or nil if the token allows the request.
    private func consumeToken(
        _ request: JSON, _ name: String, _ authority: CertificateAuthority, _ leader: ActingLeader
    ) async throws(StatusError) -> String? {
        guard let id = Self.token(of: request) else { return nil }
        guard let secret = try await secret("bootstrap-token-\(id)", leader) else { return "the token was deleted" }
        // The Secret that `masterTicket` names exists only for a token with which masters join.
        if try await self.secret(authority.masterTicket(id), leader) != nil {
            return "the token is for masters: 'tern token create --join worker' on a master prints a worker's command"
        }
        let limits = TokenLimits(secret)
        if let refusal = limits.refusal(of: request.uid, for: name) { return refusal }
        if let updatedSecret = limits.recordingUse(request.uid, in: secret) {
            _ = try await leader.client.update(
                .secrets, namespace: updatedSecret.namespace, name: updatedSecret.name, updatedSecret)
        }
        return nil
    }

    /// The ID of the bootstrap token that authenticated the request; nil if the request came from another user.
    private static func token(of request: JSON) -> String? {
        let user = request["spec", "username"]?.string ?? ""
        return user.hasPrefix(userPrefix) ? String(user.dropFirst(userPrefix.count)) : nil
    }

    private func secret(_ name: String, _ leader: ActingLeader) async throws(StatusError) -> JSON? {
        try await leader.client.find(.secrets, namespace: "kube-system", name: name)
    }
}
