// The controller of Secrets of type `kubernetes.io/service-account-token`. It fills them with a token that never
// expires, the cluster's CA and the namespace, and deletes them with their account. The token is valid only while the
// Secret and the account exist: the API server looks both up each time. The master passes in a closure that signs
// tokens.

import API

package enum AccountTokenPlan {
    /// The claims of a token that is bound to its Secret and never expires.
    package static func claims(_ secret: JSON, account: Target) -> JSON {
        let prefix = "kubernetes.io/serviceaccount"
        return .object(
            JSONObject(uniqueMembers: [
                .init(key: "iss", value: "kubernetes/serviceaccount"),
                .init(key: "\(prefix)/namespace", value: .string(account.namespace)),
                .init(key: "\(prefix)/secret.name", value: .string(secret.name)),
                .init(key: "\(prefix)/service-account.name", value: .string(account.name)),
                .init(key: "\(prefix)/service-account.uid", value: .string(account.uid)),
                .init(key: "sub", value: .string("system:serviceaccount:\(account.namespace):\(account.name)"))
            ]))
    }

    /// Returns the Secret with its missing data added. `headers` holds the JWT headers of the trusted signing keys; a
    /// token with any other header is replaced.
    /// `authority` is the cluster's CA as PEM; if it is empty, `ca.crt` is left alone.
    package static func filled(
        _ secret: JSON, account: Target, authority: String, headers: Set<String> = [], sign: (JSON) throws -> String
    ) rethrows -> JSON {
        var object = secret
        func isMissing(_ key: String) -> Bool { (secret["data", key]?.string ?? "").isEmpty }
        if !authority.isEmpty { object["data", "ca.crt"] = .string(Base64.encode(Array(authority.utf8))) }
        if isMissing("namespace") {
            object["data", "namespace"] = .string(Base64.encode(Array(secret.namespace.utf8)))
        }
        if isMissing("token") || !(headers.isEmpty || headers.contains(AccountToken.header(secret))) {
            object["data", "token"] = .string(
                Base64.encode(Array(try sign(claims(secret, account: account)).utf8)))
        }
        object["metadata", "annotations", AccountToken.nameAnnotation] = .string(account.name)
        object["metadata", "annotations", AccountToken.uidAnnotation] = .string(account.uid)
        return object
    }

    /// Returns the ServiceAccount without its reference to a deleted Secret, or nil if it has no such reference.
    package static func withoutReference(_ account: JSON, to secret: String) -> JSON? {
        let references = account["secrets"]?.elements ?? []
        let kept = references.filter { $0["name"]?.string != secret }
        if kept.count == references.count { return nil }
        var changed = account
        changed["secrets"] = .array(kept)
        return changed
    }
}

struct AccountTokenLoop: ControllerArea {
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        let options = setup.options
        self.caches = caches
        loop = Loop(
            "serviceaccount-token-controller", setup,
            seed: { options.signToken == nil ? [] : caches.accountTokens.keys }
        ) { key, leader in
            guard let sign = options.signToken else { return ReconcileResult() }
            return await AccountTokenController(
                caches: caches, authority: options.rootCA, headers: options.tokenHeaders, sign: sign
            ).reconcile(key, leader)
        }
    }

    func registerHandlers() {
        caches.accountTokens.onChange { [loop] key, old, new in
            if new != nil { return loop.enqueue(key) }
            if let old {
                let path = "\(old.target.namespace)/\(old.account)/\(old.target.name)"
                loop.enqueue(AccountTokenController.deletedKeyPrefix + path)
            }
        }
        caches.serviceAccounts.onChange { [loop, caches] key, old, new in
            if old == nil || old?.uid == new?.uid { return }
            for token in caches.accountTokens.values(AccountToken.accountKey(key)) { loop.enqueue(token.key) }
        }
    }
}

/// Reconciles one token Secret. The caches may lag, so it asks the API server for a missing ServiceAccount before
/// deleting the Secret, and for the Secret before filling it.
struct AccountTokenController: Sendable {
    /// The prefix of the queue key for a deleted Secret: `gone:namespace/account/secret`.
    static let deletedKeyPrefix = "gone:"
    private static let retryMilliseconds: Int64 = 1000

    let caches: Caches
    /// The cluster's CA as PEM.
    let authority: String
    /// The JWT headers of the trusted signing keys; if empty, any token is accepted.
    let headers: Set<String>
    let sign: @Sendable (_ claims: JSON) throws -> String

    func reconcile(_ key: String, _ leader: ActingLeader) async -> ReconcileResult {
        do throws(StatusError) {
            if key.hasPrefix(Self.deletedKeyPrefix) {
                return try await removeSecretReference(key.dropFirst(Self.deletedKeyPrefix.count), leader)
            }
            guard let token = caches.accountTokens.get(key) else { return ReconcileResult() }
            guard let account = try await account(of: token, leader) else {
                return await leader.perform([.delete(.secrets, token.target, DeleteOptions(uid: token.target.uid))])
            }
            if token.isFilled(authority: authority, headers: headers) { return ReconcileResult() }
            return try await fill(token, account, leader)
        } catch {
            return ReconcileResult(requeueAfter: error.isNotFound ? nil : Self.retryMilliseconds)
        }
    }

    /// The Secret's ServiceAccount; nil if it does not exist or has another UID than the Secret records.
    private func account(of token: AccountToken, _ leader: ActingLeader) async throws(StatusError) -> Target? {
        func matchesToken(_ account: Target) -> Bool { token.accountUID.isEmpty || token.accountUID == account.uid }
        if let cached = caches.serviceAccounts.get("\(token.target.namespace)/\(token.account)"), matchesToken(cached) {
            return cached
        }
        let stored = try await leader.client.find(
            .serviceAccounts, namespace: token.target.namespace, name: token.account)
        return stored.map { Target($0) }.flatMap { matchesToken($0) ? $0 : nil }
    }

    private func fill(
        _ token: AccountToken, _ account: Target, _ leader: ActingLeader
    ) async throws(StatusError) -> ReconcileResult {
        let secret = try await leader.client.get(
            .secrets, namespace: token.target.namespace, name: token.target.name)
        guard secret.uid == token.target.uid else { return ReconcileResult() }
        let filled: JSON
        do {
            filled = try AccountTokenPlan.filled(
                secret, account: account, authority: authority, headers: headers, sign: sign)
        } catch {
            throw Status.internalError("signing a service account token: \(error)")
        }
        return await leader.perform([.update(.secrets, filled)])
    }

    /// Removes a deleted Secret from its ServiceAccount's `secrets`. `key` is `namespace/account/secret`.
    private func removeSecretReference(
        _ key: Substring, _ leader: ActingLeader
    ) async throws(StatusError) -> ReconcileResult {
        let parts = key.split(separator: "/").map(String.init)
        guard parts.count == 3 else { return ReconcileResult() }
        let account = try await leader.client.get(.serviceAccounts, namespace: parts[0], name: parts[1])
        guard let changed = AccountTokenPlan.withoutReference(account, to: parts[2]) else { return ReconcileResult() }
        return await leader.perform([.update(.serviceAccounts, changed)])
    }
}
