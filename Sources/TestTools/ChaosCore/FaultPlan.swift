// The order in which `chaos` strikes its faults: as they were given, or at random from a seed. No I/O.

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
        case inTurn([FaultGroup])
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

    /// `all`, or a list that `FaultGroup.list` reads.
    package init(
        _ list: String, kinds: [FaultKind] = FaultKind.allCases, hosts: FaultHosts, seed: UInt64
    ) throws(FaultRefusal) {
        if list == "all" {
            self.init(.random(kinds), seed: seed)
        } else {
            self.init(.inTurn(try FaultGroup.list(list, on: hosts, at: .chaos)), seed: seed)
        }
    }

    /// Every kind that can strike in this run.
    package var kinds: Set<FaultKind> {
        switch source {
        case .inTurn(let rounds): Set(rounds.flatMap(\.choices).map(\.kind))
        case .random(let kinds): Set(kinds)
        }
    }

    package var touchesWorkers: Bool {
        guard case .inTurn(let rounds) = source else { return true }
        return rounds.flatMap(\.choices).contains(where: \.touchesWorkers)
    }

    package mutating func next() -> FaultGroup {
        defer { round += 1 }
        switch source {
        case .inTurn(let rounds): return rounds[round % rounds.count]
        case .random(let kinds): return FaultGroup(draw(kinds).map { TimedFault(.host($0)) })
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
        let first = deck.removeLast()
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
