// `tern kv`: the replicated store alone, with etcd's v3 interface and etcd's main flags, so that it can replace etcd in
// scripts.
import ArgumentParser
import CLinux
import Glibc
import Identity
import KVCore
import KVEtcd
import KVGateway
import KVReplica
import Logging
import Machine
import NIOCore
import NIOPosix
import NetPKI
import NodeSetup
import Program

package struct KVCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "kv",
        abstract: "Run one member of the replicated store, with etcd's flags and etcd's v3 interface.",
        discussion: """
            A witness is a member that votes but stores no keys. Run it on a small third machine so that a cluster \
            with two data members stays available if either one fails. Set --initial-witness to the same name on every \
            member of a new cluster; add one to a running cluster with 'tern member add --witness'. It never becomes \
            the leader, and its client port serves /health, /version, /metrics and endpoint status only. While one \
            data member is down, only the other one stores new writes; tern_raft_witness_counts in the leader's \
            /metrics reports this state.
            """)
    @Option(help: "This member's name.") var name = "default"
    @Option(help: "The data directory. [default: <name>.tern]") var dataDir: String?
    @Option(help: "Comma-separated URLs to listen on for clients. Non-loopback http requires --insecure-clients.")
    var listenClientUrls = "http://localhost:2379"
    @Flag(
        help: """
            Serve clients over http outside loopback, too. Anyone who reaches such an address can read and change all \
            keys.
            """)
    var insecureClients = false
    @Flag(inversion: .prefixedNo, help: "Serve etcd's JSON API under /v3/ on the client URLs.")
    var enableGrpcGateway = true
    @Option(help: "Addresses that serve probes and metrics and nothing else.") var listenMetricsUrls: String?
    @Option(help: "Client URLs to advertise in the member list.") var advertiseClientUrls: String?
    @Option(help: "The URL to listen on for peers; http only on loopback.") var listenPeerUrls = "http://localhost:2380"
    @Option(help: "The address at which other members reach this one.") var initialAdvertisePeerUrls: String?
    @Option(help: "Members for bootstrapping: a=http://10.0.0.1:2380,b=...") var initialCluster: String?
    @Option(
        help: "The member of --initial-cluster that votes and keeps no keys; the same on every member. [default: none]")
    var initialWitness: String?
    @Option(help: "new: create a cluster from --initial-cluster. existing: join a running cluster.")
    var initialClusterState = "new"
    @Option(help: "A name that distinguishes this cluster from others; the same on every member.")
    var initialClusterToken = "etcd-cluster"
    @Option(help: "Seconds after which an unused auth token expires.") var authTokenTtl: UInt32 = 300
    @Option(help: "Reject writes when the current state exceeds this many bytes. 0: 2 GiB; negative: no limit.")
    var quotaBackendBytes: Int64 = 0
    @Option(
        help: """
            Reject writes when the data disk has fewer than this many bytes free. 0: 5% of the disk, at most 256 MiB; \
            below 0: never.
            """
    )
    var diskFreeBytesMin = 0
    @Option(
        help: "How much history automatic compaction keeps: a duration (1h30m), hours (8) or revisions; 0 keeps all.")
    var autoCompactionRetention = "0"
    @Option(help: "How the retention is interpreted: periodic (a duration) or revision (a number of revisions).")
    var autoCompactionMode = "periodic"
    @Option(help: "Milliseconds between a leader's heartbeats; the same on every member. [default: 50]")
    var heartbeatInterval: Int?
    @Option(
        help: """
            Milliseconds without a heartbeat before members elect a new leader (randomized up to twice this value); \
            the same on every member. [default: 150]
            """)
    var electionTimeout: Int?
    @Option(help: "Metrics detail: basic, or extensive to add call durations.") var metrics = "basic"
    @Option(help: "Maximum operations per transaction.") var maxTxnOps = EtcdConfiguration.operationsMax
    @Option(help: "Maximum write request size in bytes.") var maxRequestBytes = EtcdConfiguration.requestBytesMax
    @Option(help: "Maximum concurrent streams per connection.")
    var maxConcurrentStreams = UInt32(EtcdConfiguration.streamsMax)
    @Flag(
        help: """
            The leader answers linearizable reads without contacting a quorum while it holds a lease. Set it on every \
            member or on none. Reads are correct only if no member's clock stops or runs 25% faster than another's. \
            Failover takes 0.15 s or more instead of 0.02 s.
            """)
    var leaseReads = false
    @OptionGroup(title: "TLS") var security: StoreTLSArguments
    @OptionGroup var log: LogArguments

    package init() {}

    package func run() async throws {
        Signals.installHandlers(exitsImmediately: true)
        SystemdNotifier.prepare()
        tern_tune_allocator()
        try SpareThreads.keep()
        let logger = try log.logger("tern.kv")
        let clients = try listeners(listenClientUrls, "--listen-client-urls", allowsRemoteHTTP: insecureClients)
        warnAboutPlaintextListeners(clients, logger)
        // The listeners that serve only probes and metrics.
        let monitors = try listenMetricsUrls.map { try listeners($0, "--listen-metrics-urls", allowsRemoteHTTP: true) }
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
        let replica = try Replica(try await replicaConfiguration(logger, group))
        try await replica.start()
        var settings = EtcdConfiguration(clusterID: replica.configuration.clusterID)
        settings.measuresCalls = try measuresCalls()
        try applyLimits(&settings)
        settings.users = try userSettings()
        if enableGrpcGateway { settings.gateway = JSONGateway() }
        settings.advertisedURLs = (advertiseClientUrls ?? listenClientUrls).split(separator: ",").map(String.init)
        settings.peerScheme = listenPeerUrls.hasPrefix("https://") ? "https" : "http"
        let server = EtcdServer(
            replica, settings, clients: clients, monitors: monitors ?? [], group: group, logger: logger)
        try await server.start()
        logger.info("member started", metadata: ["name": "\(name)", "clients": "\(listenClientUrls)"])
        // From here on, SIGTERM and SIGINT stop the member gracefully instead of ending the process at once.
        Signals.installHandlers()
        SystemdNotifier.ready("takes requests")
        Task { await exitWhenRemoved(replica, logger) }
        Task { await exitOnWitnessMismatch(replica, group, logger) }
        ProcessMemory.startPeriodicTrimming(freeBytesMin: 8 << 20)
        await Signals.wait()
        SystemdNotifier.stopping()
        await server.stop(grace: .seconds(1))
        await ProgramEnd.after { await replica.stop() }
    }

    /// Ends the process once this member is removed from the cluster, as etcd does.
    private func exitWhenRemoved(_ replica: Replica, _ logger: Logger) async {
        var wasMember = false
        while true {
            do { try await Task.sleep(for: .milliseconds(500)) } catch { return }
            let members = replica.status.members
            let isMember = members.contains { $0.id == replica.configuration.id }
            if wasMember, !isMember, !members.isEmpty {
                logger.warning("this member was removed from the cluster; exiting")
                await ProgramEnd.after { await replica.stop() }
            }
            wasMember = wasMember || isMember
        }
    }

    func compaction() throws -> CompactionPolicy {
        guard let policy = CompactionPolicy(mode: autoCompactionMode, retention: autoCompactionRetention) else {
            throw ValidationError(
                "--auto-compaction-retention \(autoCompactionRetention) is not valid in mode \(autoCompactionMode)")
        }
        return policy
    }

    /// The storage quota from `--quota-backend-bytes`.
    func stateBytesMax() throws -> Int {
        switch quotaBackendBytes {
        case 0: return 2 << 30  // 2 GiB
        case ..<0: return Int.max
        default: return Int(quotaBackendBytes)
        }
    }

    private func applyLimits(_ settings: inout EtcdConfiguration) throws {
        guard (1...Self.txnOpsMax).contains(maxTxnOps) else {
            throw ValidationError("--max-txn-ops is 1 to \(Self.txnOpsMax)")
        }
        guard (1...Self.requestBytesMax).contains(maxRequestBytes) else {
            throw ValidationError("--max-request-bytes is 1 to \(Self.requestBytesMax)")
        }
        settings.operationsMax = maxTxnOps
        settings.requestBytesMax = maxRequestBytes
        settings.streamsMax = max(1, min(Int(maxConcurrentStreams), Self.streamsMax))
    }

    /// The largest allowed `--max-txn-ops`. It keeps a transaction below the state machine's own limit.
    static let txnOpsMax = 1024
    /// The largest request that fits into one entry of the log.
    static let requestBytesMax = 7 << 20
    /// The limit on the streams of one connection. It bounds memory, and is far above the need of any client.
    static let streamsMax = 100_000

    private func userSettings() throws -> EtcdUserSettings {
        guard authTokenTtl > 0 else { throw ValidationError("--auth-token-ttl is at least 1") }
        var users = EtcdUserSettings()
        users.tokenSeconds = Int64(authTokenTtl)
        // As in etcd, the common name of a client certificate then counts as the user's name.
        users.trustsCommonNames = security.clientCertAuth
        return users
    }

    private func tlsRules() throws -> TLSRules {
        try TLSRules(minimum: security.tlsMinVersion, maximum: security.tlsMaxVersion, suites: security.cipherSuites)
    }

    private func measuresCalls() throws -> Bool {
        guard ["basic", "extensive"].contains(metrics) else { throw ValidationError("--metrics is basic or extensive") }
        return metrics == "extensive"
    }

    private func listeners(
        _ text: String, _ flag: String, allowsRemoteHTTP: Bool = false
    ) throws -> [EtcdListener] {
        var listeners: [EtcdListener] = []
        for part in text.split(separator: ",") {
            let url = try parseURL(String(part), flag, allowsRemoteHTTP: allowsRemoteHTTP)
            guard !listeners.contains(where: { $0.host == url.host && $0.port == url.port }) else { continue }
            listeners.append(
                EtcdListener(host: url.host, port: url.port, tls: url.isSecure ? try clientTLS() : nil))
        }
        guard !listeners.isEmpty else { throw ValidationError("\(flag) names no address") }
        return listeners
    }

    /// Parses one URL of the flag `flag`. Plain HTTP is accepted only on loopback, unless `allowsRemoteHTTP` is set.
    func parseURL(
        _ text: String, _ flag: String, allowsRemoteHTTP: Bool = false
    ) throws -> (host: String, port: Int, isSecure: Bool) {
        // Reuses the parser of `--initial-cluster`, with a dummy member name.
        guard let parsed = InitialMember.parse("x=\(text)"), parsed.count == 1, let member = parsed.first else {
            throw ValidationError("\(flag) is malformed: \(text)")
        }
        let isSecure = text.hasPrefix("https://")
        if !isSecure && !ReplicaConfiguration.isLoopback(member.host) && !allowsRemoteHTTP {
            let hint = flag == "--listen-client-urls" ? ", or accept that with --insecure-clients" : ""
            throw ValidationError(
                """
                \(flag): over http, whoever reaches \(member.host) reads and changes all keys; use https with \
                certificates\(hint)
                """)
        }
        return (member.host, member.port, isSecure)
    }

    private func warnAboutPlaintextListeners(_ clients: [EtcdListener], _ logger: Logger) {
        for listener in clients where listener.tls == nil && !ReplicaConfiguration.isLoopback(listener.host) {
            logger.warning(
                "clients need no certificate: whoever reaches this address reads and changes all keys",
                metadata: ["address": "\(listener.host):\(listener.port)"])
        }
    }

    private func clientTLS() throws -> ServerTLS {
        guard let certFile = security.certFile, let keyFile = security.keyFile else {
            throw ValidationError("https for clients needs --cert-file and --key-file")
        }
        let identity = try TLSIdentity(
            certificatePEM: try PrivateFile.read(certFile), keyPEM: try PrivateFile.read(keyFile))
        let authority = try security.trustedCaFile.map { (path) throws(PKIError) in try PrivateFile.read(path) }
        if security.clientCertAuth && authority == nil {
            throw ValidationError("--client-cert-auth needs --trusted-ca-file")
        }
        return try ServerTLS(
            identity: identity, clientCAPEM: authority, policy: authority == nil ? nil : .required,
            rules: try tlsRules())
    }

    func peerTLS(isSecure: Bool) throws -> PeerTLS? {
        let names = try AllowedNames(commonNames: security.peerCertAllowedCn, hosts: security.peerCertAllowedHostname)
        guard isSecure else {
            guard names.isEmpty else { throw ValidationError("--peer-cert-allowed-*: requires https peer URLs") }
            return nil
        }
        guard let peerCertFile = security.peerCertFile, let peerKeyFile = security.peerKeyFile,
            let peerTrustedCaFile = security.peerTrustedCaFile
        else {
            throw ValidationError(
                "https for members needs --peer-cert-file, --peer-key-file and --peer-trusted-ca-file")
        }
        return PeerTLS(
            certificatePEM: try PrivateFile.read(peerCertFile), keyPEM: try PrivateFile.read(peerKeyFile),
            authorityPEM: try PrivateFile.read(peerTrustedCaFile), rules: try tlsRules(),
            names: names)
    }
}
