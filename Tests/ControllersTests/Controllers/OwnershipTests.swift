import API
import Controllers
import Raft
import Testing

private func object(
    _ kind: GroupVersionResource, _ name: String, owners: [(String, Bool)] = [], finalizers: [String] = [],
    ending: Bool = false, namespace: String = "default"
) -> OwnedObject {
    var tree: JSON = [
        "metadata": ["name": .string(name), "namespace": .string(namespace), "uid": .string("uid-\(name)")]
    ]
    tree["metadata", "ownerReferences"] = .array(
        owners.map { owner, blocks in
            [
                "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": .string(owner), "uid": .string("uid-\(owner)"),
                "blockOwnerDeletion": .bool(blocks)
            ]
        })
    tree["metadata", "finalizers"] = .array(finalizers.map(JSON.string))
    if ending { tree["metadata", "deletionTimestamp"] = "2026-01-01T00:00:00Z" }
    return OwnedObject(kind, tree)
}

struct OwnerGraphTests {
    @Test func `an object whose owner is known stays`() {
        var graph = OwnerGraph()
        _ = graph.set(object(.replicaSets, "rs"))
        let pod = object(.pods, "a", owners: [("rs", true)])
        _ = graph.set(pod)
        #expect(graph.verdict(pod) == .keep)
    }

    @Test func `a deleted owner is on record, and one whose resource is no longer served is not`() {
        var graph = OwnerGraph()
        for owner in ["deleted", "unserved"] {
            _ = graph.set(object(.replicaSets, owner))
            _ = graph.set(object(.pods, "of-\(owner)", owners: [(owner, true)]))
        }
        #expect(graph.remove("uid-deleted") == ["uid-of-deleted"])
        #expect(graph.forget("uid-unserved") == ["uid-of-unserved"])
        #expect(graph.isDeleted(owner: "uid-deleted"))
        #expect(!graph.isDeleted(owner: "uid-unserved"))
    }

    @Test func `an unknown owner is looked up before anything is deleted`() {
        var graph = OwnerGraph()
        let pod = object(.pods, "a", owners: [("rs", true)])
        _ = graph.set(pod)
        #expect(graph.verdict(pod) == .lookUp(pod.owners))
        #expect(graph.verdict(pod, ["uid-rs": false]) == .delete(policy: "Background"))
        #expect(graph.verdict(pod, ["uid-rs": true]) == .keep)
    }

    @Test func `an object that the API server shows without owners stays, whatever the graph remembers`() {
        var graph = OwnerGraph()
        _ = graph.set(object(.pods, "a", owners: [("rs", true)]))
        #expect(graph.verdict(object(.pods, "a"), ["uid-rs": false]) == .keep)
    }

    @Test func `of several owners only the missing are taken out`() {
        var graph = OwnerGraph()
        _ = graph.set(object(.replicaSets, "rs"))
        let pod = object(.pods, "a", owners: [("rs", true), ("gone", true)])
        _ = graph.set(pod)
        #expect(graph.verdict(pod, ["uid-gone": false]) == .dropReferences(["uid-gone"]))
    }

    @Test func `the end of an owner touches its dependents`() {
        var graph = OwnerGraph()
        _ = graph.set(object(.replicaSets, "rs"))
        _ = graph.set(object(.pods, "a", owners: [("rs", true)]))
        #expect(graph.remove("uid-rs") == ["uid-a"])
    }

    @Test func `a foreground deletion waits for the dependents that block it`() {
        var graph = OwnerGraph()
        let pod = object(.pods, "a", owners: [("rs", true)])
        _ = graph.set(pod)
        let ending = object(.replicaSets, "rs", finalizers: ["foregroundDeletion"], ending: true)
        #expect(graph.set(ending) == ["uid-rs", "uid-a"])
        #expect(graph.set(ending) == ["uid-rs"])
        #expect(graph.isBlocked("uid-rs"))
        #expect(graph.verdict(pod) == .delete(policy: "Background"))
        #expect(graph.remove("uid-a") == ["uid-rs"])
        #expect(!graph.isBlocked("uid-rs"))
    }

    @Test func `owners that wait for each other are found, those that wait for others are not`() {
        var graph = OwnerGraph()
        func ending(_ name: String, owner: String) {
            _ = graph.set(
                object(.pods, name, owners: [(owner, true)], finalizers: ["foregroundDeletion"], ending: true))
        }
        ending("a", owner: "c")
        ending("b", owner: "a")
        #expect(graph.ownersInCycle(with: "uid-b") == [])
        ending("c", owner: "b")
        ending("tail", owner: "c")
        #expect(graph.ownersInCycle(with: "uid-a") == ["uid-c"])
        #expect(graph.ownersInCycle(with: "uid-b") == ["uid-a"])
        #expect(graph.ownersInCycle(with: "uid-tail") == [])
    }

    @Test func `an owner is judged again when a dependent no longer blocks it`() {
        var graph = OwnerGraph()
        _ = graph.set(object(.replicaSets, "rs", finalizers: ["foregroundDeletion"], ending: true))
        _ = graph.set(object(.pods, "a", owners: [("rs", true)]))
        #expect(graph.set(object(.pods, "a", owners: [("rs", false)])) == ["uid-a", "uid-rs"])
        #expect(!graph.isBlocked("uid-rs"))
    }

    @Test func `a new leader looks only at objects that end or lack a live owner`() {
        var graph = OwnerGraph()
        _ = graph.set(object(.replicaSets, "rs"))
        _ = graph.set(object(.replicaSets, "ending", finalizers: ["foregroundDeletion"], ending: true))
        for (name, owner) in [("kept", "rs"), ("blocking", "ending"), ("lost", "gone")] {
            _ = graph.set(object(.pods, name, owners: [(owner, true)]))
        }
        #expect(graph.unsettled == ["uid-blocking", "uid-ending", "uid-lost"])
    }

    @Test func `an object that loses its owners is still an owner itself, and no longer a dependent`() {
        var graph = OwnerGraph()
        let pod = object(.pods, "a", owners: [("rs", true)])
        for each in [object(.replicaSets, "rs", owners: [("top", true)]), pod, object(.replicaSets, "rs")] {
            _ = graph.set(each)
        }
        #expect(graph.dependents(of: "uid-top") == [] && graph.object("uid-rs") == nil && graph.count == 2)
        #expect(graph.verdict(pod) == .keep)
        #expect(graph.remove("uid-rs") == ["uid-a"])
        #expect(graph.verdict(pod) == .lookUp(pod.owners))
    }

    @Test func `an owner of another namespace is no owner`() {
        var graph = OwnerGraph()
        _ = graph.set(object(.replicaSets, "rs", namespace: "other"))
        let pod = object(.pods, "a", owners: [("rs", true)])
        _ = graph.set(pod)
        #expect(graph.verdict(pod) == .lookUp(pod.owners))
        #expect(graph.ownersInOtherNamespaces(among: pod.owners, of: pod) == pod.owners)
    }

    @Test func `a cluster-scoped owner owns in every namespace`() {
        var graph = OwnerGraph()
        _ = graph.set(object(.nodes, "rs", namespace: ""))
        let lease = object(.leases, "l", owners: [("rs", false)], namespace: "kube-node-lease")
        _ = graph.set(lease)
        #expect(graph.verdict(lease) == .keep)
    }
}

struct NamespaceTests {
    @Test func `conditions say what is left`() {
        let conditions = NamespaceConditions.make(
            [RemainingObjects(.pods, count: 2, finalizers: ["x/y": 1]), RemainingObjects(.services)], now: epoch)
        #expect(
            conditions.map { "\($0["type"]?.string ?? "")=\($0["status"]?.string ?? "")" } == [
                "NamespaceDeletionDiscoveryFailure=False", "NamespaceDeletionGroupVersionParsingFailure=False",
                "NamespaceDeletionContentFailure=False",
                "NamespaceContentRemaining=True", "NamespaceFinalizersRemaining=True"
            ])
        #expect(conditions[3]["message"] == "Some resources are remaining: pods. has 2 resource instances")
        #expect(
            conditions[4]["message"]
                == "Some content in the namespace has finalizers remaining: x/y in 1 resource instances")
    }

    @Test func `a group whose server does not answer is named`() {
        let conditions = NamespaceConditions.make([], unavailable: ["b.c/v1"], now: epoch)
        #expect(conditions[0]["status"] == "True" && conditions[0]["reason"] == "DiscoveryFailed")
        #expect(conditions[0]["message"]?.string?.hasSuffix("b.c/v1: stale GroupVersion discovery: b.c/v1") == true)
    }

    @Test func `a namespace gets its account and its CA, an ending one nothing`() {
        let namespace: JSON = ["metadata": ["name": "n"]]
        #expect(ServiceAccountPlan.changes(namespace, exists: false).summaries == ["create serviceaccounts default"])
        #expect(ServiceAccountPlan.changes(namespace, exists: true) == [])
        #expect(
            RootCAPublisher.changes(namespace, existing: nil, ca: "PEM").created(.configMaps).first?["data"] == [
                "ca.crt": "PEM"
            ])
        let stale: JSON = ["metadata": ["name": "kube-root-ca.crt", "namespace": "n"], "data": ["ca.crt": "old"]]
        #expect(
            RootCAPublisher.changes(namespace, existing: stale, ca: "PEM").summaries == [
                "update configmaps kube-root-ca.crt"
            ])
        let ending: JSON = ["metadata": ["name": "n", "deletionTimestamp": "2026-01-01T00:00:00Z"]]
        #expect(ServiceAccountPlan.changes(ending, exists: false) == [])
    }

    @Test func `an aggregated role has the rules of those that its labels select`() {
        let rule: JSON = ["verbs": ["get"], "resources": ["pods"], "apiGroups": [""]]
        let role: JSON = [
            "metadata": ["name": "view"],
            "aggregationRule": ["clusterRoleSelectors": [["matchLabels": ["to-view": "true"]]]]
        ]
        let part: JSON = ["metadata": ["name": "part", "labels": ["to-view": "true"]], "rules": [rule]]
        let other: JSON = ["metadata": ["name": "other"], "rules": [["verbs": ["*"]]]]
        let changes = ClusterRoleAggregation.changes(role, all: [other, part, role])
        let updated = changes.updated(.clusterRoles)
        #expect(updated?["rules"] == [rule])
        #expect(ClusterRoleAggregation.changes(updated ?? .null, all: [other, part]) == [])
    }

    @Test(arguments: 1...4) func `only a role on which it depends changes an aggregated role`(_ seed: UInt64) {
        var dice = SeededGenerator(seed: seed)
        func roll(_ count: Int) -> Int { Int.random(in: 0..<count, using: &dice) }
        var role: JSON = [
            "metadata": ["name": "view"], "aggregationRule": ["clusterRoleSelectors": [["matchLabels": ["to": "t0"]]]]
        ]
        var parts: [String: JSON] = [:]
        for step in 0..<300 {
            let name = "r\(roll(5))"
            let metadata: JSON = ["name": .string(name), "labels": ["to": .string("t\(roll(3))")]]
            let part: JSON = ["metadata": metadata, "rules": [["verbs": [.string("v\(step)")]]]]
            let old: JSON? = parts[name]
            parts[name] = roll(4) == 0 ? Optional<JSON>.none : part
            let versions: [JSON] = [old, parts[name]].compactMap { $0 }
            let isQueued = versions.contains { ClusterRoleAggregation.depends(role, on: $0) }
            let updated = ClusterRoleAggregation.changes(role, all: Array(parts.values)).updated(.clusterRoles)
            #expect(isQueued == (updated != nil), "step \(step)")
            role = updated ?? role
        }
    }
}

struct TokenTests {
    private func token(_ data: JSON) -> BootstrapToken {
        BootstrapToken([
            "metadata": ["name": "bootstrap-token-abcdef", "namespace": "kube-system", "uid": "t"], "data": data
        ])
    }

    @Test func `a bootstrap token is deleted when it expires`() {
        let ends = token(["expiration": "MjAyNS0wNi0xNVQxNTowNjo0MFo="])  // 2025-06-15T15:06:40Z
        #expect(ends.expiration == epoch)
        #expect(TokenCleaner.changes(ends, now: epoch - 5000).summaries == ["again 5000"])
        #expect(TokenCleaner.changes(ends, now: epoch).summaries == ["delete secrets bootstrap-token-abcdef"])
        #expect(TokenCleaner.changes(token([:]), now: epoch) == [])
    }
}
