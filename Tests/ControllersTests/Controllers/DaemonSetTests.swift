import API
import Controllers
import Testing

private let template: JSON = [
    "metadata": ["labels": ["app": "web"]], "spec": ["containers": [["name": "c", "image": "web:1"]]]
]

let sampleDaemonSet: JSON = [
    "apiVersion": "apps/v1", "kind": "DaemonSet",
    "metadata": [
        "name": "ds", "namespace": "default", "uid": "s1", "generation": 1,
        "annotations": ["deprecated.daemonset.template.generation": "1"]
    ],
    "spec": [
        "selector": ["matchLabels": ["app": "web"]], "template": template, "revisionHistoryLimit": 10,
        "updateStrategy": ["type": "RollingUpdate", "rollingUpdate": ["maxUnavailable": 1, "maxSurge": 0]]
    ]
]

struct DaemonSetTests {
    private func plan(
        _ set: JSON, _ pods: [JSON], _ revisions: [JSON], _ nodes: [JSON], now: Int64 = epoch
    ) -> [Change] {
        var backoff = DaemonBackoff()
        return DaemonPlan.changes(
            set, pods: pods.map { PodView($0) }, revisions: revisions, nodes: nodes.map { NodeView($0) }, now: now,
            backoff: &backoff)
    }

    private func revision(of set: JSON) throws -> JSON {
        try #require(plan(set, [], [], []).created(.controllerRevisions).first)
    }

    @Test func `a daemon set adopts the revision that a deleted set of its name left`() throws {
        var orphan = try revision(of: sampleDaemonSet)
        orphan["metadata", "ownerReferences"] = nil
        let changes = plan(sampleDaemonSet, [], [orphan], []).summaries
        #expect(changes == ["require daemonsets \(sampleDaemonSet.name)", "patch controllerrevisions \(orphan.name)"])
    }

    @Test func `a daemon tolerates a node that is not ready for ever, whatever its template says`() throws {
        var set = sampleDaemonSet
        set["spec", "template", "spec", "tolerations"] = [
            [
                "key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute",
                "tolerationSeconds": 30
            ]
        ]
        let made = try #require(plan(set, [], [try revision(of: set)], [node("w1")]).created(.pods).first)
        let own = made["spec", "tolerations"]?.elements.filter { $0["key"] == "node.kubernetes.io/not-ready" }
        #expect(own?.map { $0["tolerationSeconds"] == nil } == [true])
    }

    @Test func `the first round keeps the template as a revision`() throws {
        let revision = try revision(of: sampleDaemonSet)
        #expect(revision["revision"] == 1)
        #expect(revision["data", "spec", "template", "$patch"] == "replace")
        #expect(revision.labels["controller-revision-hash"] != nil)
    }

    /// Upstream's controllers and clients compare this field byte for byte.
    @Test func `the data of a revision is written with sorted names`() throws {
        func isSorted(_ tree: JSON) -> Bool {
            switch tree {
            case .array(let values): values.allSatisfy(isSorted)
            case .object(let object): object.keys == object.keys.sorted() && object.allSatisfy { isSorted($0.value) }
            default: true
            }
        }
        #expect(isSorted(try revision(of: sampleDaemonSet)["data"] ?? .null))
    }

    @Test func `each fitting node gets a pod bound to it by affinity`() throws {
        let tainted = node("w3", taints: [["key": "only", "value": "me", "effect": "NoSchedule"]])
        let changes = plan(sampleDaemonSet, [], [try revision(of: sampleDaemonSet)], [node("w1"), node("w2"), tainted])
        let pods = changes.created(.pods)
        #expect(pods.map { PodView($0).affinityNode } == ["w1", "w2"])
        #expect(pods[0]["spec", "tolerations"]?.elements.count == 6)
        #expect(pods[0].labels["pod-template-generation"] == "1")
        #expect(changes.updated(.daemonSets, "status")?["status", "desiredNumberScheduled"] == 2)
    }

    @Test func `a changed template replaces one pod at a time`() throws {
        let first = try revision(of: sampleDaemonSet)
        let hash = first.labels["controller-revision-hash"] ?? ""
        let names: [String] = ["w1", "w2"]
        let pods = names.map { name in
            pod(
                "ds-\(name)", on: name,
                labels: ["app": "web", "controller-revision-hash": .string(hash), "pod-template-generation": "1"],
                status: readyStatus("10.0.0.1"), owner: sampleDaemonSet)
        }
        var changed = sampleDaemonSet
        changed["metadata", "generation"] = 2
        changed["metadata", "annotations", "deprecated.daemonset.template.generation"] = "2"
        changed["spec", "template", "spec", "containers"] = [["name": "c", "image": "web:2"]]
        let second = try #require(
            plan(changed, pods, [first], [node("w1"), node("w2")]).created(.controllerRevisions).first)
        #expect(second["revision"] == 2)
        let changes = plan(changed, pods, [first, second], [node("w1"), node("w2")])
        #expect(changes.summaries.first == "many [delete pods ds-w1]")
    }

    @Test(arguments: [0, 1]) func `a rollout removes the old pod of a node that takes no new one`(surge: Int64) throws {
        var set = sampleDaemonSet
        set["spec", "updateStrategy", "rollingUpdate"] = ["maxUnavailable": .int(1 - surge), "maxSurge": .int(surge)]
        let revision = try revision(of: set)
        let hash = revision.labels["controller-revision-hash"] ?? ""
        let pods = [
            daemon("new", on: "w1", hash: hash, status: readyStatus("10.0.0.1")),
            daemon("old", on: "w2", hash: "old", status: readyStatus("10.0.0.2"))
        ]
        let nodes = [node("w1"), node("w2", taints: [["key": "only", "effect": "NoSchedule"]])]
        #expect(plan(set, pods, [revision], nodes).summaries.first == "many [delete pods old]")
    }

    @Test func `an undone template raises the old revision`() throws {
        let first = try revision(of: sampleDaemonSet)
        var other = sampleDaemonSet
        other["spec", "template", "spec", "containers"] = [["name": "c", "image": "web:2"]]
        var second = try revision(of: other)
        second["revision"] = 2
        let changes = plan(sampleDaemonSet, [], [first, second], [])
        #expect(changes.updated(.controllerRevisions)?["revision"] == 3)
    }

    private func daemon(_ name: String, on node: String, hash: String, status: JSON) -> JSON {
        pod(
            name, on: node, labels: ["app": "web", "controller-revision-hash": .string(hash)], status: status,
            owner: sampleDaemonSet)
    }

    @Test func `a daemon pod that has succeeded goes before another one comes`() throws {
        let revision = try revision(of: sampleDaemonSet)
        let hash = revision.labels["controller-revision-hash"] ?? ""
        let done = daemon("ds-a", on: "w1", hash: hash, status: ["phase": "Succeeded"])
        let summaries = plan(sampleDaemonSet, [done], [revision], [node("w1")]).summaries
        #expect(
            summaries.prefix(2) == [
                "event SucceededDaemonPod: Found succeeded daemon pod default/ds-a on node w1, will try to delete it",
                "many [delete pods ds-a]"
            ])
        #expect(!summaries.contains { $0.contains("create pods") })
    }

    @Test func `a template that gains an empty selector is a new revision`() throws {
        var set = sampleDaemonSet
        set["spec", "template", "spec", "topologySpreadConstraints"] = [["maxSkew": 1]]
        let first = try revision(of: set)
        set["spec", "template", "spec", "topologySpreadConstraints"] = [["maxSkew": 1, "labelSelector": [:]]]
        let names = plan(set, [], [first], []).created(.controllerRevisions).map(\.name)
        #expect(names.count == 1 && names != [first.name])
    }

    @Test func `failed daemon pods are replaced at once, then after pauses that double to 15 minutes`() throws {
        let revision = try revision(of: sampleDaemonSet)
        let hash = revision.labels["controller-revision-hash"] ?? ""
        var (backoff, now) = (DaemonBackoff(), epoch)
        for (number, seconds) in ([0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 900, 900] as [Int64]).enumerated() {
            let failed = PodView(daemon("ds-\(number)", on: "w1", hash: hash, status: ["phase": "Failed"]))
            func changes() -> [String] {
                DaemonPlan.changes(
                    sampleDaemonSet, pods: [failed], revisions: [revision], nodes: [NodeView(node("w1"))], now: now,
                    backoff: &backoff
                ).summaries.filter { $0.contains("pods") || $0.hasPrefix("again") }
            }
            if seconds > 0 { #expect(changes() == ["again \(seconds * 1000)"]) }
            now += seconds * 1000
            #expect(changes() == ["many [delete pods ds-\(number)]"])
        }
    }

    @Test func `with a surge the new pod comes beside the old one, which goes when the new one is available`() throws {
        var set = sampleDaemonSet
        set["spec", "updateStrategy", "rollingUpdate"] = ["maxSurge": 1, "maxUnavailable": 0]
        let revision = try revision(of: set)
        let hash = revision.labels["controller-revision-hash"] ?? ""
        let nodes = [node("w1"), node("w2")]
        let old = ["w1", "w2"].map { daemon("old-\($0)", on: $0, hash: "old", status: readyStatus("10.0.0.1")) }
        let first = plan(set, old, [revision], nodes)
        #expect(first.created(.pods).map { PodView($0).affinityNode } == ["w1"])
        #expect(!first.summaries.contains { $0.contains("delete") })
        let unready = daemon("new-w1", on: "w1", hash: hash, status: readyStatus("10.0.0.2", ready: false))
        let second = plan(set, old + [unready], [revision], nodes)
        #expect(!second.summaries.contains { $0.hasPrefix("many") })
        let ready = daemon("new-w1", on: "w1", hash: hash, status: readyStatus("10.0.0.2"))
        let third = plan(set, old + [ready], [revision], nodes)
        #expect(third.summaries.contains("many [delete pods old-w1]"))
    }

    @Test func `pods leave a node that they do not tolerate any more`() throws {
        let revision = try revision(of: sampleDaemonSet)
        let hash = revision.labels["controller-revision-hash"] ?? ""
        let there = pod(
            "ds-a", on: "w1", labels: ["app": "web", "controller-revision-hash": .string(hash)],
            status: readyStatus("10.0.0.1"), owner: sampleDaemonSet)
        let evicting = node("w1", taints: [["key": "out", "effect": "NoExecute"]])
        #expect(plan(sampleDaemonSet, [there], [revision], [evicting]).summaries.contains("many [delete pods ds-a]"))
        let unreachable = node("w1", taints: [["key": "node.kubernetes.io/unreachable", "effect": "NoExecute"]])
        #expect(!plan(sampleDaemonSet, [there], [revision], [unreachable]).summaries.contains { $0.contains("delete") })
    }
}
