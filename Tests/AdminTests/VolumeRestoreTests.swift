// Which copies of volumes stay, and which ones a restore takes to which node.
import API
import LocalVolumes
import Program
import Testing

@testable import Admin

@Suite struct VolumeRestoreTests {
    private func copy(
        _ claim: String, at time: Int64, of count: Int = 1, lineage: String = "", isWhole: Bool = true
    )
        -> StoredCopy
    {
        StoredCopy(
            id: "\(claim)\(time)", claim: "shop/\(claim)", lineage: claim + lineage, set: "\(time)", setSize: count,
            milliseconds: time * 1000, size: "1Gi", isWhole: isWhole)
    }

    /// Each claim has a volume on the given node. The nodes `red` and `blue` are ready.
    private func survey(_ homes: [String: String], pods: [JSON] = []) -> ClaimSurvey {
        let claims: [JSON] = homes.keys.map {
            [
                "metadata": ["namespace": "shop", "name": .string($0), "uid": .string($0)],
                "spec": ["volumeName": .string($0)]
            ]
        }
        let volumes: [JSON] = homes.map { name, node in
            let annotations: JSON = [
                "pv.kubernetes.io/provisioned-by": .string(LocalStorage.provisioner), LocalStorage.node: .string(node)
            ]
            return [
                "metadata": ["name": .string(name), "uid": "v", "annotations": annotations],
                "spec": ["claimRef": ["uid": .string(name)]]
            ]
        }
        let nodes: [JSON] = ["red", "blue"].map { (name: String) in
            ["metadata": ["name": .string(name)], "status": ["conditions": [["type": "Ready", "status": "True"]]]]
        }
        return ClaimSurvey(claims: claims, volumes: volumes, nodes: nodes, pods: pods)
    }

    private func pod(_ claims: String...) -> JSON {
        let volumes: [JSON] = claims.map { ["persistentVolumeClaim": ["claimName": .string($0)]] }
        return ["metadata": ["namespace": "shop", "name": "p"], "spec": ["volumes": .array(volumes)]]
    }

    @Test func `copies of a new directory push out none of the former one`() {
        let copies = [1, 2].map { copy("a", at: $0) } + [3, 4, 5].map { copy("a", at: $0, lineage: "emptied") }
        #expect(CopyCatalog(copies).surplus(keep: 2).map(\.id) == ["a3"])
    }

    @Test func `a set stays whole while one of its volumes needs it`() {
        let copies = [copy("a", at: 1, of: 2), copy("b", at: 1, of: 2), copy("a", at: 2), copy("a", at: 3)]
        #expect(CopyCatalog(copies).surplus(keep: 1).map(\.id) == ["a2"])
    }

    @Test func `a set with a copy that was not read back is neither restored nor counted`() {
        let good = [copy("a", at: 1, of: 2), copy("b", at: 1, of: 2)]
        let catalog = CopyCatalog(good + [copy("a", at: 2, of: 2), copy("b", at: 2, of: 2, isWhole: false)])
        #expect(catalog.set(of: "shop/a", at: nil) == good)
        #expect(catalog.surplus(keep: 1).map(\.id) == ["a2", "b2"])
    }

    @Test func `claims that pods connect are copied together`() {
        let survey = survey(["a": "red", "b": "red", "c": "red", "d": "red"], pods: [pod("a", "b"), pod("c", "b")])
        #expect(survey.groups(of: survey.entries).map { $0.map(\.claim.name) } == [["a", "b", "c"], ["d"]])
    }

    @Test func `claims without a pod are copied together if they were before`() {
        let survey = survey(["a": "red", "b": "red", "c": "red", "d": "blue"], pods: [pod("c")])
        let former = CopyCatalog(["a", "b", "c", "d"].map { copy($0, at: 1, of: 4) })
        let groups = survey.groups(of: survey.entries, formerly: former)
        #expect(groups.map { $0.map(\.claim.name) } == [["a", "b"], ["c"], ["d"]])
    }

    @Test func `lost volumes of one node stay together, and apart from those of another`() throws {
        let survey = survey(["a": "one", "b": "two", "c": "one", "healthy": "red", "uncopied": "one"])
        let catalog = CopyCatalog([copy("a", at: 3), copy("b", at: 2), copy("c", at: 1), copy("healthy", at: 4)])
        let plan = try VolumeRestorePlan(VolumeRestoreRequest(nil), survey, catalog)
        #expect(plan.steps.map { "\($0.items[0].claim.name) \($0.node.name)" } == ["a blue", "b red", "c blue"])
        #expect(plan.uncopied == ["shop/uncopied"])
    }

    @Test func `a restore chooses a node for its pod, and takes no usable volume where the pod cannot follow`() throws {
        func owned(_ pod: JSON, on node: String? = nil) -> JSON {
            var pod = pod
            pod["metadata", "ownerReferences"] = [["kind": "ReplicaSet", "controller": true]]
            guard let node else { return pod }
            let field: JSON = ["key": "metadata.name", "operator": "In", "values": [.string(node)]]
            let required: JSON = ["nodeSelectorTerms": [["matchFields": [field]]]]
            pod["spec", "affinity"] = ["nodeAffinity": ["requiredDuringSchedulingIgnoredDuringExecution": required]]
            return pod
        }
        let catalog = CopyCatalog([copy("a", at: 5)])
        var request = VolumeRestoreRequest(ClaimVolume("shop/a"))
        for (wanted, chosen) in [("red", "red"), ("blue", "blue"), ("one", "blue")] {
            let lost = survey(["a": "one"], pods: [owned(pod("a"), on: wanted)])
            #expect(try VolumeRestorePlan(request, lost, catalog).steps.map(\.node.name) == [chosen])
        }
        request.node = "blue"
        let homes = ["a": "red", "b": "red"]
        #expect(try VolumeRestorePlan(request, survey(homes, pods: [owned(pod("a"))]), catalog).steps.count == 1)
        for pod in [owned(pod("a"), on: "red"), owned(pod("a", "b"))] {
            #expect(throws: CommandFailure.self) { try VolumeRestorePlan(request, survey(homes, pods: [pod]), catalog) }
        }
    }

    @Test func `a volume stays away from the pods that its own pod repels, and from those that repel it`() throws {
        var (own, peer) = (pod("a"), pod("b"))
        (own["metadata", "labels"], peer["metadata", "labels"]) = (["app": "db"], ["app": "db"])
        peer["spec", "nodeName"] = "blue"
        let term: JSON = ["labelSelector": ["matchLabels": ["app": "db"]], "topologyKey": "kubernetes.io/hostname"]
        for wary in [nil, 0, 1] {
            var pods = [own, peer]
            if let wary {
                pods[wary]["spec", "affinity", "podAntiAffinity", "requiredDuringSchedulingIgnoredDuringExecution"] = [
                    term
                ]
            }
            let homes = survey(["a": "red", "b": "blue"], pods: pods).homes(for: ["shop/a"])
            #expect(homes.map(\.name) == (wary == nil ? ["blue", "red"] : ["red"]))
        }
    }

    @Test func `a StatefulSet without pods names the claims of each ordinal together`() {
        let templates: JSON = [["metadata": ["name": "data"]], ["metadata": ["name": "wal"]]]
        let set: JSON = ["metadata": ["namespace": "shop", "name": "db"], "spec": ["volumeClaimTemplates": templates]]
        let claims = survey(["data-db-0": "red", "data-db-1": "red", "data-db-x": "red"]).entries.map(\.claim)
        let pods = ClaimSurvey.pods(of: set, claims: claims)
        #expect(
            pods.map(ClaimSurvey.claims) == [["shop/data-db-0", "shop/wal-db-0"], ["shop/data-db-1", "shop/wal-db-1"]])
    }

    @Test func `a restore refuses a taken name, a time before all copies, and a pod without a controller`() throws {
        let catalog = CopyCatalog([copy("a", at: 5)])
        let plain = VolumeRestoreRequest(ClaimVolume("shop/a"))
        var (named, early) = (plain, plain)
        (named.newName, early.time) = ("b", 4)
        #expect(try VolumeRestorePlan(plain, survey(["a": "red"]), catalog).steps.map(\.node.name) == ["red"])
        for (request, pods) in [(named, []), (early, []), (plain, [pod("a")])] {
            #expect(throws: CommandFailure.self) {
                try VolumeRestorePlan(request, survey(["a": "red", "b": "red"], pods: pods), catalog)
            }
        }
    }
}
