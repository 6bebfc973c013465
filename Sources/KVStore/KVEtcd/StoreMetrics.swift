// Exposes the store's metrics with the names, types and buckets that etcd dashboards and alert rules expect. It counts
// nothing itself: it reads the replica's counters at each scrape.
import KVCore
import KVReplica
import NetHTTP
import Raft
import Synchronization

/// Metrics of one replica.
package struct StoreMetrics {
    private let registry: MetricsRegistry
    /// Takes one metric's value from the replica's status.
    private typealias Read = @Sendable (ReplicaStatus) -> Double

    package init(_ registry: MetricsRegistry) { self.registry = registry }

    /// Registers the replica's metrics, which are then updated at each scrape.
    package func follow(_ replica: Replica, version: String = EtcdConfiguration.reportedVersion) {
        let gauges = Self.gauges.map { (registry.gauge($0.name, help: $0.help), $0.read) }
        let counters = Self.counters.map { (registry.counter($0.name, help: $0.help), $0.read) }
        let families = gauges + counters
        registry.onCollect {
            let status = replica.status
            for (family, read) in families { family.set(read(status)) }
        }
        setConstantMetrics(replica, version)
        registerDiskMetrics(replica)
        registerPeerMetrics(replica)
    }

    private static let gauges: [(name: String, help: String, read: Read)] = [
        (
            "etcd_server_has_leader", "Whether or not a leader exists. 1 is existence, 0 is not.",
            { $0.leader == nil ? 0 : 1 }
        ),
        (
            "etcd_server_is_leader", "Whether or not this member is a leader. 1 if is, 0 otherwise.",
            { $0.role == .leader ? 1 : 0 }
        ),
        (
            "etcd_server_is_learner", "Whether or not this member is a learner. 1 if is, 0 otherwise.",
            { $0.role == .learner ? 1 : 0 }
        ),
        (
            "etcd_server_proposals_committed_total", "The index of the newest committed entry.",
            { Double($0.commitIndex.rawValue) }
        ),
        (
            "etcd_server_proposals_applied_total", "The index of the newest entry that this member has applied.",
            { Double($0.appliedIndex.rawValue) }
        ),
        (
            "etcd_server_proposals_pending", "Proposals of this member's clients that wait for their outcome.",
            { Double($0.pendingProposals) }
        ),
        (
            "tern_store_sync_seconds",
            "Time to flush the log to disk: the fastest of the last 3 flushes, or how long a stuck flush has run.",
            { $0.syncSeconds }
        ),
        ("etcd_debugging_mvcc_keys_total", "Total number of keys.", { Double($0.keyCount) }),
        ("etcd_debugging_mvcc_watcher_total", "Total number of watchers.", { Double($0.watchCount) }),
        ("etcd_debugging_mvcc_current_revision", "The newest revision.", { Double($0.revision.rawValue) }),
        (
            "etcd_debugging_mvcc_compact_revision", "The revision below which history is compacted.",
            { Double($0.compactRevision.rawValue) }
        ),
        (
            "etcd_mvcc_db_total_size_in_bytes", "Bytes of current state, which the quota limits.",
            { Double($0.stateBytes) }
        ),
        (
            "etcd_mvcc_db_total_size_in_use_in_bytes", "Bytes of current state; there is nothing to defragment.",
            { Double($0.stateBytes) }
        ),
        ("tern_raft_term", "The term of this member.", { Double($0.term.rawValue) }),
        ("tern_store_revision", "The revision of the store on this member.", { Double($0.revision.rawValue) }),
        ("tern_store_leases", "Leases that have not ended.", { Double($0.leaseCount) }),
        (
            "tern_raft_is_witness", "Whether or not this member is a witness. 1 if is, 0 otherwise.",
            { $0.isWitness ? 1 : 0 }
        ),
        (
            "tern_raft_witness_counts",
            "1 on a leader that counts the witness, because a member with data is out of reach: new writes are on "
                + "one member less.",
            { $0.isWitnessCounting ? 1 : 0 }
        ),
        (
            "tern_store_disk_free_bytes", "Bytes that are free on the file system of the data.",
            { Double($0.diskFreeBytes) }
        ),
        (
            "etcd_server_quota_backend_bytes", "Bytes of current state above which writes are refused.",
            { Double($0.stateBytesMax) }
        ),
        ("tern_store_disk_low", "1 while this member's disk is nearly full.", { $0.isDiskLow ? 1 : 0 }),
        (
            "tern_store_growth_refused", "1 while writes that make the state greater are refused.",
            { $0.refusesGrowth ? 1 : 0 }
        ),
        (
            "tern_store_states_wrong", "Members whose state is known to be wrong and is being replaced.",
            { Double($0.stateTroubles.wrong.count) }
        ),
        (
            "tern_store_state_undecided", "1 while no quorum of the members agrees on a state.",
            { $0.stateTroubles.isUndecided ? 1 : 0 }
        ),
        ("tern_store_log_bytes", "Bytes of the log in memory.", { Double($0.logBytes) })
    ]

    private static let counters: [(name: String, help: String, read: Read)] = [
        (
            "etcd_server_leader_changes_seen_total", "Changes of the leader that this member noticed.",
            { Double($0.counters.leaderChangesTotal) }
        ),
        (
            "etcd_server_proposals_failed_total", "Proposals of this member's clients that failed.",
            { Double($0.counters.proposalsFailedTotal) }
        ),
        (
            "etcd_server_read_indexes_failed_total", "Linearizable reads that were not confirmed.",
            { Double($0.counters.readsFailedTotal) }
        ),
        (
            "tern_raft_lease_reads_total", "Batches of reads that this leader answered by its lease.",
            { Double($0.counters.readsByLeaseTotal) }
        ),
        ("etcd_mvcc_put_total", "Puts that this member has applied.", { Double($0.counters.changes.puts) }),
        ("etcd_mvcc_delete_total", "Deletions that this member has applied.", { Double($0.counters.changes.deletes) }),
        (
            "etcd_mvcc_txn_total", "Transactions with more than one change that this member has applied.",
            { Double($0.counters.changes.transactions) }
        ),
        (
            "etcd_server_slow_apply_total", "Rounds of applying that took more than 100 ms.",
            { Double($0.counters.slowRoundsTotal) }
        )
    ]

    /// Sets the metrics that never change: this member's version, cluster and quota.
    private func setConstantMetrics(_ replica: Replica, _ version: String) {
        registry.gauge(
            "etcd_server_version", help: "The version that this member reports to clients.", labels: ["server_version"]
        )
        .set(1, [version])
        let majorMinor = version.split(separator: ".").prefix(2).joined(separator: ".")
        registry.gauge(
            "etcd_cluster_version", help: "The version that the cluster reports to clients.",
            labels: ["cluster_version"]
        )
        .set(1, [majorMinor])
        registry.gauge("etcd_server_id", help: "This member's number.", labels: ["server_id"])
            .set(1, [String(replica.configuration.id.rawValue, radix: 16)])
    }

    private func registerDiskMetrics(_ replica: Replica) {
        let syncs = replica.metrics.logSyncs
        let log = registry.histogram(
            "etcd_disk_wal_fsync_duration_seconds", help: "Durations of saves of the log, each with its sync.",
            buckets: syncs.bounds)
        let commits = replica.metrics.stateSyncs
        let state = registry.histogram(
            "etcd_disk_backend_commit_duration_seconds",
            help: "Durations of checkpoints of the state, each with its sync.", buckets: commits.bounds)
        registry.onCollect {
            log.set(syncs.counts)
            state.set(commits.counts)
        }
    }

    private func registerPeerMetrics(_ replica: Replica) {
        let sent = registry.counter(
            "etcd_network_peer_sent_bytes_total", help: "Bytes sent to members.", labels: ["To"])
        let received = registry.counter(
            "etcd_network_peer_received_bytes_total", help: "Bytes received from members.", labels: ["From"])
        let failed = registry.counter(
            "etcd_network_peer_sent_failures_total", help: "Messages to members that were dropped.", labels: ["To"])
        let active = registry.gauge(
            "etcd_network_active_peers", help: "1 while this member is connected to that one, and hears it.",
            labels: ["Local", "Remote"])
        let roundTripTimes = registry.histogram(
            "etcd_network_peer_round_trip_time_seconds", help: "Round trips to members, one per member and scrape.",
            labels: ["To"],
            buckets: DurationHistogram.roundTripBounds)
        let local = String(replica.configuration.id.rawValue, radix: 16)
        // The peers that had series at the last scrape.
        let reportedPeers = Mutex<Set<PeerID>>([])
        registry.onCollect {
            let peers = replica.metrics.peers
            let departed = reportedPeers.withLock { reportedPeers in
                defer { reportedPeers = Set(peers.map(\.id)) }
                return reportedPeers.subtracting(peers.map(\.id))
            }
            // Removes only the series of departed peers instead of resetting all, because another scrape may be
            // running.
            for id in departed {
                let peer = String(id.rawValue, radix: 16)
                for family in [sent, received, failed, roundTripTimes] { family.remove([peer]) }
                active.remove([local, peer])
            }
            for (id, tally) in peers {
                let peer = String(id.rawValue, radix: 16)
                sent.set(Double(tally.sentBytes.load(ordering: .relaxed)), [peer])
                received.set(Double(tally.receivedBytes.load(ordering: .relaxed)), [peer])
                failed.set(Double(tally.sentFailures.load(ordering: .relaxed)), [peer])
                active.set(tally.isConnected.load(ordering: .relaxed) ? 1 : 0, [local, peer])
                roundTripTimes.set(tally.roundTrips.counts, [peer])
            }
            // Starts the round trips that the next scrape reports.
            replica.measurePeers()
        }
    }
}

extension MetricFamily {
    /// Copies the counts of a histogram that the replica maintains. `values` are the label values.
    func set(_ counts: DurationHistogram.Counts, _ values: [String] = []) {
        set(buckets: counts.buckets, sum: counts.sum, count: counts.count, values)
    }
}
