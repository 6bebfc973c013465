// Which node gets the finding for a failed path, and whether the cluster is failing.
import API
import Health
import Testing

struct PathBlameTests {
    private var scene: Scene = Scene(nodes: ["w1", "w2", "w3"])

    private mutating func miss(_ targets: [String], from node: String, _ trial: NodeTrial = .podNetwork) {
        scene.fail(trial, on: node, targets.map { TrialFailure("pods on \($0): no answer", path: .pods, peer: $0) })
    }

    private var verdict: Verdict {
        var observer = Observer()
        observer.watch(scene, seconds: 10)
        expectSameVerdictInOtherWords(scene)
        return observer.verdict
    }

    @Test(arguments: [false, true])
    mutating func `the node that all others miss is to blame, and fails the cluster only with pods`(isVacant: Bool) {
        if isVacant { scene.set(NodeTrial.occupancy, "False", on: "w3") }
        for node in ["w1", "w2"] { miss(["w3"], from: node) }
        miss(["w1", "w2"], from: "w3")
        #expect(verdict.labels == ["pod-network-unreachable w3"])
        #expect(verdict.level == (isVacant ? .atRisk : .failing))
    }

    @Test mutating func `the first report about a drained node blames it, before it reports itself`() {
        scene.set(NodeTrial.occupancy, "False", on: "w3")
        scene.nodes["w3"]?["spec"] = ["unschedulable": true]
        #expect(verdict.level == .ok)
        miss(["w3"], from: "w1")
        #expect(verdict.labels == ["pod-network-unreachable w3"] && verdict.level == .atRisk)
        #expect(verdict.findings.first?.evidence.hasPrefix("from w1, pods on w3") == true)
    }

    @Test mutating func `both ends of one broken path have a finding, whatever a third node runs`() {
        scene.set(NodeTrial.occupancy, "False", on: "w3")
        miss(["w2"], from: "w1")
        miss(["w1"], from: "w2")
        #expect(verdict.labels == ["pod-network-unreachable w1", "pod-network-unreachable w2"])
        #expect(verdict.level == .failing)
    }

    @Test mutating func `a node that is merely empty does not take the blame from the other end`() {
        scene.set(NodeTrial.occupancy, "False", on: "w1")
        miss(["w2"], from: "w1")
        miss(["w1"], from: "w2")
        #expect(verdict.labels == ["pod-network-unreachable w1", "pod-network-unreachable w2"])
        #expect(verdict.level == .atRisk)
    }

    @Test mutating func `a message without data, as a worker of 41be169d writes it, names no culprit`() {
        for node in ["w1", "w2"] { miss(["w3"], from: node) }
        #expect(verdict.labels == ["pod-network-unreachable w3"])
        // The annotation of the later worker stays.
        scene.set(NodeTrial.podNetwork.rawValue, "True", on: "w1", message: "pods on w3 (10.244.9.255): no answer")
        scene.set(NodeTrial.podNetwork.rawValue, "False", on: "w2")
        #expect(verdict.labels == ["pod-network-unreachable w1"])
    }

    @Test mutating func `a missed master without a name is no finding of the node while a master is away`() {
        scene.kill("m2")
        scene.set(NodeTrial.masters.rawValue, "True", on: "w1")
        #expect(verdict.labels == ["master-down m2"])
    }

    @Test mutating func `a dead node explains why others miss it`() {
        miss(["w3"], from: "w1")
        scene.set("Ready", "Unknown", on: "w3")
        #expect(verdict.labels == ["node-down w3"])
    }

    @Test mutating func `a node that is not ready fails the cluster while its ready pods are cut off`() {
        miss(["w1", "w2"], from: "w3")
        scene.set("Ready", "False", on: "w3")
        #expect(verdict.labels == ["pod-network-unreachable w3", "node-not-ready w3"] && verdict.level == .failing)
        scene.setVital("returningNodes", ["w3"], on: "m1")
        #expect(verdict.labels == ["node-not-ready w3"])
    }

    @Test mutating func `partial loss is a risk, and hides no outage`() {
        for node in ["w1", "w2"] { miss(["w3"], from: node, .loss) }
        #expect(verdict.labels == ["pod-network-unreachable w3"] && verdict.level == .atRisk)
        miss(["w1"], from: "w3")
        #expect(verdict.labels == ["pod-network-unreachable w3"] && verdict.level == .failing)
    }

    @Test mutating func `closed node ports are the finding of the node that has them`() {
        miss(["w2"], from: "w1", .nodePorts)
        #expect(verdict.labels == ["node-ports-closed w2"] && verdict.level == .failing)
    }

    @Test mutating func `the API's outage is no finding of a node once the masters have returned`() {
        scene.fail(.service, on: "w1", [TrialFailure("no answer", path: .api)])
        #expect(verdict.labels == [])
        scene.setEverywhere("startedAt", .string(Timestamp.text(Scene.start - 60)))
        #expect(verdict.labels == ["service-unreachable w1"])
    }

    @Test mutating func `a changed route is one finding, of the node that has it`() {
        var failure = TrialFailure("no answer", path: .pods, peer: "w2")
        failure.isRerouted = true
        scene.fail(.podNetwork, on: "w1", [failure])
        miss(["w1"], from: "w2")
        scene.fail(.service, on: "w1", [TrialFailure("no Service", path: .service)])
        scene.fail(.dns, on: "w1", [TrialFailure("no name", path: .dns)])
        #expect(verdict.labels == ["pod-network-unreachable w1"])
        #expect(verdict.findings.allSatisfy { $0.evidence.hasSuffix("no name") && $0.remedy.contains("ip rule") })
    }

    @Test(arguments: [(TrialFailure.Grade.unclear, HealthLevel.atRisk), (.failing, .failing)])
    mutating func `one outside server alone is a risk`(grade: TrialFailure.Grade, level: HealthLevel) {
        scene.fail(.outside, on: "w1", [TrialFailure("no answer", grade: grade)])
        #expect(verdict.labels == ["outside-unreachable w1"] && verdict.level == level)
    }

    @Test mutating func `DNS that fails only over TCP is a risk`() {
        scene.fail(.dns, on: "w1", [TrialFailure("no answer", path: .largeDNS)])
        #expect(verdict.labels == ["dns-unreachable w1"] && verdict.level == .atRisk)
    }

    @Test mutating func `a node that starts no pods is not to be drained`() {
        scene.set(NodeTrial.podStart.rawValue, "True", on: "w1")
        #expect(verdict.findings.map { $0.remedy.contains("drain") } == [false])
    }

    @Test(arguments: [(Reserve.processes, HealthLevel.failing), (.descriptors, .atRisk)])
    mutating func `a node that starts no pods fails its applications if it lacks process IDs`(
        reserve: Reserve, level: HealthLevel
    ) {
        scene.set(NodeTrial.podStart.rawValue, "True", on: "w1")
        scene.fail(.reserves, on: "w1", [.low(reserve)])
        #expect(verdict.level == level)
    }

    @Test(arguments: [MasterEvidence.Port.unreachable, .open, .closed])
    mutating func `a master without a leader advises a restart only where the port is closed`(
        port: MasterEvidence.Port
    ) {
        for master in ["m2", "m3"] { scene.kill(master) }
        scene.setEverywhere("leader", .null)
        scene.port = port
        let remedies: [String] = verdict.findings.filter { $0.name == "master-down" }.map(\.remedy)
        #expect(remedies.map { $0.contains("systemctl restart") } == [port == .closed, port == .closed])
    }

    @Test mutating func `a full conntrack table, and no firewall, explains a failed path`() {
        scene.fail(.reserves, on: "w1", [.low(.connections)])
        scene.set(NodeTrial.dns.rawValue, "True", on: "w1")
        #expect(verdict.labels == ["dns-unreachable w1", "node-reserve-low w1"])
        #expect(verdict.findings.allSatisfy { $0.remedy.contains("nf_conntrack_max") })
    }
}
