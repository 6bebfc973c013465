// How hostile the world of a seed is: drawn once, so that some seeds get a small quiet cluster and others the worst
// conditions.

import KVCore
import Raft

/// The kind of world that is drawn.
package enum Weather: String, CaseIterable, Sendable {
    /// All kinds.
    case mixed
    /// New leaders are struck at once.
    case storm
    /// Election timeouts are shorter than the network's delays.
    case fog
    /// Logs are damaged at nearly every crash, one at a time.
    case rot
    /// Leaders with leases are cut off, and the followers that gave promises are attacked.
    case siege
    /// No faults, on an overloaded machine.
    case busy
    /// Syncs of up to 3 s, hung disks, long links and wrong clocks.
    case crawl
    /// Large values on finite disks; see `FullDisks`.
    case full
}

/// How hostile a seed's world is.
struct Plan {
    var voters: Int
    var hosts: Int
    var clients: Int
    var settings = RaftSettings()
    var limits = ReplicaLimits()
    var quality = Network.Quality()
    /// Microseconds between faults, on average.
    var faultEvery: UInt64
    /// Out of 1000 new leaders, this many are struck at once.
    var ambush: UInt64
    /// Microseconds of one disk write.
    var diskMin: UInt64
    var diskMax: UInt64
    var hasSlowDisks = false
    /// The longest sync of each host in the weather `crawl`, in microseconds; empty in others.
    var crawlingSyncs: [UInt64] = []
    /// The number of keys that clients write; above 16 the store's tree has more than one leaf.
    var keys = 6

    /// Out of 1000 crashes, this many damage the log, where the protocol can survive it.
    var damage: UInt64 = 120

    /// Out of 1000 saves that replace entries, this many are torn, or end before they begin.
    var aim: UInt64 = 100
    /// Out of 1000 faults, this many start a newer program; some hosts then still have the older one.
    var upgrades: UInt64 = 0
    /// Out of 1000 faults, this many are betrayals.
    var betrayals: UInt64 = 20

    /// The longest time until a crashed host or a cut link is back.
    var repairMax: UInt64 = 3_000_000
    /// The position of the witness, if there is one.
    var witness: Int?
    /// Out of 1000 faults, this many copy a data directory, or bring an older copy back.
    var copies: UInt64 = 0
    /// Out of 1000 faults, this many flip bits in memory, beside the usual ones.
    var flips: UInt64 = 0
    /// Out of 1000 rounds with more entries to apply, this many end early.
    var putOff: UInt64 = 0
    /// Lease reads; one member may run without them.
    var leases: LeasePlan?
    /// The longest time in which a host takes part before its state is read, in microseconds; 0: it waits for it.
    var readingMax: UInt64 = 0
    /// The longest time for which a host waits for the processor, in microseconds; 0: it never does.
    var stallMax: UInt64 = 0
    /// How soon an ambush strikes.
    var ambushMax: UInt64 = 25_000

    init(weather: Weather, using random: inout SeededGenerator) {
        func pick(_ range: ClosedRange<UInt64>) -> UInt64 { UInt64.random(in: range, using: &random) }
        voters = Int(pick(0...9) == 0 ? pick(6...7) : pick(1...5))
        hosts = voters + Int(pick(0...2))
        clients = Int(pick(2...6))
        faultEvery = pick(150_000...1_500_000)
        ambush = pick(0...2) == 0 ? pick(200...800) : pick(0...50)
        diskMin = pick(20...200)
        diskMax = diskMin + pick(100...8_000)
        if pick(0...3) > 0 {
            quality.loss = pick(0...120)
            quality.duplication = pick(0...80)
            quality.late = pick(0...80)
        }
        quality.delayMin = pick(50...500)
        quality.delayMax = quality.delayMin + pick(50...6_000)
        settings.appendBytesMax = Int(pick(0...2) == 0 ? pick(10...90) : pick(100...4_000))
        settings.inflightMessagesMax = Int(pick(1...32))
        settings.applyBytesMax = Int(pick(60...4_000))
        settings.uncommittedBytesMax = Int(pick(500...100_000))
        settings.readRoundsMax = Int(pick(1...4))
        settings.saveStallTicks = Int(pick(20...60))
        limits.logTailEntries = pick(1...40)
        limits.entriesPerStateHash = pick(3...40)
        limits.compaction = .age(milliseconds: Int64(pick(500...20_000)))
        limits.holdMilliseconds = Int64(pick(200...2_000))
        limits.requestTimeoutMilliseconds = limits.holdMilliseconds + Int64(pick(100...3_000))
        limits.resendMilliseconds = Int64(pick(100...1_000))
        settings.promotionLagMax = pick(2...100)
        settings.appliesBeforeSave = pick(0...2) == 0
        if pick(0...2) == 0 { upgrades = pick(50...400) }
        let isStorm = pick(0...7) == 0
        if isStorm || weather == .storm { becomeStorm(pick) }
        if weather == .fog { becomeFog(pick) }
        if weather == .rot { becomeRot(pick) }
        if weather == .siege { becomeSiege(pick) }
    }

    /// Uses its own random numbers, so that the rest of the plan is the same without it.
    mutating func drawWitness(seed: UInt64, _ weather: Weather) {
        var random = SeededGenerator(seed: seed ^ 0x5eed_5eed_5eed_5eed)
        func pick(_ range: ClosedRange<UInt64>) -> UInt64 { UInt64.random(in: range, using: &random) }
        if pick(0...2) == 0 { copies = pick(100...500) }
        // One kind of damage at a time.
        if weather == .rot { copies = 0 }
        if voters > Configuration.dataVotersMin, pick(0...2) == 0 {
            witness = Int(pick(0...UInt64(voters - 1)))
        } else if voters >= Configuration.dataVotersMin, hosts > voters, pick(0...2) == 0 {
            // A host outside the cluster, which may join.
            witness = voters
        }
    }

    /// With its own random numbers, too: sessions that end while their clients are paused or cut off.
    mutating func drawSessions(seed: UInt64) {
        var random = SeededGenerator(seed: seed ^ 0x1d1e_1d1e_1d1e_1d1e)
        guard UInt64.random(in: 0...2, using: &random) == 0 else { return }
        limits.sessionIdleMilliseconds =
            2 * limits.requestTimeoutMilliseconds + Int64.random(in: 0...5_000, using: &random)
    }

    /// With its own random numbers, too: bits that flip in memory.
    mutating func drawFlips(seed: UInt64, _ planted: PlantedBug?) {
        var random = SeededGenerator(seed: seed ^ 0xf11b_f11b_f11b_f11b)
        let isNeeded = planted == .forgetsVerdict || planted == .servesQuarantined
        guard UInt64.random(in: 0...1, using: &random) == 0 || isNeeded else { return }
        flips = UInt64.random(in: 200...500, using: &random)
    }

    /// With its own random numbers, too: snapshots in many pieces.
    mutating func drawPieces(seed: UInt64) {
        var random = SeededGenerator(seed: seed ^ 0x0b17_50f1_70b1_7e5e)
        guard UInt64.random(in: 0...3, using: &random) > 0 else { return }
        limits.snapshotChunkBytes = Int.random(in: 40...1_000, using: &random)
    }

    /// With its own random numbers, too: a small window of recent changes, so that watches and reads need the database.
    mutating func drawWindows(seed: UInt64, _ planted: PlantedBug?) {
        var random = SeededGenerator(seed: seed ^ 0x3149_d035_3149_d035)
        guard UInt64.random(in: 0...1, using: &random) == 0 || planted == .windowHidesFloor else { return }
        limits.windowRevisionsMax = Int.random(in: 1...30, using: &random)
        if UInt64.random(in: 0...2, using: &random) == 0 {
            limits.windowBytesMax = Int.random(in: 100...4_000, using: &random)
        }
    }

    /// With its own random numbers, too: commands that count as long although they touch few keys.
    mutating func drawLongCommands(seed: UInt64) {
        var random = SeededGenerator(seed: seed ^ 0x10c0_44a2_d510_b0a7)
        if UInt64.random(in: 0...2, using: &random) == 0 { limits.applyKeysMax = Int.random(in: 0...4, using: &random) }
    }

    /// With its own random numbers, too: committed entries are applied a few at a time, with other events in between.
    mutating func drawRounds(seed: UInt64) {
        var random = SeededGenerator(seed: seed ^ 0x4071_d5a7_4071_d5a7)
        guard UInt64.random(in: 0...2, using: &random) == 0 else { return }
        limits.applyWorkMax = Int.random(in: 1...8, using: &random)
        putOff = UInt64.random(in: 100...900, using: &random)
    }

    /// With its own random numbers, too: states that are read while their hosts already take part, some of them for
    /// seconds.
    mutating func drawReading(seed: UInt64) {
        var random = SeededGenerator(seed: seed ^ 0x10ad_10ad_10ad_10ad)
        readingMax =
            UInt64.random(in: 0...2, using: &random) == 0 ? 20_000 : .random(in: 20_000...6_000_000, using: &random)
    }

    /// With its own random numbers, too: many keys.
    mutating func drawKeys(seed: UInt64) {
        var random = SeededGenerator(seed: seed ^ 0x6e75_3b15_6e75_3b15)
        if UInt64.random(in: 0...2, using: &random) == 0 { keys = Int.random(in: 20...60, using: &random) }
    }

    /// With its own random numbers, too: disks that are always slow, on which a vote takes as long as an election
    /// timeout.
    mutating func drawDisks(seed: UInt64, _ weather: Weather) {
        var random = SeededGenerator(seed: seed ^ 0xd15c_d15c_d15c_d15c)
        guard weather == .mixed, leases == nil, UInt64.random(in: 0...14, using: &random) == 0 else { return }
        diskMin = UInt64.random(in: 20_000...100_000, using: &random)
        diskMax = diskMin + 80_000
        settings.saveStallTicks = 60
        // Entries that arrive out of order are requested again, which costs a save each: so they come in larger
        // messages.
        settings.appendBytesMax = 64 << 10
        hasSlowDisks = true
    }

    private mutating func becomeRot(_ pick: (ClosedRange<UInt64>) -> UInt64) {
        voters = 3
        hosts = 3
        clients = 6
        damage = 1000
        aim = 500
        betrayals = 300
        faultEvery = pick(50_000...300_000)
        repairMax = pick(100_000...700_000)
        ambush = 500
        quality = Network.Quality(duplication: pick(0...40), delayMin: 100, delayMax: pick(500...3_000))
        diskMax = diskMin + 500
    }

    /// Candidates campaign again before the answers to the last campaign arrive.
    private mutating func becomeFog(_ pick: (ClosedRange<UInt64>) -> UInt64) {
        voters = Int(pick(3...5))
        hosts = voters
        ambush = 900
        settings.heartbeatTicks = 2
        settings.electionTicksMin = 3
        settings.electionTicksMax = Int(pick(4...6))
        quality = Network.Quality(
            loss: pick(0...100), duplication: pick(0...60), delayMin: 500, delayMax: pick(5_000...30_000),
            late: pick(200...500),
            lateMax: pick(60_000...200_000))
    }

    /// Leaders are struck one after the other before they have committed anything, and entries travel one by one: the
    /// conditions of the paper's figure 8.
    private mutating func becomeStorm(_ pick: (ClosedRange<UInt64>) -> UInt64) {
        voters = 5
        hosts = 5
        clients = 6
        ambush = 950
        ambushMax = pick(3_000...12_000)
        repairMax = pick(110_000...400_000)
        faultEvery = pick(500_000...2_000_000)
        settings.heartbeatTicks = 2
        settings.electionTicksMin = 5
        settings.electionTicksMax = Int(pick(10...16))
        quality = Network.Quality(duplication: pick(0...60), delayMin: 500, delayMax: pick(1_000...4_000))
        diskMax = diskMin + 300
        settings.appendBytesMax = 10
        settings.inflightMessagesMax = Int(pick(1...3))
        settings.uncommittedBytesMax = 100_000
    }
}
