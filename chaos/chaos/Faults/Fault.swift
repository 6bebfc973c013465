// The border between a run and its faults. Each kind of fault is one small type: `strike` begins it on some hosts,
// `heal` ends it there. Both return once that is done; whether the cluster is whole again is the run's question.
import ChaosCore

protocol Fault: Sendable {
    func strike() async throws
    func heal() async throws
}

/// Where and with which chance a fault strikes.
struct FaultSite: Sendable {
    var cluster: DevelopmentCluster
    /// Hosts of the cluster, or its balancer.
    var hosts: [String]
    /// Decides whatever a fault chooses itself.
    var seed: UInt64

    /// Several hosts are faulted at the same time.
    func each(_ body: @escaping @Sendable (String) async throws -> Void) async throws {
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for host in hosts { tasks.addTask { try await body(host) } }
            try await tasks.waitForAll()
        }
    }
}

extension FaultKind {
    func fault(_ site: FaultSite) -> any Fault {
        switch self {
        case .kill: Kill(site)
        case .power: PowerCut(site)
        case .pause: Pause(site)
        case .restart: Restart(site)
        case .leadership: LeadershipMove(site)
        case .isolate: Isolation(site)
        case .deaf: Deafness(site)
        case .mute: Muteness(site)
        case .partition: MastersPartition(site)
        case .cutOutgoing: OneWayCut(site: site, direction: .outgoing)
        case .cutIncoming: OneWayCut(site: site, direction: .incoming)
        case .loss: PacketLoss(site)
        case .delay: PacketDelay(site)
        case .far: PacketDelay(site, options: ["--delay", "100"])
        case .slowDisk: SlowDisk(site)
        case .longSyncs: SlowDisk(site, seconds: "0.3 0.7 1.5")
        case .hungDisk: HungDisk(site)
        case .fullDisk: FullDisk(site)
        case .corrupt: Corruption(site)
        case .clock: ClockStep(site)
        case .certificate: ExpiredCertificate(site)
        case .member: MemberChange(site)
        case .runtime: RuntimeKill(site)
        case .forwarding: DamagedWorker(site, .forwarding)
        case .device: DamagedWorker(site, .device)
        case .routes: DamagedWorker(site, .routes)
        case .flushedRules: DamagedWorker(site, .flushedRules)
        case .staleRules: DamagedWorker(site, .staleRules)
        case .sandboxImage: DamagedWorker(site, .sandboxImage)
        case .tunnel: BlockedTunnel(site)
        case .hungRuntime: RuntimeHang(site)
        case .clusterCable: PulledCable(site: site) { $0 }
        case .publicCable: PulledCable(site: site) { PublicNetwork.port($0) }
        }
    }
}
