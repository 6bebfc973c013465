// An overloaded machine: all hosts wait for the processor again and again, mostly for a few milliseconds and sometimes
// for longer than a leader's heartbeats are apart. Nothing else happens, so the cluster has to keep its leader.

import Raft

extension Plan {
    /// The rest of the world is quiet. To be called after everything was drawn.
    mutating func becomeBusy(_ planted: PlantedBug?) {
        (voters, hosts, clients, keys) = (3, 3, 2, 6)
        (witness, leases, hasSlowDisks) = (nil, nil, false)
        (upgrades, copies, flips, putOff, ambush, betrayals, readingMax) = (0, 0, 0, 0, 0, 0, 0)
        (diskMin, diskMax) = (100, 2_000)
        quality = Network.Quality(delayMin: 50, delayMax: 500)
        settings = RaftSettings()
        if planted == .ignoresLateness { settings.extraTimeoutTicksMax = 0 }
        stallMax = 400_000
    }
}

extension World {
    /// Before members have noticed that they run late, they may replace a leader.
    private static var electionsMax: Int { 4 }

    mutating func beginLoad() {
        guard plan.stallMax > 0 else { return }
        for position in hosts.indices { queue.add(.stall(host: position), at: between(0, 20_000)) }
    }

    /// The host waits for the processor, then works for a while.
    mutating func stall(_ position: Int) {
        guard !isHealed else { return }
        let length = chance(50) ? between(10_000, plan.stallMax) : between(0, 10_000)
        hosts[position].pausedUntil = now + length
        schedule(.stall(host: position), after: length + 1_000, length + 20_000)
    }

    mutating func judgeLoad() {
        guard plan.stallMax > 0, report[.elections] > Self.electionsMax else { return }
        fail("\(report[.elections]) elections in \(now / 1_000_000) s, though no member failed")
    }
}
