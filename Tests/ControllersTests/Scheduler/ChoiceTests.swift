// Where several nodes, victims or volumes would do: budgets, static volumes, and the scheduler's configuration.
import API
import Scheduler
import Testing

private func core(_ nodes: [JSON], _ pods: [JSON], _ configuration: SchedulerConfiguration = .init()) -> SchedulerCore {
    var core = SchedulerCore()
    for node in nodes { core.apply(node: SchedulingNode(node), now: 0) }
    for pod in pods { core.apply(pod: SchedulingPod(pod, configuration), now: 0) }
    return core
}

extension SchedulerCore {
    fileprivate mutating func attempt() -> Attempt? {
        var chance = NoChance()
        return next(now: 0, using: &chance)
    }
}

struct BudgetChoiceTests {
    private func victims(_ nodes: [JSON], _ pods: [JSON], allowed: Int64 = 0) -> [String] {
        let urgent = pod("urgent", cpu: "1", priority: 100)
        var core = core(nodes, pods + [urgent])
        let budget: JSON = [
            "metadata": ["namespace": "default"], "spec": ["selector": ["matchLabels": ["app": "db"]]],
            "status": ["disruptionsAllowed": .int(allowed)]
        ]
        core.apply(budget: "default/db", SchedulingBudget(budget))
        guard case .refuse(_, let preemption)? = core.search(for: SchedulingPod(urgent))?.run() else { return [] }
        return preemption?.victims.map(\.key) ?? []
    }

    @Test(arguments: ["w1", "w2"]) func `preemption spares a pod whose budget would break`(other: String) {
        let nodes = other == "w1" ? [node("w1", cpu: "2")] : [node("w1", cpu: "1"), node("w2", cpu: "1")]
        let pods = [
            pod("db", on: "w1", cpu: "1", labels: ["app": "db"]), pod("batch", on: other, cpu: "1", priority: 5)
        ]
        #expect(victims(nodes, pods) == ["default/batch"])
        #expect(victims(nodes, pods, allowed: 1) == ["default/db"])
        #expect(victims([node("w1", cpu: "1")], [pods[0]]) == ["default/db"])
    }

    @Test func `the search goes on past a hundred nodes on which preemption does not help`() {
        let names = (100...250).map { "w\($0)" }
        let pods =
            names.map { pod("small-\($0)", on: $0, cpu: "1") }
            + names.dropLast().map { pod("large-\($0)", on: $0, cpu: "500m", priority: 200) }
        #expect(victims(names.map { node($0, cpu: "1") }, pods) == ["default/small-w250"])
    }
}

struct VolumeChoiceTests {
    /// The node w1 has one volume, and w2 has two. Each pod has the claims of its letters, and w2 is the busier node.
    private func cluster(_ pods: [String]) -> SchedulerCore {
        let users = pods.map { name in
            pod(
                name, spec: ["volumes": .array(name.map { ["persistentVolumeClaim": ["claimName": .string("\($0)")]] })]
            )
        }
        var core = core([node("w1"), node("w2")], [pod("busy", on: "w2", cpu: "3")] + users)
        let local: JSON = ["provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer"]
        core.apply(storageClass: "", SchedulingStorageClass(local), now: 0)
        for name in ["a", "b"] { core.apply(claim: "default/\(name)", SchedulingClaim([:]), now: 0) }
        for (name, host) in [("one", "w1"), ("two", "w2"), ("zwei", "w2")] {
            let term: JSON = ["matchFields": [["key": "metadata.name", "operator": "In", "values": [.string(host)]]]]
            let volume: JSON = [
                "metadata": ["name": .string(name)], "status": ["phase": "Available"],
                "spec": ["nodeAffinity": ["required": ["nodeSelectorTerms": [term]]]]
            ]
            core.apply(volume: name, SchedulingVolume(volume), now: 0)
        }
        return core
    }

    @Test func `a pod preempts the user of its ReadWriteOncePod claim`() {
        let spec: JSON = ["volumes": [["persistentVolumeClaim": ["claimName": "a"]]]]
        var high = pod("high", spec: spec)
        high["spec", "priority"] = 10
        var core = core([node("w1"), node("w2")], [pod("low", on: "w2", spec: spec), high])
        let claim: JSON = [
            "metadata": ["annotations": ["pv.kubernetes.io/bind-completed": "yes"]],
            "spec": ["volumeName": "v", "accessModes": ["ReadWriteOncePod"]]
        ]
        core.apply(claim: "default/a", SchedulingClaim(claim), now: 0)
        var preemption: Preemption?
        if case .refuse(_, let found)? = core.search(for: SchedulingPod(high))?.run() { preemption = found }
        #expect(preemption == Preemption(node: "w2", victims: [.init(key: "default/low", uid: "uid-low")]))
    }

    @Test(arguments: [(["ab"], ["two zwei"]), (["a", "b"], ["one", "two"]), (["aa", "a"], ["one", "one"])])
    func `each claim gets a volume of its own, also before the first is bound`(pods: [String], wanted: [String]) {
        var core = cluster(pods)
        let chosen = pods.map { _ in core.attempt()?.volumes.compactMap(\.volume).joined(separator: " ") }
        #expect(chosen == wanted)
    }

    @Test func `a volume is free again after a failed binding`() throws {
        var core = cluster(["a", "b"])
        let first = core.attempt()
        core.release(try #require(first).volumes, now: 0)
        let second = core.attempt()
        #expect(second?.volumes.map(\.volume) == ["one"])
    }
}

struct SchedulerConfigurationTests {
    private func read(_ profiles: String) throws -> SchedulerConfiguration {
        let head = "kind: KubeSchedulerConfiguration\napiVersion: kubescheduler.config.k8s.io/v1\n"
        return try SchedulerConfiguration(file: try YAML.parse(Array("\(head)profiles: [\(profiles)]".utf8)))
    }

    private static func fit(_ strategy: String) -> String {
        "pluginConfig: [{name: NodeResourcesFit, args: {scoringStrategy: {type: \(strategy)}}}]"
    }

    private static let packing = fit("MostAllocated")
    private static let rising = fit(
        "RequestedToCapacityRatio, requestedToCapacityRatio: {shape: [{}, {utilization: 100, score: 10}]}")
    private static let spreading = """
        pluginConfig: [{name: PodTopologySpread, args: {defaultingType: List, defaultConstraints: \
        [{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule}]}}]
        """

    private func decision(_ profiles: String, spec: JSON = [:]) throws -> Decision? {
        let pods = [pod("old", on: "busy", cpu: "2", memory: "4Gi"), pod("new", cpu: "1", memory: "2Gi", spec: spec)]
        var core = core([node("busy"), node("idle")], pods, try read(profiles))
        return core.attempt()?.decision
    }

    @Test(arguments: [("", "idle"), (fit("LeastAllocated"), "idle"), (packing, "busy"), (rising, "busy")])
    func `the scoring strategy spreads pods or packs them`(profile: String, wanted: String) throws {
        #expect(try decision("{\(profile)}") == .bind(node: wanted))
    }

    @Test func `a pod chooses its profile by name`() throws {
        let profiles = "{schedulerName: default-scheduler}, {schedulerName: packer, \(Self.packing)}"
        #expect(try decision(profiles) == .bind(node: "idle"))
        #expect(try decision(profiles, spec: ["schedulerName": "packer"]) == .bind(node: "busy"))
        #expect(try decision(profiles, spec: ["schedulerName": "other"]) == nil)
    }

    @Test(arguments: [
        ("", "busy"), ("disabled: [{name: NodeAffinity}]", "idle"),
        ("enabled: [{name: NodeResourcesFit, weight: 9}]", "idle")
    ])
    func `weights decide between a preference and free resources`(score: String, wanted: String) throws {
        let term: JSON = ["matchFields": [["key": "metadata.name", "operator": "In", "values": ["busy"]]]]
        let affinity: JSON = ["preferredDuringSchedulingIgnoredDuringExecution": [["weight": 1, "preference": term]]]
        let found = try decision("{plugins: {score: {\(score)}}}", spec: ["affinity": ["nodeAffinity": affinity]])
        #expect(found == .bind(node: wanted))
    }

    @Test(arguments: [("ReplicaSet", false), ("Job", true)])
    func `default constraints hold back the replicas of a set only`(kind: String, fits: Bool) throws {
        let owner: JSON = ["kind": .string(kind), "metadata": ["uid": "u"]]
        let pods = [pod("old", on: "w1", owner: owner), pod("new", owner: owner)]
        var core = core([node("w1"), node("full", pods: "0")], pods, try read("{\(Self.spreading)}"))
        let decision = core.attempt()?.decision
        #expect((decision == .bind(node: "w1")) == fits)
    }

    @Test(arguments: [
        ("{plugins: {filter: {}}}", "profiles[0].plugins.filter is not supported"), ("3", "must be a mapping"),
        ("{\(fit("Fullest"))}", "scoringStrategy.type must be"), ("{}, {}", "schedulerName must be a name"),
        ("{\(fit("RequestedToCapacityRatio"))}", "shape needs a point")
    ])
    func `a setting that Tern cannot follow is refused with its path`(profiles: String, words: String) {
        let error = #expect(throws: SchedulerConfigurationError.self) { try read(profiles) }
        #expect(error?.description.contains(words) == true, "\(String(describing: error))")
    }

    @Test func `a file with any one word replaced is refused, or still schedules`() {
        var counts = (refused: 0, read: 0)
        for profile in [Self.rising, Self.spreading, Self.fit("MostAllocated, resources: [{name: cpu, weight: 3}]")] {
            for range in profile.ranges(of: /[\w.\/]+/) {
                for word in ["0", "-1", "9223372036854775807", "1e300", "null", "''", "x"] {
                    var changed = profile
                    changed.replaceSubrange(range, with: word)
                    do {
                        let found = try decision("{\(changed)}")
                        #expect(found != nil, "\(changed)")
                        counts.read += 1
                    } catch { counts.refused += 1 }
                }
            }
        }
        #expect(counts.read > 0 && counts.refused > counts.read)
    }
}
