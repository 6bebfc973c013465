// The rules of a restore: its first revision, what it changes in the objects, and the files that a backup saves.
import API
import Fencing
import KVCore
import LocalVolumes
import Objects
import Operations
import Testing

@Suite struct RecoveryTests {
    private static let now: Int64 = 1_800_000_000_000

    private func objects(_ stored: [(GroupVersionResource, JSON)]) -> RestoredObjects {
        var records = OrderedTree()
        for (resource, object) in stored {
            let key = StoreKey.object(resource, namespace: object.namespace, name: object.name)
            let value = StoredObject.encode(object)
            records.put(
                KeyValue(key: key, value: value, createRevision: Revision(2), modRevision: Revision(2), version: 1))
        }
        return RestoredObjects(records, revision: Revision(100), keys: nil)
    }

    @Test func `an older backup that is restored later begins above the earlier generation`() throws {
        let first = try 900 + #require(Generation.bump(from: Revision(900), atUnixMilliseconds: Self.now))
        let second = try 300 + #require(Generation.bump(from: Revision(300), atUnixMilliseconds: Self.now + 1000))
        #expect(second - first == 1_000_000 && second < 1 << 53)
    }

    @Test(arguments: [.min, -1, 0, now - 1, now, 9_007_199_254_741, .max])
    func `a clock that is behind the backup or beyond exact numbers gives no generation`(_ time: Int64) {
        #expect(Generation.bump(from: Revision(Self.now * 1000), atUnixMilliseconds: time) == nil)
    }

    @Test func `members that share only a snapshot go by the time of the restored revision`() {
        let times = [5, 8].map { RevisionTime(revision: Revision($0), unixMilliseconds: Self.now + $0) }
        #expect(Generation.bump(from: Revision(9), restoring: Revision(7), times: times) + 9 == (Self.now + 5) * 1000)
        #expect(Generation.bump(from: Revision(9), restoring: Revision(9), times: []) == 1_000_000_000)
    }

    @Test func `a volume that was still empty in the backup counts as made`() throws {
        let annotations: JSON = [EmptyStart.annotation: "uid", LocalStorage.node: "w1"]
        var restored = objects([(.persistentVolumes, ["metadata": ["name": "pvc-uid", "annotations": annotations]])])
        try restored.withdrawEmptyStarts()
        let key = StoreKey.object(.persistentVolumes, namespace: nil, name: "pvc-uid")
        let text = String(decoding: try #require(restored.records.get(key)).value, as: UTF8.self)
        #expect(!text.contains(EmptyStart.annotation) && text.contains(LocalStorage.node))
    }

    @Test func `only fencing nodes become unreported and lose their Leases`() throws {
        func lease(_ name: String) -> JSON { ["metadata": ["name": .string(name), "namespace": "kube-node-lease"]] }
        var witnessed = lease("b")
        witnessed[note: .witnesses] = ["a"]
        var restored = objects([
            (.nodes, ["metadata": ["name": "a", "labels": [FenceTerms.label: "true"]]]), (.leases, lease("a")),
            (.nodes, ["metadata": ["name": "b"]]), (.leases, witnessed),
            (.nodes, ["metadata": ["name": "c"]]), (.leases, lease("c"))
        ])
        #expect(try restored.awaitFencingReports() == ["a", "b"])
        #expect(restored.inventory().counts == ["nodes": 3, "leases.coordination.k8s.io": 1])
        for (name, isLabelled) in [("a", true), ("b", true), ("c", false)] {
            let record = try #require(restored.records.get(StoreKey.object(.nodes, namespace: nil, name: name)))
            #expect(String(decoding: record.value, as: UTF8.self).contains(FenceReport.label) == isLabelled)
            #expect(record.modRevision == Revision(isLabelled ? 100 : 2))
        }
    }

    @Test(arguments: ["", "api.example.com:443"])
    func `a copy loses the names that lead to its original, and inherits them later`(_ endpoint: String) throws {
        var names = ControlPlaneNames()
        try names.use(endpoint: endpoint)
        try names.use(sharedAddress: "10.0.0.9", port: "6443")
        try names.use(extraNames: ["other.example.com"])
        var restored = objects([(.configMaps, names.configMap)])
        let original = OriginalCluster(addresses: ["10.0.0.1:2380"], names: names, offsiteFolder: "far:shop")
        try restored.becomeCopy(of: original)
        let own = try restored.names()
        #expect(own.endpoint == nil && own.sharedAddress == nil && own.extraNames == names.extraNames)
        try restored.becomeCopy(of: OriginalCluster(addresses: ["10.0.0.4:2380"], names: own, offsiteFolder: ""))
        #expect(try restored.original() == original, "a copy of a copy remembers the first original")
        #expect(try original.inheritedNames(own, port: "6443") == names)
    }

    @Test func `a copy has the keys that keep its masters from calling webhooks by URL`() throws {
        var restored = objects([])
        try restored.becomeCopy(of: OriginalCluster(addresses: [], names: ControlPlaneNames(), offsiteFolder: ""))
        for key in ["/tern/restore/original", "/tern/restore/no-webhooks"] {
            #expect(restored.records.get(Key(key)) != nil, "\(key)")
        }
    }

    @Test func `a copy does not know the addresses of its original's nodes`() throws {
        let status: JSON = ["addresses": [["type": "InternalIP", "address": "10.0.0.7"]], "phase": "Running"]
        var restored = objects([(.nodes, ["metadata": ["name": "w1"], "status": status])])
        try restored.becomeCopy(of: OriginalCluster(addresses: [], names: ControlPlaneNames(), offsiteFolder: ""))
        let record = try #require(restored.records.get(StoreKey.object(.nodes, namespace: "", name: "w1")))
        let node = StoredObject(record.value, revision: record.modRevision)?.tree(
            GroupVersionKind(apiVersion: "v1", kind: "Node"))
        #expect(node?["status"] == ["phase": "Running"])
    }

    @Test func `a copy forgets its original's secret, and keeps other tokens`() throws {
        let secret = ClusterSecret.random()
        let names = ["bootstrap-token-\(secret.tokenID)", MasterTicket.secretName(secret.tokenID), "bootstrap-token-a"]
        let stored: [(GroupVersionResource, JSON)] =
            names.map { (.secrets, ["metadata": ["name": .string($0), "namespace": "kube-system"]]) }
            + [(.configMaps, AuthorityProof.configMap(caHash: "sha256:1", secret, token: [:]))]
        var restored = objects(stored)
        try restored.becomeCopy(of: OriginalCluster(addresses: [], names: ControlPlaneNames(), offsiteFolder: ""))
        let left = stored.filter {
            restored.records.get(StoreKey.object($0.0, namespace: "kube-system", name: $0.1.name)) != nil
        }
        #expect(left.map(\.1.name) == ["bootstrap-token-a"])
    }

    @Test func `a backup saves the files that a master reads, and not those that it writes`() {
        let flags =
            "--data-dir /d --audit-log-path /log --audit-policy-file=/a --config /b --service-account-key-file /c "
            + "--service-account-key-file /d/e --tls-sni-cert-key /f,/g:name,other --oidc-ca-file /a --tls-cert-file"
        let named = SettingsFiles.named(by: flags.split(separator: " ").map(String.init))
        #expect(named == ["/a", "/b", "/c", "/d/e", "/f", "/g"])
    }
}
