// The times of a failover, each with its reason. A few are chosen and the others follow from them, so a change of one
// moves those that depend on it. `FailoverTimesTests` checks their order, also against Raft's election times, which
// the store sets itself. All times are milliseconds.

/// An instance has the times that follow from the masters' flags. The static members are the same in every cluster.
package struct FailoverTimes: Sendable, Hashable {
    /// The member of the cluster's settings from which workers learn `gracePeriod`.
    package static let settingsKey: String = "nodeMonitorGraceMilliseconds"

    /// `--node-monitor-grace-period`: a node without a heartbeat for so long is lost, unless it has a `Reprieve`. The
    /// default outlasts three missed heartbeats.
    package let gracePeriod: Int64

    package init(gracePeriod: Int64 = Heartbeat.lease) { self.gracePeriod = gracePeriod }

    /// The times for the grace period in a master's settings. Without one from 1 ms to a day, they are the defaults.
    package init(announced: Int64?) {
        gracePeriod = announced.flatMap { (1...86_400_000).contains($0) ? $0 : nil } ?? Heartbeat.lease
    }

    /// A node that is silent for longer has missed a heartbeat. The leader tells the other masters of it.
    package var late: Int64 { max(Heartbeat.missed, gracePeriod * 3 / 8) }
    /// The leader confirms the loss of a late node whose machine has answered no ping for so long. Workers report only
    /// up to `Ping.reportedMax`, so a grace period of twice that switches the confirmation off.
    package var confirmingSilence: Int64 { gracePeriod / 2 }
    /// A new leader counts at most so much of a late node's earlier silence, so that the node has time to find it.
    package var inheritedSilenceMax: Int64 { gracePeriod / 2 }
    /// A leader that has stood still for so long may have missed heartbeats, and begins all grace periods again.
    package var leaderStall: Int64 { gracePeriod / 2 }
    /// Late heartbeats count as one wave if they arrive within this time.
    package var waveWindow: Int64 { gracePeriod / 2 }
    /// A heartbeat that ends a longer silence belongs to a wave. The lower limit is for a very short grace period,
    /// half of which is the usual time between two heartbeats.
    package var waveSilence: Int64 { max(waveWindow, 2 * Heartbeat.interval) }
    /// A silence of this length that ends is a flap: the machine was back at most 10 s after its node was lost, so
    /// an early replacement was in vain. For `Ping.flapMemory`, workers then report only longer silences of it.
    package var flap: Range<Int64> { (2 * Ping.silent)..<(gracePeriod + 10_000) }

    /// A worker's signs of life, and how the leader judges them.
    package enum Heartbeat {
        /// The time between two heartbeats. A worker that fences, or whose heartbeats are refused, renews its Lease
        /// this often instead.
        package static let interval: Int64 = 2000
        /// After this silence a heartbeat is missing, and not just delayed.
        package static let missed: Int64 = interval * 3 / 2
        /// The default of `--node-lease-duration-seconds`, which outlasts three missed renewals. It is only a lower
        /// limit: a Lease lasts four times `--node-lease-renew-seconds`. A new leader hears every living node in it.
        package static let lease: Int64 = 4 * interval
        /// A master passes heartbeats to the leader again for so long, which outlasts most elections.
        package static let relayPatience: Int64 = 800
        /// All attempts to pass a heartbeat on end before the next one is due. On a slow link the first may use it all.
        package static let relayMax: Int64 = interval - 200
        /// The default of `--node-monitor-period`: the leader's time between two looks at the nodes.
        package static let monitorPeriod: Int64 = interval / 2
        /// The default of `--node-startup-grace-period`, as in Kubernetes: the grace period of a node that has never
        /// reported. For so long after its own start, a leader evicts nothing from a node that it has not heard from,
        /// because that machine may be booting too. That does not hold for a confirmed loss.
        package static let startupGracePeriod: Int64 = 60_000
        /// The shortest grace period while the heartbeats of many nodes are late. It is Kubernetes' default.
        package static let waveGracePeriod: Int64 = 50_000
    }

    /// How workers notice a silent machine without a master (decision 0084).
    package enum Ping {
        /// The time between pings to a machine that answers, to one that has missed a ping, and to one that never has.
        package static let interval: Int64 = 300
        package static let doubtInterval: Int64 = interval / 3
        package static let unprovenInterval: Int64 = 5 * interval
        /// After this silence the worker pings faster, at all addresses of the node, and tries TCP connections.
        package static let missed: Int64 = 2 * interval
        /// Services avoid a machine after this silence, in which it has missed several pings and a connection.
        package static let silent: Int64 = 1000
        /// The node proxy avoids a machine for so long after its worker's last order, because a worker may have stopped.
        package static let avoidance: Int64 = 10_000
        /// The time between a worker's reports of silences. The leader takes none for evidence that is older than three.
        package static let reportInterval: Int64 = 500
        package static let reportAgeMax: Int64 = 3 * reportInterval
        /// The leader hears of a silence for so long. That outlasts an election, and the brake for a dozen lost nodes.
        package static let reportedMax: Int64 = 120_000
        /// A flapping link starts replacements once in the time after which its pods would be evicted anyway.
        package static let flapMemory: Int64 = toleration
        /// A machine that answers again may have rebooted. A leader that answers within `leaderWait` has kept its
        /// endpoints current. After a later answer, Services still avoid the machine for `judgementWait`, in which
        /// the leader can judge the node, unless all their other endpoints are silent.
        package static let leaderWait: Int64 = Heartbeat.missed
        package static let judgementWait: Int64 = 15_000
    }

    /// The pods of a lost node are evicted after this time, which admission gives them as in Kubernetes. A replica
    /// that has an early replacement gets as long to become ready after its node has returned.
    package static let toleration: Int64 = 300_000

    /// The times by which a fenced pod never runs twice (decision 0042). Masters and workers of two releases must agree
    /// on them, so they follow neither a flag nor the heartbeats.
    package enum Fencing {
        /// A worker without a renewal of its Lease for so long has lost the masters, and asks its witnesses.
        package static let contactMax: Int64 = 6000
        /// A renewal, or a round of vouching, lets the pods run for so long from its start.
        package static let permit: Int64 = 20_000
        /// Pods with an attached disk pause at this age of the permit. Replicated storage may give up its other replicas
        /// and go on with the local one alone; Longhorn does that after 8 s.
        package static let pause: Int64 = 6000
        /// Masters count a permit so long, because clocks differ in speed.
        package static let window: Int64 = permit + 1000
        /// The longest timeout that the watchdog may have.
        package static let watchdog: Int64 = 6000
        /// After this time a cut-off worker has stopped its fenced pods, or was reset. A guard may stall for one
        /// timeout between its look at the permit and its sign to the watchdog.
        package static let wait: Int64 = window + 2 * watchdog
    }

    /// How a worker's balancer leaves a master. The store's `ServiceRecord` relies on `probeTimeout` and
    /// `probeFailuresMax`, whose product is the silence after which a master loses its connections.
    package enum Balancer {
        /// The next master is tried after this time, so a dead one costs a heartbeat only part of its interval.
        package static let connectTimeout: Int64 = 500
        /// The time between probes while all masters are active and no client waits, and while one has failed.
        package static let idleProbeInterval: Int64 = 1000
        package static let probeInterval: Int64 = probeTimeout
        /// A master that leaves a client waiting for so long is probed at once.
        package static let silenceMax: Int64 = probeTimeout / 2
        /// It is raised while all masters are slow: see `AdaptiveProbeTimeout`.
        package static let probeTimeout: Int64 = 300
        /// A master has failed after so many failed probes in a row, because one may be lost.
        package static let probeFailuresMax: Int = 2
    }

    /// How the addresses of load balancers move between workers, and the shared address between masters.
    package enum Address {
        /// The time between a machine's beacons. Another machine takes over when it has missed four.
        package static let beaconInterval: Int64 = 150
        package static let peerTimeout: Int64 = 4 * beaconInterval
        /// A lower-ranked machine that announces an address for so long cannot hear this one. This one then yields, so
        /// that only one of them answers.
        package static let contestTimeout: Int64 = 1000
        /// An impaired worker keeps an address until another one has been better off for so long. So a fault that hits
        /// all workers at about the same time, such as the loss of the masters, moves no address.
        package static let stepAside: Int64 = 5000
        /// A master hangs, and gives up the shared address, if all threads of its API stand still for so long.
        package static let offer: Int64 = 1000
        /// The kernel takes the shared address from a process that was killed or hangs after this time.
        package static let lifetime: Int64 = 3 * offer
    }
}
