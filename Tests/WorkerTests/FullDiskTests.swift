// Who is evicted from a full disk, who may still start there, and how often volumes are measured. Figures in, decisions
// out.
import API
import Glibc
import Health
import Kubelet
import NodeHost
import Pods
import Scheduler
import System
import TestSupport
import Testing

private let (mebibyte, gibibyte): (Int64, Int64) = (1 << 20, 1 << 30)

/// A pod with the claim of its own name, whose size is 1 GiB.
private struct Tenant {
    var emptyDir: Int64 = 0
    var layer: Int64 = 0
    var unlinked: Int64 = 0
    var claim: Int64 = 0
    var files: Int64 = 1
    var priority: Int64 = 0
    /// How many seconds old the measurements of its volumes are.
    var age: Int64 = 0
    var isReadOnly = false
    var claimDevice: UInt64 = 1
}

/// A worker with a disk of 100 GiB and a million inodes, which is short below 15 GiB and below 50,000 inodes.
private struct Machine {
    var tenants: [String: Tenant]
    /// The bytes that belong to no pod.
    var others: Int64 = 0
    var imageDevice: UInt64 = 1
    var core = Eviction(EvictionThresholds())
    var seconds: Int64 = 1000
    var evicted: [String] = []
    var last: Eviction.Decision?
    /// The claims of evicted pods.
    var orphans: [String: Tenant] = [:]

    var stats: NodeStats {
        var stats = NodeStats()
        let all = tenants.merging(orphans) { $1 }
        let used = all.values.reduce(others) { $0 + $1.emptyDir + $1.unlinked + ($1.claimDevice == 1 ? $1.claim : 0) }
        let layers = imageDevice == 1 ? all.values.reduce(0) { $0 + $1.layer } : 0
        stats.nodeFS.disk = Disk(totalBytes: 100 * gibibyte, freeBytes: max(0, 100 * gibibyte - used - layers))
        (stats.nodeFS.inodes, stats.nodeFS.device) = (1_000_000, 1)
        stats.nodeFS.freeInodes = all.values.reduce(1_000_000) { $0 - $1.files }
        stats.imageFS = stats.nodeFS
        if imageDevice != 1 {
            stats.imageFS.device = imageDevice
            stats.imageFS.disk = Disk(totalBytes: 100 * gibibyte, freeBytes: 50 * gibibyte)
        }
        for (name, tenant) in all.sorted(by: { $0.key < $1.key }) {
            var (used, fileSystem) = (DirectoryUsage(), stats.nodeFS)
            (used.bytes, used.inodes, fileSystem.device) = (tenant.claim, tenant.files, tenant.claimDevice)
            let sample = VolumeSample(used: used, fileSystem: fileSystem, beganAt: .seconds(seconds - tenant.age))
            let claim = ClaimUsage(
                namespace: "default", name: name, volume: "pvc-\(name)", sizeBytes: gibibyte, sample: sample)
            stats.claims.append(claim)
            if tenants[name] != nil { stats.pods.append(Self.usage(name, tenant, claim)) }
        }
        return stats
    }

    private static func usage(_ name: String, _ tenant: Tenant, _ claim: ClaimUsage) -> PodUsage {
        var pod = testPod(["containers": [["name": "c", "image": "i"]], "priority": .int(tenant.priority)])
        (pod["metadata", "name"], pod["metadata", "uid"]) = (.string(name), .string(name))
        var usage = PodUsage(spec: PodSpec(pod), cgroupPath: "", startedAt: 0)
        var container = ContainerUsage(name: "c", id: name)
        (container.writableLayerBytes, container.logBytes) = (tenant.layer, 40 << 10)
        usage.containers = [container]
        usage.unlinked[1, default: DirectoryUsage()].bytes = tenant.unlinked
        usage.volumes = [
            VolumeUsage(name: "e", usedBytes: tenant.emptyDir, usedInodes: 1, measuredAt: claim.sample.beganAt)
        ]
        usage.claims = [MountedClaim(name: "d", isReadOnly: tenant.isReadOnly, usage: claim)]
        return usage
    }

    /// Checks every ten seconds, with `change` before each check.
    mutating func run(checks: Int, _ change: (inout [String: Tenant]) -> Void = { _ in }) {
        for _ in 0..<checks {
            change(&tenants)
            seconds += 10
            last = core.decide(stats, mayFreeImages: false, now: .seconds(seconds))
            for name in last?.victims.map(\.pod.name) ?? [] {
                evicted.append(name)
                orphans[name] = tenants.removeValue(forKey: name)
                orphans[name]?.emptyDir = 0
                orphans[name]?.layer = 0
                orphans[name]?.unlinked = 0
            }
        }
    }
}

struct FullDiskTests {
    @Test func `a claim that has filled the disk and rests causes no eviction, and its neighbours may start`() {
        var machine = Machine(tenants: [
            "db": Tenant(emptyDir: 200 * mebibyte, claim: mebibyte), "uploads": Tenant(claim: 85 * gibibyte - mebibyte)
        ])
        machine.run(checks: 100)
        #expect(machine.evicted == [] && machine.last?.pressures == ["DiskPressure"])
        #expect(machine.last?.admittedClaims == ["default/db"])
        machine.run(checks: 1) { $0["uploads"]?.claim = 84 * gibibyte }
        #expect(machine.last?.pressures == ["DiskPressure"] && machine.last?.admittedClaims == ["default/db"])
        machine.run(checks: 1) { $0["uploads"]?.claim = 50 * gibibyte }
        #expect(machine.last?.pressures == [] && machine.last?.admittedClaims == nil)
    }

    @Test func `a pod whose claim is above its size and grows goes, whatever its priority, and no other`() {
        var machine = Machine(tenants: [
            "db": Tenant(claim: 5 * gibibyte), "cache": Tenant(emptyDir: gibibyte),
            "uploads": Tenant(claim: 78 * gibibyte, priority: 10)
        ])
        while machine.evicted.isEmpty, machine.seconds < 2000 {
            machine.run(checks: 1) { tenants in
                tenants["uploads"]?.claim += 300 * mebibyte
                tenants["db"]?.claim += mebibyte
            }
        }
        #expect(
            machine.last?.victims.first?.verdict.message.contains("The claim default/uploads fills the disk") == true)
        machine.run(checks: 30) { $0["db"]?.claim += mebibyte }
        #expect(machine.evicted == ["uploads"])
    }

    @Test func `a pod that has filled its claim to the last block between two checks goes`() {
        var machine = Machine(tenants: ["db": Tenant(), "uploads": Tenant()])
        machine.run(checks: 2)
        machine.run(checks: 10) { $0["uploads"]?.claim = 100 * gibibyte }
        #expect(machine.evicted == ["uploads"])
    }

    @Test func `a growing claim is spared if it keeps to its size, is only read, or is on another disk`() {
        let spared = [
            Tenant(), Tenant(claim: 9 * gibibyte, isReadOnly: true), Tenant(claim: 9 * gibibyte, claimDevice: 2)
        ]
        for tenant in spared {
            var machine = Machine(tenants: ["a": tenant], others: 88 * gibibyte)
            machine.run(checks: 8) { $0["a"]?.claim += 100 * mebibyte }
            #expect(machine.evicted == [] && machine.last?.pressures == ["DiskPressure"], "\(tenant)")
        }
    }

    @Test func `a claim above its size is spared while something else fills the disk faster`() {
        var machine = Machine(tenants: ["db": Tenant(claim: 9 * gibibyte)], others: 77 * gibibyte)
        for _ in 0..<10 {
            machine.others += gibibyte
            machine.run(checks: 1) { $0["db"]?.claim += 100 * mebibyte }
        }
        #expect(machine.evicted == [])
    }

    @Test func `a pod that fills the disk with a deleted file goes, and not its neighbour`() {
        var machine = Machine(tenants: ["cache": Tenant(emptyDir: 3 * gibibyte), "log": Tenant(unlinked: 83 * gibibyte)]
        )
        machine.run(checks: 20)
        #expect(machine.evicted == ["log"])
    }

    @Test func `a deleted file counts once for the cgroup of the process that holds it open`() async throws {
        try await inScratch { scratch in
            try Files.write([UInt8](repeating: 1, count: 64 << 20), to: scratch + "/log")
            let descriptors = (0..<2).map { _ in open(scratch + "/log", O_RDONLY | O_CLOEXEC) }
            defer { for descriptor in descriptors { close(descriptor) } }
            let (device, own) = (try #require(Files.status(scratch)).device, try Files.text("/proc/self/cgroup"))
            func held(by name: String) throws -> Int64 {
                try UnlinkedFiles(on: [device]).usage(ofCgroups: [name])[device]?.bytes ?? 0
            }
            #expect(try held(by: own) < 64 * mebibyte)
            try Files.remove(scratch + "/log")
            #expect((64 * mebibyte..<128 * mebibyte).contains(try held(by: own)))
            #expect(try held(by: "another container") == 0)
        }
    }

    @Test func `a pod that uses up the inodes through its claim goes`() {
        var machine = Machine(tenants: ["db": Tenant(files: 3000), "mail": Tenant(files: 940_000)])
        machine.run(checks: 10) { $0["mail"]?.files += 4000 }
        #expect(machine.evicted == ["mail"])
        let findings: [OverSizeClaim.Threat?] = machine.stats.claims.map { $0.finding(wasThreat: false)?.threat }
        #expect(findings == [nil, .usesUpInodes])
    }

    @Test func `of the pods that Kubernetes would evict, the one that ends the shortage goes alone`() {
        var machine = Machine(
            tenants: ["db": Tenant(layer: 50 * mebibyte), "writer": Tenant(emptyDir: 9 * gibibyte, priority: 10)],
            others: 80 * gibibyte)
        machine.run(checks: 20)
        #expect(machine.evicted == ["writer"] && machine.last?.pressures == ["DiskPressure"])
        #expect(machine.last?.admittedClaims == nil)
    }

    @Test(arguments: [(Int64(84), 2), (95, 0)])
    func `small holders go only if together they end the shortage`(others: Int64, evictions: Int) {
        let small = (0..<12).map { ("pod\($0)", Tenant(emptyDir: 100 * mebibyte)) }
        var machine = Machine(tenants: Dictionary(uniqueKeysWithValues: small), others: others * gibibyte)
        machine.run(checks: 50)
        #expect(machine.evicted.count == evictions)
    }

    @Test func `a writable layer on the images' own disk frees nothing of the node's`() {
        var machine = Machine(tenants: ["a": Tenant(layer: 20 * gibibyte)], others: 95 * gibibyte, imageDevice: 2)
        machine.run(checks: 20)
        #expect(machine.evicted == [] && machine.last?.pressures == ["DiskPressure"])
    }

    @Test func `no pod goes for an old figure, or before a large volume has been measured again`() {
        var machine = Machine(
            tenants: ["calm": Tenant(emptyDir: 2 * gibibyte), "large": Tenant(emptyDir: 4 * gibibyte, age: 500)],
            others: 80 * gibibyte)
        machine.run(checks: 6)
        #expect(machine.evicted == [])
        var unending = machine
        unending.run(checks: 20)
        #expect(unending.evicted == ["calm"])
        machine.run(checks: 20) { $0["large"]?.age = 0 }
        #expect(machine.evicted == ["large"])
    }

    @Test func `the scheduler and the worker agree on the pods that may start on a disk that a claim has filled`()
        throws
    {
        var node: JSON = try #require(ClaimReport(known: [], admitted: ["default/db"]).patch(for: [:]))
        node["spec", "taints"] = [["key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"]]
        var room = NodeAdmissionInfo()
        room.podsMax = 10
        let cases: [(claims: [String], isTolerant: Bool, starts: Bool)] = [
            (["db"], false, true), (["uploads"], false, false), (["db", "uploads"], false, false), ([], false, false),
            (["uploads"], true, true)
        ]
        for (claims, isTolerant, starts) in cases {
            var pod = testPod(["containers": [["name": "c", "image": "i"]]])
            pod["spec", "volumes"] = .array(
                claims.map { ["name": .string($0), "persistentVolumeClaim": ["claimName": .string($0)]] })
            if isTolerant { pod["spec", "tolerations"] = [["operator": "Exists"]] }
            func isAdmitted(_ admitted: Set<String>?) -> Bool {
                PodAdmission.refusal(
                    pod, PodSpec(pod), used: PodRequests(), pods: 0, takenPorts: [], room, pressures: ["DiskPressure"],
                    admittedClaims: admitted) == nil
            }
            #expect(SchedulingNode(node).repels(SchedulingPod(pod)) == !starts, "\(claims)")
            #expect(isAdmitted(["default/db"]) == starts && !isAdmitted(nil), "\(claims)")
        }
    }

    @Test func `the Node changes only with a claim's magnitude or threat, and keeps a claim that is not measured yet`()
        throws
    {
        func claims(_ gibibytes: Int64) -> [ClaimUsage] {
            Machine(tenants: ["db": Tenant(), "uploads": Tenant(claim: gibibytes * gibibyte)]).stats.claims
        }
        #expect(ClaimReport(known: claims(1)).patch(for: [:]) == JSON?.none)
        let roomy: JSON = try #require(ClaimReport(known: claims(65)).patch(for: [:]))
        #expect(OverSizeClaim.listed(in: roomy).map { "\($0.key) \($0.threat)" } == ["default/uploads harmless"])
        #expect(ClaimReport(known: claims(69)).patch(for: roomy) == JSON?.none)
        let short: JSON = try #require(ClaimReport(known: claims(71)).patch(for: roomy))
        #expect(OverSizeClaim.listed(in: short).map(\.threat) == [.fillsDisk])
        #expect(ClaimReport(known: claims(69)).patch(for: short) == JSON?.none)
        #expect(ClaimReport(known: [], unknown: ["default/uploads"]).patch(for: short) == JSON?.none)
        let ended: JSON = try #require(ClaimReport(known: claims(1)).patch(for: short))
        #expect(ended["metadata", "annotations", OverSizeClaim.annotation] == JSON.null)
    }

    @Test(arguments: [(false, 0.025), (true, 0.11)])
    func `large volumes get a bounded share of the time, and delay no small one`(isShort: Bool, share: Double) {
        var schedule = VolumeSchedule()
        schedule.track(["small", "large1", "large2", "large3"])
        schedule.shortDevices = isShort ? [0] : []
        var (worked, smallCount, busyUntil): (Int64, Int, Int64) = (0, 0, 0)
        let sample = VolumeSample(used: DirectoryUsage(), fileSystem: FileSystemUsage(), beganAt: 0)
        for second in stride(from: Int64(0), to: 86_400, by: 10) {
            while let path = schedule.next(in: .small, now: .seconds(second)) {
                schedule.record(
                    path == "small" ? .measured(sample) : .tooLarge, of: path, work: 1, now: .seconds(second))
                if path == "small" { smallCount += 1 }
            }
            guard second >= busyUntil, let path = schedule.next(in: .large, now: .seconds(second)) else { continue }
            (worked, busyUntil) = (worked + 20, second + 80)
            schedule.record(.measured(sample), of: path, work: .seconds(20), now: .seconds(busyUntil))
        }
        #expect((share / 2...share).contains(Double(worked) / 86_400))
        #expect(smallCount == (isShort ? 8640 : 1440))
    }
}
