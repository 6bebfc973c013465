// The kinds of fault, and where each can strike. Pure: the program that carries them out is in `chaos/chaos/Faults`.

/// One kind of fault; its raw value is its name on the command line.
package enum FaultKind: String, CaseIterable, Sendable {
    case kill, power, pause, restart, leadership
    case isolate, deaf, mute, partition, loss, delay, far
    case cutOutgoing = "cut-outgoing"
    case cutIncoming = "cut-incoming"
    case slowDisk = "slow-disk"
    case longSyncs = "long-syncs"
    case hungDisk = "hung-disk"
    case fullDisk = "full-disk"
    case corrupt, clock, certificate, member, runtime
    case forwarding, device, routes, tunnel
    case flushedRules = "flushed-rules"
    case staleRules = "stale-rules"
    case hungRuntime = "hung-runtime"
    case sandboxImage = "sandbox-image"
    case clusterCable = "cluster-cable"
    case publicCable = "public-cable"

    /// For `chaos --help`.
    package var summary: String {
        switch self {
        case .kill: "every process is killed"
        case .power: "the host loses power: silence on the network, and what was not synced is lost"
        case .pause: "every process is frozen"
        case .restart: "the program is asked to end, and started again"
        case .leadership: "another master is asked to lead"
        case .isolate: "the network cable is pulled"
        case .deaf: "the host sends, and receives nothing"
        case .mute: "the host receives, and sends nothing"
        case .partition: "a master and the other masters cannot reach each other; clients reach all"
        case .cutOutgoing: "a master hears the other masters, but its messages to them are lost; clients reach all"
        case .cutIncoming: "a master sends to the other masters, but their messages to it are lost; clients reach all"
        case .loss: "a fifth of all packets is lost"
        case .delay: "packets take 30 to 70 ms longer"
        case .slowDisk: "the store's disk hangs for 200 ms, again and again"
        case .far: "packets take 100 ms longer"
        case .longSyncs: "the store's disk hangs for 0.3 to 1.5 s, again and again"
        case .hungDisk: "the store's disk hangs"
        case .fullDisk: "the store's disk is full"
        case .corrupt: "a byte of the stopped store is changed"
        case .clock: "the wall clock is set forward by an hour"
        case .certificate: "the node's certificate has expired"
        case .member: "a master is removed from the cluster and added again without data"
        case .runtime: "the container runtime is killed"
        case .forwarding: "the kernel's forwarding is switched off"
        case .device: "the tunnel's device is deleted"
        case .routes: "the routes to all pods are deleted"
        case .tunnel: "a firewall drops the packets from the tunnel"
        case .flushedRules: "the worker's nftables tables are deleted"
        case .staleRules: "the rules for Services are replaced by outdated ones"
        case .hungRuntime: "the container runtime hangs"
        case .sandboxImage: "the sandbox image is removed"
        case .clusterCable: "a worker with two networks loses the cluster's"
        case .publicCable: "a worker with two networks loses that of the load balancer"
        }
    }

    /// The roles that it can strike; the first is the default.
    package var roles: [Role] {
        switch self {
        case .kill, .pause: [.leader, .follower, .master, .masters, .worker, .workers, .all, .balancer]
        case .power, .isolate, .deaf, .mute, .loss, .delay, .far:
            [.leader, .follower, .master, .masters, .worker, .workers, .all]
        case .restart: [.leader, .follower, .master, .masters, .worker, .workers, .all]
        case .leadership: [.leader]
        case .partition, .slowDisk, .longSyncs, .clock: [.leader, .follower, .master, .masters]
        case .cutOutgoing, .cutIncoming: [.follower, .leader, .master, .masters]
        case .fullDisk, .hungDisk, .corrupt, .member: [.follower, .leader, .master]
        case .certificate, .runtime, .forwarding, .device, .routes, .tunnel, .flushedRules, .staleRules, .hungRuntime,
            .sandboxImage:
            [.worker, .workers]
        case .clusterCable, .publicCable: [.holder, .worker]
        }
    }

    /// While it lasts, its hosts serve nobody.
    package var stopsHost: Bool {
        switch self {
        case .kill, .power, .pause, .isolate, .deaf, .mute, .partition, .corrupt, .member, .certificate, .fullDisk,
            .hungDisk, .clusterCable, .cutOutgoing, .cutIncoming:
            true
        case .restart, .leadership, .loss, .delay, .far, .slowDisk, .longSyncs, .clock, .runtime: false
        case .forwarding, .device, .routes, .tunnel, .flushedRules, .staleRules, .hungRuntime, .sandboxImage,
            .publicCable:
            false
        }
    }

    /// It breaks one part of a running worker. A second such fault might not find its part.
    package var breaksPart: Bool {
        [.runtime, .hungRuntime, .sandboxImage, .forwarding, .device, .routes, .flushedRules, .staleRules]
            .contains(self)
    }

    /// The workers need a second network. The other worker must take over, so no random fault joins it.
    package var needsPublicNetwork: Bool { [.clusterCable, .publicCable].contains(self) }

    /// The master's store must stand on a small disk of its own.
    package var needsDisk: Bool { freezesDisk || [.power, .fullDisk].contains(self) }

    /// A disk is frozen by one fault at a time.
    package var freezesDisk: Bool { [.slowDisk, .longSyncs, .hungDisk].contains(self) }

    /// The least time in which the fault has its effect.
    package var millisecondsMin: Int {
        switch self {
        case .slowDisk, .fullDisk, .clock, .certificate, .cutOutgoing, .cutIncoming: 4000
        // Longer than a node's grace period.
        case .far, .longSyncs, .hungDisk: 12_000
        // Longer than the verdict may stay ok.
        case .tunnel: 25_000
        // Longer than the worker waits before it replaces the runtime.
        case .hungRuntime: 45_000
        default: 0
        }
    }

    /// A host has one wire at a time.
    package var usesWire: Bool { [.loss, .delay, .far].contains(self) }

    /// It acts on processes inside its hosts, which must run.
    package var actsInside: Bool { [.restart, .clock].contains(self) || breaksPart || freezesDisk }
}

/// Which hosts a fault strikes. They are found when it strikes.
package enum Role: String, CaseIterable, Sendable {
    case leader, follower, master, masters, worker, workers, all, balancer
    /// The worker that has the load balancer's address.
    case holder

    /// Pods on the hosts, or the way to them, are affected.
    package var hasWorkers: Bool { [.worker, .workers, .all, .holder].contains(self) }
    package var hasSeveralMasters: Bool { [.masters, .all].contains(self) }
}

/// A fault and the role or host that it strikes: `kill`, `kill@worker`, `loss@m2`.
package struct FaultChoice: Hashable, Sendable, CustomStringConvertible {
    package enum Target: Hashable, Sendable {
        case role(Role)
        case host(String)
    }
    package var kind: FaultKind
    package var target: Target

    package init(_ kind: FaultKind, _ role: Role) { (self.kind, target) = (kind, .role(role)) }

    /// nil when the text names no fault, or a role or host that it cannot strike.
    package init?(_ text: some StringProtocol, hosts: [String] = FaultChoice.hosts) {
        let parts = text.split(separator: "@", omittingEmptySubsequences: false)
        guard parts.count <= 2, let kind = parts.first.flatMap({ FaultKind(rawValue: String($0)) }) else { return nil }
        self.kind = kind
        guard parts.count == 2 else {
            target = .role(kind.roles[0])
            return
        }
        let name = String(parts[1])
        if let role = Role(rawValue: name), kind.roles.contains(role) {
            target = .role(role)
        } else if hosts.contains(name), kind.roles.contains(name.hasPrefix("m") ? .master : .worker) {
            target = .host(name)
        } else {
            return nil
        }
    }

    /// The hosts of a development cluster of the default shape.
    package static let hosts = ["m1", "m2", "m3", "w1", "w2"]

    package var description: String {
        switch target {
        case .role(let role): "\(kind.rawValue)@\(role.rawValue)"
        case .host(let host): "\(kind.rawValue)@\(host)"
        }
    }

    package var touchesMasters: Bool { !touchesWorkers || target == .role(.all) }

    package var touchesWorkers: Bool {
        switch target {
        case .role(let role): role.hasWorkers
        case .host(let host): host.hasPrefix("w")
        }
    }

    /// No majority of the masters may be left.
    package var mayStopCluster: Bool {
        guard case .role(let role) = target else { return false }
        // With loss at both ends more than a third of the packets between masters is lost: connections stall for
        // seconds.
        let stops = kind.stopsHost || kind == .restart || kind == .loss
        return role == .balancer || (role.hasSeveralMasters && stops)
    }
}

/// Random numbers from a seed: the same run again (SplitMix64).
package struct SeededGenerator: RandomNumberGenerator, Sendable {
    private var state: UInt64
    package init(seed: UInt64) { state = seed }

    package mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var mixed = state
        mixed = (mixed ^ (mixed >> 30)) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return mixed ^ (mixed >> 31)
    }
}

/// Which faults strike in which round.
package struct FaultPlan: Sendable {
    /// Faults of one round strike together.
    package enum Source: Sendable {
        case inTurn([[FaultChoice]])
        /// Every kind and role in random order; each fourth round joins one with a fault that stops no host.
        case random([FaultKind])
    }
    private let source: Source
    private var generator: SeededGenerator
    private var deck: [FaultChoice] = []
    private var round = 0

    package init(_ source: Source, seed: UInt64) {
        self.source = source
        generator = SeededGenerator(seed: seed)
    }

    /// `all`, or words such as `kill`, `pause@worker`, `kill@leader+loss@all`. nil: a word is none of these.
    package init?(
        words: [String], kinds: [FaultKind] = FaultKind.allCases, hosts: [String] = FaultChoice.hosts, seed: UInt64
    ) {
        if words == ["all"] {
            self.init(.random(kinds), seed: seed)
            return
        }
        var rounds: [[FaultChoice]] = []
        for word in words {
            let choices = word.split(separator: "+", omittingEmptySubsequences: false).map {
                FaultChoice($0, hosts: hosts)
            }
            guard choices.allSatisfy({ $0 != nil }), choices.count(where: { $0?.kind.usesWire == true }) < 2 else {
                return nil
            }
            rounds.append(choices.compactMap(\.self))
        }
        guard !rounds.isEmpty else { return nil }
        self.init(.inTurn(rounds), seed: seed)
    }

    /// Every kind that can strike in this run.
    package var kinds: Set<FaultKind> {
        switch source {
        case .inTurn(let rounds): Set(rounds.flatMap { $0.map(\.kind) })
        case .random(let kinds): Set(kinds)
        }
    }

    package var touchesWorkers: Bool {
        guard case .inTurn(let rounds) = source else { return true }
        return rounds.joined().contains(where: \.touchesWorkers)
    }

    package mutating func next() -> [FaultChoice] {
        defer { round += 1 }
        switch source {
        case .inTurn(let rounds): return rounds[round % rounds.count]
        case .random(let kinds): return draw(kinds)
        }
    }

    private mutating func draw(_ kinds: [FaultKind]) -> [FaultChoice] {
        if deck.isEmpty {
            deck = kinds.flatMap { kind in
                // The leader and the followers are masters, too.
                kind.roles.filter { $0 != .master }.map { FaultChoice(kind, $0) }
            }
            deck.shuffle(using: &generator)
            deck = Self.spread(deck)
        }
        guard let first = deck.popLast() else { return [] }
        let fits = { (other: FaultKind) in
            // Without a majority, no master leads or can take over.
            if other == .leadership, first.mayStopCluster { return false }

            if first.kind.freezesDisk, other.freezesDisk { return false }
            if first.kind.breaksPart, other.breaksPart { return false }
            if first.kind.needsPublicNetwork || other.needsPublicNetwork { return false }
            return !other.stopsHost && other != first.kind && !(other.usesWire && first.kind.usesWire)
        }
        guard round % 4 == 3, let second = deck.lastIndex(where: { fits($0.kind) }) else { return [first] }
        return [first, deck.remove(at: second)]
    }

    /// Brings a fault of each kind to the end, where the next rounds take theirs: a short run shows every kind.
    private static func spread(_ deck: [FaultChoice]) -> [FaultChoice] {
        var seen: Set<FaultKind> = []
        var (first, rest): ([FaultChoice], [FaultChoice]) = ([], [])
        for choice in deck {
            if seen.insert(choice.kind).inserted { first.append(choice) } else { rest.append(choice) }
        }
        return rest + first
    }
}
