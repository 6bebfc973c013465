// NUMA nodes: which of them a pod's resources come from, on machines with one, two and eight.
import API
import NodeHost
import Pods
import System
import Testing

private func mask(_ numbers: Int...) -> NUMAMask { NUMAMask(numbers) }

private func hint(_ isPreferred: Bool, _ numbers: Int...) -> TopologyHint {
    TopologyHint(NUMAMask(numbers), isPreferred: isPreferred)
}

/// `nodes` NUMA nodes with two processors and 1 GiB each, of which 64 MiB are huge pages.
private func machine(_ nodes: Int) -> (CPUTopology, MachineMemory) {
    let places = (0..<(nodes * 2)).map { ($0, CPUTopology.Location(core: $0, socket: $0 / 2, node: $0 / 2)) }
    let memory = (0..<nodes).map { ($0, ["memory": Int64(1 << 30), "hugepages-2Mi": Int64(64 << 20)]) }
    return (
        CPUTopology(Dictionary(places, uniquingKeysWith: { $1 })),
        MachineMemory(Dictionary(memory, uniquingKeysWith: { $1 }))
    )
}

private func pod(_ uid: String, _ containers: [(name: String, cpu: Int, memory: String)], initial: Int = 0) -> PodSpec {
    let all = containers.map { container -> JSON in
        let amounts: JSON = ["cpu": .string(String(container.cpu)), "memory": .string(container.memory)]
        return ["name": .string(container.name), "resources": ["requests": amounts, "limits": amounts]]
    }
    var pod = testPod([
        "initContainers": .array(Array(all.prefix(initial))), "containers": .array(Array(all.dropFirst(initial)))
    ])
    pod["metadata", "uid"] = .string(uid)
    return PodSpec(pod)
}

private func alignment(
    _ nodes: Int, _ policy: TopologyPolicy, _ scope: TopologyScope = .container, reserved: Int64 = 64 << 20
) -> PodAlignment {
    let (cpus, memory) = machine(nodes)
    return PodAlignment(
        policy: policy, scope: scope, cpus: CPULedger(cpus, reserved: [0]),
        memory: MemoryLedger(memory, reserved: [0: ["memory": reserved]]), devices: DeviceLedger(), nodes: memory.mask)
}

private func nodes(_ alignment: PodAlignment, _ spec: PodSpec) -> [String: String] {
    var alignment = alignment
    switch alignment.hints(for: spec) {
    case .success(let hints): return hints.mapValues { $0.nodes?.text ?? "any" }
    case .failure(let error): return ["refused": error.refusal.reason]
    }
}

struct TopologyPolicyTests {
    @Test func `hints that agree are preferred, others only where the policy allows it`() {
        let all = mask(0, 1)
        let cpus = [hint(true, 0), hint(true, 1), hint(false, 0, 1)]
        let card = [hint(true, 1), hint(false, 0, 1)]
        for policy in TopologyPolicy.allCases {
            #expect(policy.merge([cpus, card], all: all).hint == hint(true, 1))
            #expect(policy.merge([], all: all).isAdmitted)
        }
        let apart = [[hint(true, 0)], [hint(true, 1)]]
        #expect(TopologyPolicy.bestEffort.merge(apart, all: all).isAdmitted)
        #expect(TopologyPolicy.bestEffort.merge(apart, all: all).hint == hint(false, 0, 1))
        #expect(!TopologyPolicy.restricted.merge(apart, all: all).isAdmitted)
        let wide = [[hint(true, 0, 1)]]
        #expect(TopologyPolicy.restricted.merge(wide, all: all).isAdmitted)
        #expect(!TopologyPolicy.singleNode.merge(wide, all: all).isAdmitted)
        #expect(!TopologyPolicy.restricted.merge([TopologyHint.impossible, cpus], all: all).isAdmitted)
    }

    /// The definition: every combination of hints, and the best of their intersections.
    private static func slow(_ lists: [[TopologyHint]], _ all: NUMAMask) -> TopologyHint {
        var rows: [[TopologyHint]] = [[]]
        for list in lists { rows = rows.flatMap { row in list.map { row + [$0] } } }
        let wanted = lists.compactMap { $0.compactMap(\.nodes?.count).min() }.max() ?? 0
        let joined = rows.map { row -> TopologyHint in
            let masks = row.compactMap(\.nodes)
            return TopologyHint(
                masks.reduce(all) { $0.intersection($1) },
                isPreferred: row.allSatisfy(\.isPreferred) && Set(masks).count < 2)
        }.filter { $0.nodes?.isEmpty == false }
        func isBetter(_ new: TopologyHint, _ old: TopologyHint) -> Bool {
            guard let left = new.nodes, let right = old.nodes else { return false }
            if new.isPreferred != old.isPreferred { return new.isPreferred }
            if new.isPreferred || left.count == right.count { return left.isNarrower(than: right) }
            if left.count == wanted || right.count == wanted { return left.count == wanted }
            if left.count < wanted && right.count < wanted { return left.count > right.count }
            return left.count < right.count
        }
        return joined.reduce(nil) { best, new in best.map { isBetter(new, $0) ? new : $0 } ?? new }
            ?? TopologyHint(all, isPreferred: false)
    }

    @Test(arguments: 0..<300 as Range<UInt64>) func `the result is the best of all combinations`(seed: UInt64) {
        var dice = Dice(state: seed)
        let all = NUMAMask(0..<Int.random(in: 1...4, using: &dice))
        let lists = (0..<Int.random(in: 1...4, using: &dice)).map { _ in
            (0..<Int.random(in: 1...4, using: &dice)).map { _ in
                let bits = UInt64.random(in: 0...all.bits, using: &dice)
                return TopologyHint(bits == 0 ? nil : NUMAMask(bits: bits), isPreferred: Bool.random(using: &dice))
            }
        }
        #expect(
            TopologyPolicy.bestEffort.merge(lists, all: all).hint == Self.slow(lists, all), "seed \(seed): \(lists)")
    }
}

private struct Dice: RandomNumberGenerator {
    var state: UInt64
    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var mixed = (state ^ (state >> 30)) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return mixed ^ (mixed >> 31)
    }
}

struct PodAlignmentTests {
    @Test func `processors and memory come from one node where one has enough`() {
        // Processor 0 is reserved, so that only node 1 has two.
        #expect(nodes(alignment(2, .singleNode), pod("a", [("c", 2, "512Mi")])) == ["c": "1"])
        #expect(
            nodes(alignment(8, .restricted), pod("a", [("c", 2, "512Mi"), ("d", 2, "1Mi")])) == ["c": "1", "d": "2"])
        #expect(nodes(alignment(1, .singleNode), pod("a", [("c", 1, "512Mi")])) == ["c": "any"])
    }

    @Test func `a pod that no node has room for is refused as upstream refuses it`() {
        let wide = pod("a", [("c", 3, "1500Mi")])
        #expect(nodes(alignment(2, .singleNode), wide) == ["refused": "TopologyAffinityError"])
        // Two nodes are the fewest that could ever do.
        #expect(nodes(alignment(2, .restricted), wide) == ["c": "0-1"])
        #expect(nodes(alignment(2, .restricted), pod("a", [("c", 1, "3Gi")])) == ["refused": "TopologyAffinityError"])
        #expect(nodes(alignment(2, .bestEffort), pod("a", [("c", 1, "3Gi")])).keys.sorted() == ["c"])
    }

    @Test func `the scope of a pod keeps its containers together`() {
        let two = pod("a", [("c", 1, "256Mi"), ("d", 1, "256Mi")])
        #expect(nodes(alignment(2, .singleNode, .pod), two) == ["c": "1", "d": "1"])
        let large = pod("a", [("c", 2, "1Mi"), ("d", 1, "1Mi")])
        #expect(nodes(alignment(2, .singleNode, .pod), large) == ["refused": "TopologyAffinityError"])
        #expect(nodes(alignment(2, .singleNode), large) == ["c": "1", "d": "0"])
    }

    @Test func `an init container uses the nodes of the containers after it`() {
        let spec = pod("a", [("i", 2, "512Mi"), ("c", 2, "512Mi")], initial: 1)
        #expect(nodes(alignment(2, .singleNode), spec) == ["i": "1", "c": "1"])
    }

    @Test func `containers on different nodes do not keep an init container from running on one of them`() throws {
        let spec = pod("a", [("i", 1, "1Mi"), ("c", 2, "1Mi"), ("d", 1, "1Mi")], initial: 1)
        let alignment = alignment(2, .singleNode)
        #expect(nodes(alignment, spec) == ["i": "0", "c": "1", "d": "0"])
        var cpus = try #require(alignment.cpus)
        try cpus.assign(spec, near: ["c": mask(1), "d": mask(0), "i": mask(1)])
        #expect(["i", "c", "d"].map { cpus.assignedCPUs(of: "a", $0)?.text } == ["2", "2-3", "1"])
    }

    @Test func `a plugin that names nodes which the machine lacks does no harm`() {
        var alignment = alignment(2, .restricted)
        alignment.devices.set("example.com/card", ["a": true], near: ["a": NUMAMask(0...63)])
        let amounts: JSON = ["example.com/card": "1"]
        let wish = PodSpec(testPod(["containers": [["name": "c", "resources": ["limits": amounts]]]]))
        #expect(nodes(alignment, wish) == ["c": "0"])
    }

    @Test func `devices pull the pod to their node`() {
        var alignment = alignment(2, .singleNode)
        alignment.devices.set("example.com/card", ["a": true, "b": true], near: ["a": mask(0), "b": mask(1)])
        let amounts: JSON = ["cpu": "1", "memory": "1Mi", "example.com/card": "1"]
        func card(_ uid: String) -> PodSpec {
            var pod = testPod(["containers": [["name": "c", "resources": ["requests": amounts, "limits": amounts]]]])
            pod["metadata", "uid"] = .string(uid)
            return PodSpec(pod)
        }
        #expect(nodes(alignment, card("p")) == ["c": "0"])
        alignment.devices.assign("q", ["c": [DeviceGrant(resource: "example.com/card", ids: ["a"])]])
        #expect(nodes(alignment, card("p")) == ["c": "1"])
    }
}

struct MemoryLedgerTests {
    private func assign(_ ledger: inout MemoryLedger, _ spec: PodSpec) -> String {
        do throws(MemoryShortage) {
            for container in spec.allocationOrder { try ledger.assign(container, of: spec, near: nil) }
        } catch { return "short" }
        return spec.allocationOrder.compactMap { ledger.pinnedNodes(of: spec.uid, $0.name)?.text }.joined(
            separator: " ")
    }

    @Test func `a node serves single containers or a group, never both`() {
        var ledger = MemoryLedger(machine(4).1, reserved: [0: ["memory": 64 << 20]])
        #expect(assign(&ledger, pod("a", [("c", 1, "900Mi")])) == "1")
        #expect(assign(&ledger, pod("b", [("c", 1, "1500Mi")])) == "0,2")
        #expect(assign(&ledger, pod("c", [("c", 1, "100Mi")])) == "3")
        #expect(assign(&ledger, pod("d", [("c", 1, "900Mi")])) == "short")
        ledger.releaseAll(except: ["b"])
        #expect(assign(&ledger, pod("d", [("c", 1, "900Mi")])) == "1")
        #expect(assign(&ledger, pod("e", [("c", 1, "8Ei")])) == "short")
    }

    @Test func `init containers and apps share their memory, huge pages count apart`() {
        var ledger = MemoryLedger(machine(1).1, reserved: [0: ["memory": 64 << 20]])
        #expect(assign(&ledger, pod("a", [("i", 1, "800Mi"), ("c", 1, "800Mi")], initial: 1)) == "0 0")
        let amounts: JSON = ["cpu": "1", "memory": "1Mi", "hugepages-2Mi": "64Mi"]
        func pages(_ uid: String) -> PodSpec {
            var pod = testPod(["containers": [["name": "c", "resources": ["requests": amounts, "limits": amounts]]]])
            pod["metadata", "uid"] = .string(uid)
            return PodSpec(pod)
        }
        #expect(assign(&ledger, pages("b")) == "0")
        #expect(assign(&ledger, pages("c")) == "short")
    }

    @Test(arguments: 0..<100 as Range<UInt64>) func `no node gives away more than it has`(seed: UInt64) {
        var dice = Dice(state: seed)
        let count = [1, 2, 8].randomElement(using: &dice) ?? 1
        let memory = machine(count).1
        var ledger = MemoryLedger(memory, reserved: [:])
        for uid in (0..<40).map(String.init) {
            let containers = (0..<Int.random(in: 1...3, using: &dice)).map {
                (name: "c\($0)", cpu: 1, memory: "\(Int.random(in: 1...1500, using: &dice))Mi")
            }
            _ = assign(&ledger, pod(uid, containers))
            if Bool.random(using: &dice) {
                ledger.releaseAll(except: Set(ledger.grants.keys.filter { _ in Bool.random(using: &dice) }))
            }
            let groups = Dictionary(grouping: ledger.grants.values.joined(), by: \.nodes)
            for (nodes, grants) in groups {
                let whole = Int64(nodes.count) * (960 << 20)
                #expect(grants.reduce(0) { $0 + ($1.amounts["memory"] ?? 0) } <= whole, "seed \(seed)")
                #expect(groups.keys.allSatisfy { $0 == nodes || !$0.overlaps(nodes) }, "seed \(seed)")
            }
        }
    }
}

struct MachineMemoryTests {
    @Test func `the kernel's files say what each node has`() async throws {
        try await inScratch { root in
            for node in 0..<2 {
                let folder = "\(root)/node/node\(node)/hugepages/hugepages-2048kB"
                try Files.makeDirectory(folder)
                try Files.write("\(node * 4)\n", to: folder + "/nr_hugepages")
                try Files.write(
                    "Node \(node) MemTotal:       2048 kB\nNode \(node) MemFree: 1 kB\n",
                    to: "\(root)/node/node\(node)/meminfo")
            }
            try Files.write("0-1\n", to: root + "/node/online")
            let machine = MachineMemory.read(root)
            #expect(machine.nodes[1] == ["memory": 2 << 20, "hugepages-2Mi": 8 << 20])
            #expect(machine.hugePages == ["hugepages-2Mi": 8 << 20])
            let reserved = TopologySettings.reservedMemory(["0:memory=1Mi;1:memory=512Ki"], of: machine)
            #expect(reserved == [0: ["memory": 1 << 20], 1: ["memory": 512 << 10]])
            for text in ["", "0", "2:memory=1Mi", "0:memory=9Mi", "0:memory", "0:cpu=1", "0:memory=0", "0:memory=-1"] {
                #expect(TopologySettings.reservedMemory([text], of: machine) == nil, "\(text)")
            }
        }
    }

    @Test func `sizes of huge pages have the names that control groups use`() {
        #expect(HugePages.groupName("hugepages-2Mi") == "2MB")
        #expect(HugePages.groupName("hugepages-1Gi") == "1GB")
        #expect(HugePages.groupName("hugepages-64Ki") == "64KB")
        #expect(HugePages.groupName("memory") == nil)
    }
}
