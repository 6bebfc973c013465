// Attaching volumes of CSI drivers: the plan alone, and the whole way on a real API server, where the test is the
// driver's attacher.
import API
import APIServer
import Controllers
import Testing

private let key = AttachedVolume.name(driver: "d.example", handle: "v-1")

private func volume(_ modes: JSON = ["ReadWriteOnce"]) -> JSON {
    [
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": ["name": "pv"],
        "spec": [
            "capacity": ["storage": "1Gi"], "accessModes": modes, "csi": ["driver": "d.example", "volumeHandle": "v-1"]
        ]
    ]
}

private func attachment(_ node: String, status: JSON = ["attached": true], isEnding: Bool = false) -> JSON {
    let name = AttachedVolume.attachment(driver: "d.example", handle: "v-1", node: node)
    var metadata: JSON = ["name": .string(name), "uid": "uid-va"]
    if isEnding { metadata["deletionTimestamp"] = "2026-01-01T00:00:00Z" }
    return [
        "metadata": metadata,
        "spec": ["nodeName": .string(node), "source": ["persistentVolumeName": "pv"]], "status": status
    ]
}

private func place(_ name: String, attached: [String] = [], inUse: [String] = []) -> JSON {
    var place = node(name)
    place["status", "volumesAttached"] = AttachedVolume.attachedField(attached)
    place["status", "volumesInUse"] = AttachedVolume.inUseField(inUse)
    return place
}

struct AttachPlanTests {
    private func plan(
        _ attachments: [JSON] = [], of volume: JSON = volume(), driver: JSON? = nil, pods: [JSON] = [], nodes: [JSON],
        silences: [String: Int64] = [:]
    ) -> [Change] {
        let named = Dictionary(uniqueKeysWithValues: nodes.map { ($0.name, $0) })
        return AttachPlan.changes(
            AttachInputs(
                volume: volume, driver: driver, attachments: attachments, pods: pods.map { PodView($0) }, nodes: named,
                silences: silences))
    }

    @Test(arguments: ["True", "False", "Unknown"], [true, false])
    func `only a node that is not ready loses a volume after six minutes, unless that is disabled`(
        ready: String, isEnabled: Bool
    ) {
        var holder = place("w1", inUse: [key])
        holder["status", "conditions"] = [["type": "Ready", "status": .string(ready)]]
        for waited: Int64 in [359_000, 360_000] {
            var inputs = AttachInputs(
                volume: volume(), driver: nil, attachments: [attachment("w1")], pods: [], nodes: ["w1": holder],
                silences: ready == "Unknown" ? ["w1": waited] : [:])
            (inputs.unneeded, inputs.detachesOnTimeout) = (["w1": waited], isEnabled)
            let detaches = AttachPlan.changes(inputs).summaries.contains { $0.hasPrefix("delete") }
            #expect(detaches == (isEnabled && ready != "True" && waited == 360_000))
        }
    }

    @Test(arguments: ["True", "Unknown"], [true, false])
    func `a deleted pod on a silent node gets no new attachment`(ready: String, isDeleted: Bool) {
        var (user, holder) = (pod("a", on: "w1"), place("w1"))
        if isDeleted { user["metadata", "deletionTimestamp"] = "2026-01-01T00:00:00Z" }
        holder["status", "conditions"] = [["type": "Ready", "status": .string(ready)]]
        let made = plan(pods: [user], nodes: [holder]).created(AttachedVolume.attachments)
        #expect(made.isEmpty == (isDeleted && ready == "Unknown"))
    }

    @Test func `a volume is attached to the node of its pod, which learns when that is done`() throws {
        let pods = [pod("a", on: "w1")]
        let made = try #require(plan(pods: pods, nodes: [place("w1")]).created(AttachedVolume.attachments).first)
        #expect(made.name == attachment("w1").name)
        #expect(made["spec"] == ["attacher": "d.example", "nodeName": "w1", "source": ["persistentVolumeName": "pv"]])
        #expect(plan([attachment("w1", status: [:])], pods: pods, nodes: [place("w1")]) == [])
        let told = plan([attachment("w1")], pods: pods, nodes: [place("w1")])
        #expect(
            told.summaries == [
                "patch nodes w1/status",
                "event SuccessfulAttachVolume: AttachVolume.Attach succeeded for volume \"pv\" "
            ])
        #expect(plan([attachment("w1")], pods: pods, nodes: [place("w1", attached: [key])]) == [])
    }

    @Test func `a volume that is being deleted is still attached for the pods of its claim`() {
        var ending = volume()
        ending["metadata", "deletionTimestamp"] = "2026-01-01T00:00:00Z"
        let pods = [pod("a", on: "w1")]
        #expect(plan(of: ending, pods: pods, nodes: [place("w1")]).created(AttachedVolume.attachments).count == 1)
        #expect(plan([attachment("w1")], of: ending, pods: pods, nodes: [place("w1", attached: [key])]) == [])
    }

    @Test func `drivers that attach nothing, and pods that have ended, need no attachment`() {
        let driver: JSON = ["spec": ["attachRequired": false]]
        #expect(plan(driver: driver, pods: [pod("a", on: "w1")], nodes: [place("w1")]) == [])
        #expect(plan(pods: [pod("a", on: "w1", status: ["phase": "Succeeded"])], nodes: [place("w1")]) == [])
    }

    @Test func `an attachment that is no longer required stays until its pod has started`() {
        let summaries = ["Pending", "Running"].map { phase in
            let pods = [pod("a", on: "w1", status: ["phase": .string(phase)])]
            let driver: JSON = ["spec": ["attachRequired": false]]
            return plan([attachment("w1")], driver: driver, pods: pods, nodes: [place("w1")]).summaries
        }
        #expect(summaries == [["again 1000"], ["delete volumeattachments \(attachment("w1").name)"]])
    }

    @Test func `a volume is detached after the node no longer uses it`() {
        let busy = place("w1", attached: [key], inUse: [key])
        #expect(plan([attachment("w1")], nodes: [busy]).summaries == ["again 1000"])
        let name = attachment("w1").name
        #expect(
            plan([attachment("w1")], nodes: [place("w1", attached: [key])]).summaries == [
                "patch nodes w1/status", "delete volumeattachments \(name)"
            ])
        #expect(plan([attachment("w1", isEnding: true)], nodes: [place("w1")]) == [])
    }

    @Test func `a node that is lost keeps no volume`() {
        var silent = place("w1", attached: [key], inUse: [key])
        silent["status", "conditions"] = [
            ["type": "Ready", "status": "Unknown", "lastTransitionTime": .string(Timestamp.seconds(epoch))]
        ]
        #expect(plan([attachment("w1")], nodes: [silent], silences: ["w1": 359_000]).summaries == ["again 1000"])
        #expect(plan([attachment("w1")], nodes: [silent], silences: ["w1": 360_000]).count == 2)
        let back = place("w1", attached: [key], inUse: [key])
        #expect(plan([attachment("w1")], nodes: [back], silences: ["w1": 360_000]).summaries == ["again 1000"])
        silent["spec", "taints"] = [["key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"]]
        #expect(plan([attachment("w1")], nodes: [silent]).count == 2)
        #expect(plan([attachment("w1")], nodes: []).summaries == ["delete volumeattachments \(attachment("w1").name)"])
    }

    @Test func `an old time in the status of a silent node does not make the node lost`() {
        var silent = place("w1", attached: [key], inUse: [key])
        silent["status", "conditions"] = [
            ["type": "Ready", "status": "Unknown", "lastTransitionTime": "2000-01-01T00:00:00Z"]
        ]
        #expect(plan([attachment("w1")], nodes: [silent]).summaries == ["again 1000"])
    }

    @Test func `the silence of a node begins anew after each heartbeat`() {
        var nodes = SilentNodes()
        var silent = node("w1", ready: "Unknown")
        nodes.observe(NodeView(silent), as: "w1", now: 1000)
        nodes.observe(NodeView(silent), as: "w1", now: 2000)
        #expect(nodes.silence(of: "w1", now: 5000) == 4000)
        silent["status", "conditions"] = [["type": "Ready", "status": "Unknown", "lastHeartbeatTime": "h2"]]
        nodes.observe(NodeView(silent), as: "w1", now: 6000)
        #expect(nodes.silence(of: "w1", now: 7000) == 1000)
        for other in [NodeView(node("w1")), nil] {
            nodes.observe(NodeView(silent), as: "w1", now: 8000)
            nodes.observe(other, as: "w1", now: 9000)
            #expect(nodes.silence(of: "w1", now: 10_000) == 0)
        }
    }

    @Test func `a volume for one node waits until the other node has given it back`() {
        let nodes = [place("w1", attached: [key], inUse: [key]), place("w2")]
        let both = [pod("a", on: "w1"), pod("b", on: "w2")]
        #expect(
            plan([attachment("w1")], pods: both, nodes: nodes).summaries == [
                "event FailedAttachVolume: Multi-Attach error for volume \"pv\" Volume is already used by pod(s) a"
            ])
        #expect(plan([attachment("w1")], pods: [both[1]], nodes: nodes).summaries == ["again 1000"])
        #expect(
            plan([attachment("w1")], of: volume(["ReadWriteMany"]), pods: both, nodes: nodes).summaries == [
                "create volumeattachments \(attachment("w2").name)"
            ])
    }

    @Test func `a node lists a CSI volume only while its attachment is attached`() {
        let other = "kubernetes.io/fc/1"
        let holder = NodeView(place("w1", attached: [other, key], inUse: [key]))
        #expect(AttachPlan.changes(of: holder, attachments: [attachment("w1")]) == [])
        for attachments in [[], [attachment("w1", status: ["attached": false])], [attachment("w2")]] {
            let lists = AttachPlan.changes(of: holder, attachments: attachments).map { change -> [String] in
                if case .patch(.nodes, _, "status", _, let patch) = change {
                    AttachedVolume.attached(to: patch)
                } else {
                    []
                }
            }
            #expect(lists == [[other]])
        }
    }

    @Test func `pods learn why their volume is not attached`() {
        let failed = attachment("w1", status: ["attached": false, "attachError": ["message": "no disk"]])
        #expect(
            plan([failed], pods: [pod("a", on: "w1")], nodes: [place("w1")]).summaries == [
                "event FailedAttachVolume: AttachVolume.Attach failed for volume \"pv\" : no disk"
            ])
    }

    @Test func `names are those that drivers compute`() {
        let name = AttachedVolume.attachment(driver: "b", handle: "a", node: "c")
        #expect(name == "csi-ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad")
        // The lengths at which another block begins.
        for (length, hash) in [
            (55, "9f4390f8d30c2dd92ec9f095b65e2b9ae9b0a925a5258e241c9f1e910f734318"),
            (56, "b35439a4ac6f0948b6d6f9e3c6af0f5f590ce20f1bde7090ef7970686ec6738a"),
            (64, "ffe054fe7ae0cb6dc65c3af9b61d5209f439851db43d0ba5997337df154668eb")
        ] {
            #expect(NameHash.hex(String(repeating: "a", count: length)) == hash)
        }
    }
}

@Suite(.serialized, .timeLimit(.minutes(3)))
struct AttachClusterTests {
    @Test func `the attacher of a driver gets a volume for its pod's node and takes it back after the pod`()
        async throws
    {
        let cluster = try await LoopsCluster()
        do {
            try await cluster.join("w1")
            try await walk(cluster)
        } catch {
            await cluster.stop()
            throw error
        }
        await cluster.stop()
    }

    @Test func `a pod gets its volume when its Node is registered after it`() async throws {
        let cluster = try await LoopsCluster()
        do {
            try await cluster.join("w2")
            try await makePod(cluster, on: "w1")
            // After these changes, only the new Node can bring the volume into the queue.
            try await cluster.until("the claim is bound") {
                let claim = try await cluster.client.get(.persistentVolumeClaims, namespace: "default", name: "c")
                return claim["status", "phase"] == "Bound"
            }
            try await cluster.renewals(10, of: "w2")
            let before = try await cluster.client.list(AttachedVolume.attachments, namespace: nil, ListOptions())
            #expect(before.items.isEmpty)
            try await cluster.join("w1")
            try await cluster.wait("attachment asked for") {
                try await cluster.client.get(AttachedVolume.attachments, namespace: nil, name: attachment("w1").name)
            }
        } catch {
            await cluster.stop()
            throw error
        }
        await cluster.stop()
    }

    /// `node`: nil leaves the choice to the scheduler.
    private func makePod(_ cluster: LoopsCluster, on node: String? = nil) async throws {
        var bound = volume()
        bound["spec", "storageClassName"] = "external"
        _ = try await cluster.client.create(.persistentVolumes, namespace: nil, bound)
        _ = try await cluster.make(
            .persistentVolumeClaims,
            [
                "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": ["name": "c"],
                "spec": [
                    "accessModes": ["ReadWriteOnce"], "resources": ["requests": ["storage": "1Gi"]],
                    "storageClassName": "external", "volumeName": "pv"
                ]
            ])
        var user: JSON = [
            "apiVersion": "v1", "kind": "Pod", "metadata": ["name": "p"],
            "spec": [
                "containers": [["name": "c", "image": "web:1"]], "terminationGracePeriodSeconds": 1,
                "volumes": [["name": "data", "persistentVolumeClaim": ["claimName": "c"]]]
            ]
        ]
        if let node { user["spec", "nodeName"] = .string(node) }
        _ = try await cluster.make(.pods, user)
    }

    private func walk(_ cluster: LoopsCluster) async throws {
        let client = cluster.client
        try await makePod(cluster)
        let name = attachment("w1").name
        try await cluster.wait("attachment asked for") {
            try await client.get(AttachedVolume.attachments, namespace: nil, name: name)
        }
        _ = try await client.patch(
            AttachedVolume.attachments, namespace: nil, name: name, subresource: "status", type: .merge,
            ["status": ["attached": true]])
        try await cluster.until("the node knows") {
            AttachedVolume.attached(to: try await client.get(.nodes, namespace: nil, name: "w1")) == [key]
        }
        func use(_ names: [String]) async throws {
            _ = try await client.patch(
                .nodes, namespace: nil, name: "w1", subresource: "status", type: .merge,
                ["status": ["volumesInUse": AttachedVolume.inUseField(names)]])
        }
        func waitForList(_ names: [String], _ what: String) async throws {
            try await cluster.until(what) {
                AttachedVolume.attached(to: try await client.get(.nodes, namespace: nil, name: "w1")) == names
            }
        }
        try await use([key])
        // Another controller deletes the attachment, and the pod gets a new one.
        try await client.delete(AttachedVolume.attachments, namespace: nil, name: name, DeleteOptions())
        try await waitForList([], "the node no longer lists the volume")
        try await cluster.wait("attached again") {
            try await client.patch(
                AttachedVolume.attachments, namespace: nil, name: name, subresource: "status", type: .merge,
                ["status": ["attached": true]])
        }
        try await waitForList([key], "the node lists the volume again")
        _ = try await client.patch(
            .nodes, namespace: nil, name: "w1", subresource: "status", type: .merge,
            ["status": ["volumesAttached": AttachedVolume.attachedField([key + "-gone"])]])
        try await waitForList([key], "an edited list is corrected")
        try await client.delete(.pods, namespace: "default", name: "p", DeleteOptions())
        try await cluster.until("the pod is gone") { try await cluster.pods().isEmpty }
        _ = try await client.get(AttachedVolume.attachments, namespace: nil, name: name)
        try await use([])
        try await cluster.until("detached") {
            try await client.list(AttachedVolume.attachments, namespace: nil, ListOptions()).items.isEmpty
        }
        #expect(AttachedVolume.attached(to: try await client.get(.nodes, namespace: nil, name: "w1")) == [])
    }
}
