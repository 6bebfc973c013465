// Claims for devices that live with pods: made from templates, named in the pod's status, and cleaned up after it.
import API
import Controllers
import Testing

@Suite struct DeviceClaimTests {
    private let template: JSON = [
        "metadata": ["name": "t", "namespace": "default"],
        "spec": [
            "metadata": ["labels": ["a": "b"]],
            "spec": ["devices": ["requests": [["name": "r", "exactly": ["deviceClassName": "gpu"]]]]]
        ]
    ]

    private func user(
        _ name: String = "p", on node: String? = nil, claim: String? = nil, phase: String = "Pending"
    ) -> PodView {
        var status: JSON = ["phase": .string(phase)]
        if let claim { status["resourceClaimStatuses"] = [["name": "gpu", "resourceClaimName": .string(claim)]] }
        let entry: JSON = ["name": "gpu", "resourceClaimTemplateName": "t"]
        return PodView(pod(name, on: node, spec: ["resourceClaims": [entry]], status: status))
    }

    private func claim(_ name: String, for owner: PodView, users: [String] = [], isAllocated: Bool = true) -> JSON {
        var claim = DeviceClaimPlan.changes(user(owner.name), known: [:], own: [], templates: ["t": template])
            .created(.resourceClaims)[0]
        claim["metadata", "name"] = .string(name)
        claim["metadata", "uid"] = .string("uid-\(name)")
        if isAllocated {
            claim["metadata", "finalizers"] = [.string("resource.kubernetes.io/delete-protection")]
            claim["status", "allocation"] = ["devices": ["results": []]]
            claim["status", "reservedFor"] = .array(
                users.map { ["resource": "pods", "name": .string($0), "uid": .string("uid-\($0)")] })
        }
        return claim
    }

    @Test func `a pod gets a claim from its template, and its status names it`() throws {
        let first = DeviceClaimPlan.changes(user(), known: [:], own: [], templates: ["t": template])
        #expect(first.summaries == ["create resourceclaims p-gpu-"])
        let made = try #require(first.created(.resourceClaims).first)
        #expect(made["spec"] == template["spec", "spec"])
        #expect(made.labels == ["a": "b"])
        #expect(made.annotations == ["resource.kubernetes.io/pod-claim-name": "gpu"])
        #expect(made.controllerReference?["uid"] == "uid-p")
        let own = claim("p-gpu-x", for: user(), isAllocated: false)
        let second = DeviceClaimPlan.changes(user(), known: [:], own: [own], templates: [:])
        #expect(second.summaries == ["patch pods p/status"])
        let third = DeviceClaimPlan.changes(
            user(claim: "p-gpu-x"), known: ["p-gpu-x": own], own: [own], templates: [:])
        #expect(third.isEmpty)
    }

    @Test func `a missing template is told by an event`() {
        let changes = DeviceClaimPlan.changes(user(), known: [:], own: [], templates: [:])
        #expect(
            changes.summaries.first
                == "event FailedResourceClaimCreation: PodResourceClaim gpu: resource claim template \"t\": not found")
    }

    @Test func `long names of pod and entry are cut in proportion`() {
        let namePrefix = DeviceClaimPlan.namePrefix(
            String(repeating: "p", count: 60), String(repeating: "e", count: 20))
        #expect(namePrefix == String(repeating: "p", count: 41) + "-" + String(repeating: "e", count: 13))
    }

    @Test func `a pod that came to its node without the scheduler reserves its claim`() {
        let placed = user(on: "w1", claim: "c")
        let known = claim("c", for: placed)
        let changes = DeviceClaimPlan.changes(placed, known: ["c": known], own: [known], templates: [:])
        #expect(changes.summaries == ["update resourceclaims c/status"])
        let users = changes.updated(.resourceClaims, "status")?["status", "reservedFor"]
        #expect(users == [["resource": "pods", "name": "p", "uid": "uid-p"]])
    }

    @Test func `the claim of a pod that has ended gives its devices back and goes`() {
        let over = user(on: "w1", claim: "c", phase: "Succeeded")
        let changes = DeviceReleasePlan.changes(claim("c", for: over, users: ["p"]), pods: ["p": over])
        #expect(
            changes.summaries == [
                "update resourceclaims c/status", "update resourceclaims c", "delete resourceclaims c"
            ])
        #expect(changes.updated(.resourceClaims, "status")?["status", "allocation"] == nil)
        #expect(changes.updated(.resourceClaims)?.finalizers == [])
    }

    @Test func `a claim that another pod still uses keeps its devices`() {
        let running = user("q", on: "w1", claim: "c", phase: "Running")
        let shared = claim("c", for: running, users: ["p", "q"])
        let changes = DeviceReleasePlan.changes(shared, pods: ["q": running])
        // The cache may not show a new pod yet: the API server confirms that p is gone.
        #expect(changes.summaries == ["require no pods p", "update resourceclaims c/status"])
        let status = changes.updated(.resourceClaims, "status")?["status"]
        #expect(status?["allocation"] != nil)
        #expect(status?["reservedFor"]?.elements.compactMap { $0["name"]?.string } == ["q"])
        #expect(DeviceReleasePlan.changes(claim("c", for: running, users: ["q"]), pods: ["q": running]).isEmpty)
    }

    @Test func `the reservation of a pod that the cache shows under another uid goes after a look at the API`() {
        // A pod of a StatefulSet has the name of its predecessor, which the cache may still show.
        var old = pod("p", on: "w1", status: ["phase": "Running"])
        old["metadata", "uid"] = "uid-before"
        var claim = claim("c", for: user(), users: ["p"])
        claim["metadata", "ownerReferences"] = nil
        let changes = DeviceReleasePlan.changes(claim, pods: ["p": PodView(old)])
        #expect(changes.summaries.first == "require no pods p")
    }

    @Test func `a deleted claim goes once nobody uses it`() {
        var unused = claim("c", for: user())
        unused["metadata", "deletionTimestamp"] = "2026-01-01T00:00:00Z"
        let changes = DeviceReleasePlan.changes(unused, pods: [:])
        #expect(changes.summaries == ["update resourceclaims c/status", "update resourceclaims c"])
    }
}
