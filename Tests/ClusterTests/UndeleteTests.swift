// What `tern undelete` brings back, and what it leaves to controllers.
import API
import Operations
import Testing

@Suite struct UndeleteTests {
    private let schema = SchemaTable()

    private func past(_ resource: GroupVersionResource, _ name: String, _ more: JSON = [:]) -> DeletedObject {
        var tree: JSON = [
            "apiVersion": .string(resource.apiVersion), "kind": "Any",
            "metadata": [
                "name": .string(name), "uid": .string("uid-\(name)"), "resourceVersion": "7",
                "creationTimestamp": "2026-01-31T13:00:00Z", "deletionTimestamp": "2026-01-31T14:00:00Z",
                "managedFields": [["manager": "kubectl"]], "finalizers": ["foregroundDeletion", "example.com/mine"]
            ],
            "status": ["phase": "Active"]
        ]
        if resource != .namespaces { tree["metadata", "namespace"] = "shop" }
        for member in more.object ?? [:] { tree[member.key] = member.value }
        return DeletedObject(resource: resource, tree: tree)
    }

    private func owned(
        _ resource: GroupVersionResource, _ name: String, by owner: String, controls: Bool
    ) -> DeletedObject {
        var object = past(resource, name)
        object.tree["metadata", "ownerReferences"] = [
            ["kind": "Owner", "name": .string(owner), "uid": .string("uid-\(owner)"), "controller": .bool(controls)]
        ]
        return object
    }

    @Test func `an object comes back without what the API server wrote`() {
        let object = past(.configMaps, "settings", ["data": ["a": "b"]]).objectToCreate
        #expect(object["metadata"]?.object?.keys.sorted() == ["finalizers", "name", "namespace"])
        #expect(object.finalizers == ["example.com/mine"])
        #expect(object["status"] == nil)
        #expect(object["data"] == ["a": "b"])
    }

    @Test func `a namespace comes first, and what controllers make is left to them`() {
        let plan = UndeletePlan(
            [
                owned(.pods, "web-1-a", by: "web-1", controls: true), past(.deployments, "web"),
                owned(.replicaSets, "web-1", by: "web", controls: true), past(.configMaps, "settings"),
                past(.configMaps, "kube-root-ca.crt"), past(.events, "web.1"), past(.namespaces, "shop"),
                past(.services, "web", ["spec": ["selector": ["app": "web"]]]), past(.endpoints, "web")
            ], present: [:])
        #expect(
            plan.steps.map(\.past.key) == [
                "namespaces/shop", "configmaps/shop/settings", "services/shop/web", "deployments.apps/shop/web"
            ])
        #expect(plan.skipped.count == 5)
        #expect(plan.skipped.first { $0.key == "pods/shop/web-1-a" }?.why == "Owner web-1 makes it anew")
    }

    @Test func `an object that exists is left, and owners get their new uid`() throws {
        let plan = UndeletePlan(
            [
                owned(.configMaps, "a-child", by: "parent", controls: false), past(.configMaps, "parent"),
                owned(.configMaps, "guest", by: "there", controls: false),
                owned(.configMaps, "orphan", by: "nobody", controls: true), past(.secrets, "key")
            ], present: ["secrets/shop/key": "other", "configmaps/shop/there": "uid-there"])
        #expect(plan.skipped.map(\.key) == ["secrets/shop/key"])
        let names = plan.steps.map(\.past.tree.name)
        let child = try #require(names.firstIndex(of: "a-child")), parent = try #require(names.firstIndex(of: "parent"))
        #expect(parent < child)
        let renewed = ["uid-parent": "new"]
        func owner(_ name: String) throws -> [String?] {
            let step = try #require(plan.steps.first { $0.past.tree.name == name })
            return step.object(renewed, present: plan.present).ownerReferences.map { $0["uid"]?.string }
        }
        #expect(try owner("a-child") == ["new"])
        #expect(try owner("guest") == ["uid-there"])
        #expect(try owner("orphan") == [])
    }

    @Test func `a claim with a volume comes back before the controller that would make it empty`() {
        var claim = owned(.persistentVolumeClaims, "data-db-0", by: "db", controls: true)
        claim.tree["spec"] = ["volumeName": "pvc-1"]
        var scratch = past(.persistentVolumeClaims, "p-scratch", ["spec": ["volumeName": "pvc-2"]])
        scratch.tree["metadata", "ownerReferences"] = [["kind": "Pod", "name": "p", "uid": "u", "controller": true]]
        let early = owned(.configMaps, "a", by: "db", controls: false)
        let plan = UndeletePlan([early, past(.deployments, "db"), claim, scratch], present: [:])
        #expect(plan.steps.map(\.past.tree.name) == ["data-db-0", "db", "a"])
        #expect(plan.steps[0].object([:], present: [])["spec", "volumeName"] == "pvc-1")
        #expect(plan.steps[0].object(["uid-db": "new"], present: []).controllerReference?["uid"] == "new")
    }

    @Test func `a claim gets its volume again unless a provisioner deletes it or another claim has it`() {
        let claim = past(.persistentVolumeClaims, "data").tree
        func volume(_ policy: JSON, by provisioner: String, for name: JSON = "data", uid: JSON? = "old") -> JSON {
            var volume: JSON = ["metadata": ["annotations": ["pv.kubernetes.io/provisioned-by": .string(provisioner)]]]
            volume["spec"] = ["persistentVolumeReclaimPolicy": policy, "claimRef": ["namespace": "shop", "name": name]]
            volume["spec", "claimRef", "uid"] = uid
            return volume
        }
        func way(_ past: JSON?, _ present: JSON?) -> VolumeReturn {
            VolumeReturn(claim: claim, past: past, present: present)
        }
        let own = LocalStorage.provisioner
        #expect(way(nil, volume("Retain", by: "csi")) == .reserve(volume("Retain", by: "csi", uid: .none)))
        #expect(way(nil, volume("Delete", by: own)) == .reserve(volume("Delete", by: own, uid: .none)))
        #expect(way(volume("Delete", by: own), .none) == .create(volume("Delete", by: own, uid: .none)))
        #expect(way(volume("Delete", by: "csi"), .none) == .gone && way(nil, volume("Delete", by: "csi")) == .gone)
        #expect(way(nil, volume("Retain", by: own, for: "other")) == .taken(by: "shop/other"))
        #expect(way(nil, volume("Retain", by: own, uid: .none)) == .free)
    }

    @Test func `owners in a circle come back too`() {
        let plan = UndeletePlan(
            [
                owned(.configMaps, "a", by: "b", controls: false), owned(.configMaps, "b", by: "a", controls: false)
            ], present: [:])
        #expect(plan.steps.count == 2)
    }

    @Test func `objects are named as in kubectl`() throws {
        let all = try Selection(["namespace/shop"], namespace: "default", schema: schema)
        #expect(all.contains(.namespaces, namespace: "", name: "shop"))
        #expect(all.contains(.pods, namespace: "shop", name: "web"))
        #expect(!all.contains(.pods, namespace: "other", name: "web"))
        for words in [["deploy/web", "svc/web"], ["deployment.apps/web", "services/web"]] {
            let some = try Selection(words, namespace: "shop", schema: schema)
            #expect(some.contains(.deployments, namespace: "shop", name: "web"))
            #expect(some.contains(.services, namespace: "shop", name: "web"))
            #expect(!some.contains(.services, namespace: "other", name: "web"))
            #expect(!some.contains(.services, namespace: "shop", name: "api"))
        }
        let two = try Selection(["cm", "a", "b"], namespace: "shop", schema: schema)
        #expect(two.contains(.configMaps, namespace: "shop", name: "b"))
        #expect(!two.contains(.configMaps, namespace: "shop", name: "c"))
        #expect(
            try Selection(["cm"], namespace: "shop", schema: schema).contains(.configMaps, namespace: "shop", name: "c")
        )
    }

    @Test(arguments: [[], ["nonsense"], ["deploy/web", "api"], ["deploy/"], ["/web"], ["a/b/c"], ["namespace"]])
    func `words that name nothing are refused`(_ words: [String]) {
        #expect(throws: SelectionError.self) { try Selection(words, namespace: "shop", schema: schema) }
    }
}
