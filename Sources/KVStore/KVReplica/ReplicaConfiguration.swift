// A replica's startup configuration: its identity, the other members, the data directory and peer TLS. The executable
// fills it from flags and files, and this file validates it. No lower layer reads the environment.
import Glibc
import KVCore
import Logging
import NetPKI
import Raft

/// A member as configured or as joined.
package struct PeerAddress: Hashable, Sendable {
    package var id: PeerID
    package var name: String
    package var host: String
    package var port: Int
    package init(id: PeerID, name: String, host: String, port: Int) {
        self.id = id
        self.name = name
        self.host = host
        self.port = port
    }
    var member: Member { Member(id: id, name: name, host: host, port: port) }
}

/// Mutual TLS between peers, in PEM. Both sides must present a certificate from the CA in `authorityPEM`, and the
/// dialling side's must have one of `names`.
package struct PeerTLS: Hashable, Sendable {
    package var certificatePEM: String
    package var keyPEM: String
    package var authorityPEM: String
    package var rules: TLSRules
    package var names: AllowedNames
    package init(
        certificatePEM: String, keyPEM: String, authorityPEM: String, rules: TLSRules = TLSRules(),
        names: AllowedNames = AllowedNames()
    ) {
        self.rules = rules
        self.names = names
        self.certificatePEM = certificatePEM
        self.keyPEM = keyPEM
        self.authorityPEM = authorityPEM
    }
}

/// The settings of a replica.
package struct ReplicaConfiguration: Sendable {
    package var dataDirectory: String
    package var id: PeerID
    package var name: String
    /// The cluster's ID; only members with the same ID connect. For a restored or joined member, the ID stored in the
    /// data directory overrides this value.
    package var clusterID: UInt64
    package var cut: PeerCut = PeerCut()
    /// The IDs of the clusters that this one replaces. Their members are asked to stop.
    var supersedes: [UInt64] = []
    /// The cluster ID derived from the flags. A joining member presents it when it asks a peer for the actual ID.
    package var configuredClusterID: UInt64
    /// The members of a new cluster, this one included. Once the data directory has a log, the membership comes from
    /// there.
    package var initialPeers: [PeerAddress]
    /// The peers of the flags, where `initialPeers` has later ones. After a recovery they ask to join by these IDs.
    package var founders: [PeerAddress] = []
    /// The initial peer that is the witness, if any: it votes but stores no keys. It must be the same on every member,
    /// and is part of the cluster's ID.
    package var witness: PeerID?
    /// Whether this peer joins an existing cluster. It then waits until a leader adds it, and `initialPeers` lists the
    /// members that may contact it.
    package var joins = false
    package var listenHost: String
    /// The port for peers; 0 picks any free port (for tests).
    package var listenPort: Int
    /// TLS between peers; nil for plain TCP, which is allowed only on loopback.
    package var tls: PeerTLS?
    package var raft = RaftSettings()
    package var tickMilliseconds = ReplicaLimits().tickMilliseconds
    /// Requests wait this long for a leader.
    package var holdMilliseconds = ReplicaLimits().holdMilliseconds
    package var proposalBytesMax = ReplicaLimits().proposalBytesMax
    package var pendingProposalsMax = ReplicaLimits().pendingMax
    /// The size limit of the current state. Above it, writes that make the state grow are refused.
    package var stateBytesMax = ReplicaLimits().stateBytesMax
    /// The free space below which the disk counts as nearly full. 0 selects a twentieth of the file system, at most 256
    /// MiB; a negative value disables the check.
    package var diskFreeBytesMin = 0
    /// How much history this replica keeps when it leads.
    package var compaction = ReplicaLimits().compaction
    /// Whether the cluster keeps less history than that when it outgrows the quota or this replica's disk.
    package var compactsEarly: Bool = false
    /// The interval between syncs of the state database. After a sync, the log entries that it covers may be deleted.
    package var checkpointMilliseconds: Int64 = 5000
    /// The number of log entries kept for lagging followers. A follower that lags further is sent a snapshot.
    package var logTailEntries = ReplicaLimits().logTailEntries
    /// Recent revisions in memory; older ones are read from the state database.
    package var windowRevisionsMax = EventWindow.revisionsMaxDefault
    /// A command that deletes or visits more keys runs on another thread.
    package var applyKeysMax = ReplicaLimits().applyKeysMax
    /// The maximum amount of work in one output of the core, counted in entries, changes and watch notices.
    package var applyWorkMax = ReplicaLimits().applyWorkMax
    /// The entry format version that this member needs. The cluster moves to it once all members support it.
    package var versionWanted = EntryFormat.oldest
    /// The time limit of one round of the loop; long work continues in the next round.
    package var roundMilliseconds: Int64 = 20
    /// The time in which a connection on the peer port must identify its peer. After that, the connection is closed.
    package var helloMilliseconds: Int64 = 5000
    package var logger: Logger
    /// Ends the process. Called once, on the replica's thread, for example if the disk fails or a message contradicts a
    /// committed entry.
    package var fatal: @Sendable (String) -> Void = { _ in exit(1) }
    /// Called once on the replica's thread, before this member votes in a cluster that it founds with others.
    package var willBootstrap: @Sendable () throws -> Void = {}
    /// Called before `fatal` if this member has no data although its cluster has.
    package var wasRefused: @Sendable () -> Void = {}

    package init(
        dataDirectory: String, id: PeerID, name: String, clusterID: UInt64, initialPeers: [PeerAddress],
        listenHost: String, listenPort: Int, tls: PeerTLS?, logger: Logger = Logger(label: "replica")
    ) {
        self.dataDirectory = dataDirectory
        self.id = id
        self.name = name
        self.clusterID = clusterID
        configuredClusterID = clusterID
        self.initialPeers = initialPeers
        self.listenHost = listenHost
        self.listenPort = listenPort
        self.tls = tls
        self.logger = logger
    }

    /// The settings that the core needs. A limit that no caller changes belongs in `ReplicaLimits` alone.
    var limits: ReplicaLimits {
        var limits = ReplicaLimits()
        limits.tickMilliseconds = tickMilliseconds
        limits.holdMilliseconds = holdMilliseconds
        limits.proposalBytesMax = proposalBytesMax
        limits.pendingMax = pendingProposalsMax
        limits.stateBytesMax = stateBytesMax
        limits.compaction = compaction
        limits.compactsEarly = compactsEarly
        limits.logTailEntries = max(1, logTailEntries)
        limits.windowRevisionsMax = max(1, windowRevisionsMax)
        limits.applyKeysMax = max(0, applyKeysMax)
        limits.applyWorkMax = max(1, applyWorkMax)
        // A witness decodes no commands, so it never blocks a version upgrade.
        limits.versionWanted = raft.isWitness ? EntryFormat.newest : versionWanted
        return limits
    }

    /// Lets the leader serve linearizable reads under a lease, without a round of heartbeats
    /// (`RaftSettings.leaseReads`). Set this on every member: a follower without the setting does not count towards the
    /// lease.
    package mutating func useLeaseReads() {
        raft.leaseReads = true
        // Followers promise not to vote during the lease, so a lost connection to the leader starts no early election.
        raft.usesConnectionLossHint = false
    }

    /// Logs only errors that end the replica.
    package mutating func silence() { logger.logLevel = .critical }

    /// Whether a host is a loopback address or `localhost`. A name such as `127.example.com` is not.
    package static func isLoopback(_ host: String) -> Bool {
        let isNumeric = host.allSatisfy { $0.isNumber || $0 == "." }
        return (host.hasPrefix("127.") && isNumeric) || host == "::1" || host == "localhost"
    }

    /// Checks the configuration. Plain TCP is for loopback only, and a replica must be among its initial peers unless
    /// it joins.
    package func validate() throws(ConfigurationError) {
        if tls == nil, !Self.isLoopback(listenHost) {
            throw ConfigurationError("peers without TLS may only listen on loopback, not on \(listenHost)")
        }
        if !joins, !initialPeers.contains(where: { $0.id == id }) {
            throw ConfigurationError("peer \(id) is not among the initial peers")
        }
        if Set(initialPeers.map(\.id)).count != initialPeers.count {
            throw ConfigurationError("two initial peers have one id")
        }
        if let witness, !joins {
            guard initialPeers.contains(where: { $0.id == witness }) else {
                throw ConfigurationError("the witness is not among the initial peers")
            }
            guard initialPeers.count > Configuration.dataVotersMin else {
                throw ConfigurationError("a witness needs at least two members with data beside it")
            }
        }
        var timings = raft
        timings.tickUnits = Int(clamping: tickMilliseconds)
        if tickMilliseconds < 1 || !timings.isValid { throw ConfigurationError("timings are not valid") }
    }

    /// A cluster of one, without any network.
    package static func single(
        dataDirectory: String, name: String = "m1", logger: Logger = Logger(label: "replica")
    )
        -> ReplicaConfiguration
    {
        let me = PeerAddress(id: PeerID(1), name: name, host: "127.0.0.1", port: 0)
        return ReplicaConfiguration(
            dataDirectory: dataDirectory, id: me.id, name: name, clusterID: 1, initialPeers: [me],
            listenHost: "127.0.0.1", listenPort: 0, tls: nil, logger: logger)
    }
}

/// An error in a configuration.
package struct ConfigurationError: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String
    init(_ description: String) { self.description = description }
}
