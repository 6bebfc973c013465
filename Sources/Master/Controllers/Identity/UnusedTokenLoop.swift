// Retires the token Secrets that Kubernetes before 1.24 generated, and that came along in a migration: those that their
// ServiceAccount lists. One that is unused for a year becomes invalid, and is deleted a year later. A Secret that a pod
// names, or that its account does not list, is never touched.

import API

package enum UnusedTokenPlan {
    private static let lastUsedLabel: String = "kubernetes.io/legacy-token-last-used"
    private static let invalidSinceLabel: String = "kubernetes.io/legacy-token-invalid-since"

    /// The change for a Secret that no pod names. Times are in milliseconds.
    package static func change(_ secret: JSON, account: JSON, period: Int64, now: Int64) -> Change? {
        func day(_ time: Int64) -> String { String(Timestamp.seconds(time).prefix(10)) }
        func isDay(_ text: String) -> Bool { Timestamp.parse("\(text)T00:00:00Z") != nil }
        func isLongAgo(_ text: String) -> Bool { isDay(text) && text < day(now - period) }
        guard secret.createdAt < now - period, !secret.isBeingDeleted,
            secret.labels[lastUsedLabel].map(isLongAgo) ?? true,
            account["secrets"]?.elements.contains(where: { $0["name"]?.string == secret.name }) == true
        else { return nil }
        guard let invalidSince = secret.labels[invalidSinceLabel], isDay(invalidSince) else {
            var marked: JSON = secret
            marked["metadata", "labels", invalidSinceLabel] = .string(day(now))
            return .update(.secrets, marked)
        }
        guard isLongAgo(invalidSince) else { return nil }
        return .delete(
            .secrets, Target(secret), DeleteOptions(uid: secret.uid, resourceVersion: secret.resourceVersion))
    }

    /// Whether the name stands anywhere in a pod's spec. A false match only keeps a token.
    static func mentions(_ spec: JSON, _ name: String) -> Bool {
        spec.string == name || (spec.object?.map(\.value) ?? spec.elements).contains { mentions($0, name) }
    }
}

struct UnusedTokenLoop: ControllerArea {
    private static let checkMilliseconds: Int64 = 86_400_000
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let (caches, period) = (setup.caches, setup.options.settings.unusedTokenMilliseconds)
        self.caches = caches
        loop = Loop(
            "legacy-serviceaccount-token-cleaner-controller", setup, width: 1, seed: { caches.accountTokens.keys }
        ) {
            key, leader in
            guard let token = caches.accountTokens.get(key) else { return ReconcileResult() }
            let again = ReconcileResult(requeueAfter: min(period, Self.checkMilliseconds))
            do throws(StatusError) {
                return again.merged(with: await leader.perform(try await Self.changes(token, period, leader)))
            } catch { return error.isNotFound ? again : .retryInOneSecond }
        }
    }

    private static func changes(
        _ token: AccountToken, _ period: Int64, _ leader: ActingLeader
    ) async throws(StatusError) -> [Change] {
        let (client, namespace) = (leader.client, token.target.namespace)
        let secret: JSON = try await client.get(.secrets, namespace: namespace, name: token.target.name)
        let account: JSON = try await client.get(.serviceAccounts, namespace: namespace, name: token.account)
        guard let change = UnusedTokenPlan.change(secret, account: account, period: period, now: leader.now()) else {
            return []
        }
        let pods: [JSON] = try await client.list(.pods, namespace: namespace, ListOptions()).items
        return pods.contains { UnusedTokenPlan.mentions($0["spec"] ?? .null, secret.name) } ? [] : [change]
    }

    func registerHandlers() {
        caches.accountTokens.onChange { [loop] key, old, _ in if old == nil { loop.enqueue(key) } }
    }
}
