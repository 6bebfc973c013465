// A healthy cluster of three masters and two nodes as its members report it, which a test damages in one place.
import API
import Health

struct Scene {
    static let start: Double = 1_700_000_000

    /// The answers to `/tern/status`. A master without one is silent.
    var statuses: [String: JSON] = [:]
    var masters: [String]
    var learners: Set<String> = []
    var forked: Set<String> = []
    var nodes: [String: JSON] = [:]
    var mastersAge: Duration = .zero
    var nodesAge: Duration = .zero
    /// The API port of each silent master.
    var port: MasterEvidence.Port? = .unreachable

    init(masters: [String] = ["m1", "m2", "m3"], nodes: [String] = ["w1", "w2"]) {
        self.masters = masters
        for name in masters {
            var vitals = MasterVitals()
            (vitals.quotaBytes, vitals.memoryRoomBytes) = (2 << 30, 1 << 30)
            vitals.authorityEnd = Self.start + 3650 * 86_400
            let links: [JSON] = masters.filter { $0 != name }.map { MasterTrial(.link, target: $0, .passed).tree }
            statuses[name] = [
                "name": .string(name), "role": "follower", "leader": "m1", "stateBytes": 1000,
                "offsite": ["state": "current"],
                "startedAt": .string(Timestamp.text(Self.start)), "trials": .array(links), "vitals": vitals.tree
            ]
        }
        for name in nodes {
            self.nodes[name] = ["metadata": ["name": .string(name), "creationTimestamp": "2020-01-01T00:00:00Z"]]
            set("Ready", "True", on: name)
            for trial in NodeTrial.allCases { set(trial.rawValue, "False", on: name) }
        }
    }

    mutating func set(
        _ type: String, _ status: String, on node: String, at time: String = "2023-01-01T00:00:00Z",
        message: String = "the cause"
    ) {
        let others: [JSON] = (nodes[node]?["status", "conditions"]?.elements ?? []).filter {
            $0["type"]?.string != type
        }
        let condition: JSON = [
            "type": .string(type), "status": .string(status), "message": .string(message),
            "lastTransitionTime": .string(time)
        ]
        nodes[node]?["status", "conditions"] = .array(others + [condition])
    }

    mutating func set(_ trial: MasterTrial, on master: String) {
        let others: [JSON] = (statuses[master]?["trials"]?.elements ?? []).filter {
            $0["kind"] != trial.tree["kind"] || $0["target"] != trial.tree["target"]
        }
        statuses[master]?["trials"] = .array(others + [trial.tree])
    }

    mutating func setVital(_ name: String, _ value: JSON, on master: String) {
        statuses[master]?["vitals", name] = value
    }

    mutating func setEverywhere(_ field: String, _ value: JSON) {
        for master in masters { statuses[master]?[field] = value }
    }

    /// With all that the other machines then report.
    mutating func kill(_ master: String) {
        statuses[master] = nil
        for other in masters { set(MasterTrial(.link, target: master, .failed("silent")), on: other) }
        for node in nodes.keys.sorted() { miss(master, from: node) }
    }

    /// Publishes the failures as a worker does.
    mutating func fail(_ trial: NodeTrial, on node: String, _ failures: [TrialFailure]) {
        var outcomes: [NodeTrial: TrialOutcome] = [:]
        for trial in NodeTrial.allCases { outcomes[trial] = nodes[node].flatMap(trial.outcome(in:)) }
        outcomes[trial] = .failing(failures)
        set(trial.rawValue, "True", on: node, message: failures.text)
        nodes[node]?["metadata", "annotations", NodeTrial.annotation] = NodeTrial.annotation(of: outcomes).map(
            JSON.string)
    }

    /// Adds a master to those that the node's worker reports.
    mutating func miss(_ master: String, from node: String, _ grade: TrialFailure.Grade = .failing) {
        let earlier = nodes[node].flatMap(NodeTrial.masters.outcome(in:))?.failures ?? []
        let failure = TrialFailure(
            "the master \(master): no answer", path: .master, peer: "\(master).example", grade: grade)
        fail(.masters, on: node, earlier + [failure])
    }

    /// The same scene, in which every text of a probe has been replaced.
    func reworded(_ word: (String) -> String) -> Scene {
        var scene = self
        for (name, node) in nodes {
            for trial in NodeTrial.allCases {
                guard var failures = trial.outcome(in: node)?.failures, !failures.isEmpty else { continue }
                for index in failures.indices { failures[index].text = word(failures[index].text) }
                scene.fail(trial, on: name, failures)
            }
        }
        func reword(_ tree: JSON) -> JSON {
            if let elements = tree.array { return .array(elements.map(reword)) }
            var tree = tree
            for member in tree.object ?? [:] {
                let isText = ["failure", "text", "unready", "cause", "reason", "waitingPod"].contains(member.key)
                if member.key == "lostVolumes" { continue }
                tree[member.key] = isText ? .string(word(member.value.string ?? "")) : reword(member.value)
            }
            return tree
        }
        scene.statuses = statuses.mapValues(reword)
        return scene
    }

    var evidence: HealthEvidence {
        var all = NodesEvidence(nodes.keys.sorted().compactMap { nodes[$0] })
        all.age = nodesAge
        let reports: [MasterEvidence] = masters.map { name in
            var master = MasterEvidence(
                name: name, host: "\(name).example", isVoter: !learners.contains(name),
                report: statuses[name].flatMap(MasterReport.init), port: port)
            if forked.contains(name) { master.forkRemedy = "choose one history" }
            return master
        }
        var evidence = HealthEvidence(MasterSurvey(reports), nodes: all, remedies: Remedies(isDevelopment: false))
        evidence.mastersAge = mastersAge
        return evidence
    }
}

/// A master that judges a scene once a second.
struct Observer {
    private(set) var seconds: Int = 0
    private var judgement: Judgement?

    var now: HealthTime { HealthTime(steady: .seconds(seconds), wall: Scene.start + Double(seconds)) }
    var verdict: Verdict { judgement?.verdict(at: now).accepting(AcceptedFindings()) ?? .missing("", since: 0) }

    /// Returns the worst level that was shown.
    @discardableResult
    mutating func watch(_ scene: Scene, seconds duration: Int) -> HealthLevel {
        var worst: HealthLevel = .ok
        for _ in 0..<duration {
            seconds += 1
            judgement = Judgement(scene.evidence, after: judgement, at: now)
            worst = max(worst, verdict.level)
        }
        return worst
    }

    mutating func freeze(seconds duration: Int) { seconds += duration }
}

extension Verdict {
    var labels: [String] { findings.map { "\($0.name) \($0.subject)" } }
}

extension TrialFailure {
    static func low(_ reserve: Reserve) -> TrialFailure {
        var ledger = ReserveLedger()
        ledger.record(reserve, ReserveLedger.Level(used: 99, of: 100, "100"))
        return ledger.outcome.failures[0]
    }
}
