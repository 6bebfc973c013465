// How `tern kv` finds the other members of its cluster: from flags, from running members and from its data directory.
import ArgumentParser
import Glibc
import Identity
import KVCore
import KVReplica
import Logging
import NIOCore
import Program
import Raft
import System

extension KVCommand {
    /// Builds the Raft replica's configuration from the flags. At the first start, also records the cluster and member
    /// IDs in the data directory. A witness is a member that votes but stores no keys.
    func replicaConfiguration(
        _ logger: Logger, _ group: any EventLoopGroup
    ) async throws -> ReplicaConfiguration {
        let peer = try parseURL(listenPeerUrls, "--listen-peer-urls")
        let members = try initialMembers()
        guard ["new", "existing"].contains(initialClusterState) else {
            throw ValidationError("--initial-cluster-state is new or existing")
        }
        guard initialWitness == nil || members.contains(where: { $0.name == initialWitness }) else {
            throw ValidationError("--initial-cluster does not name the witness \(initialWitness ?? "")")
        }
        let directory = dataDir ?? "\(name).tern"
        try await StoreMount.wait(for: directory, logger)
        try Files.makeDirectory(directory, mode: 0o700)
        let ids = try ClusterIDs(
            token: initialClusterToken, members: members.map { ($0.name, $0.host, $0.port) }, witness: initialWitness,
            of: name, in: directory)
        guard let ownPeer = ids.peers.first(where: { $0.name == name }) else {
            throw ValidationError("--initial-cluster does not name \(name)")
        }
        var configuration = ReplicaConfiguration(
            dataDirectory: directory, id: ownPeer.id, name: name, clusterID: ids.cluster, initialPeers: ids.peers,
            listenHost: peer.host == "localhost" ? "127.0.0.1" : peer.host, listenPort: peer.port,
            tls: try peerTLS(isSecure: peer.isSecure), logger: logger)
        // Asks for the log entry format that has users and roles. It is used once all members support it.
        configuration.versionWanted = EntryFormat.auth
        // A joining member presents this ID when it asks the running members for the actual cluster and member IDs.
        configuration.configuredClusterID = fnv64(initialClusterToken)
        configuration.joins = initialClusterState == "existing"
        configuration.witness = ids.witness
        configuration.compaction = try compaction()
        try setTimings(&configuration)
        configuration.stateBytesMax = try stateBytesMax()
        configuration.diskFreeBytesMin = diskFreeBytesMin
        guard !StoreIdentity.hasData(directory) else { return configuration }
        if configuration.joins {
            try await join(&configuration, ownPeer, group)
        } else {
            try await prepareNewMember(configuration, group)
        }
        return configuration
    }

    /// Applies the timing flags. With lease reads the flags are ignored, because a restarted member must know how long
    /// its earlier promises not to vote can last.
    private func setTimings(_ configuration: inout ReplicaConfiguration) throws {
        let hasTimingFlags = heartbeatInterval != nil || electionTimeout != nil
        if leaseReads {
            configuration.useLeaseReads()
            guard hasTimingFlags else { return }
            configuration.logger.warning("--heartbeat-interval, --election-timeout: no effect with --lease-reads")
        } else if hasTimingFlags {
            try configuration.useTimings(
                heartbeatMilliseconds: heartbeatInterval, electionMilliseconds: electionTimeout)
        }
    }

    /// Prepares the first start of a member of a new cluster: checks the witness setting and writes the identity file.
    private func prepareNewMember(_ configuration: ReplicaConfiguration, _ group: any EventLoopGroup) async throws {
        try configuration.validate()
        if let reason = await configuration.witnessMismatch(group: group) { throw CommandFailure(reason) }
        // A single founding member gets a random cluster ID, because it cannot ask others whether it has lost its disk.
        // After such a loss, members that were added later then do not mistake the empty member for the old one.
        let isSingleMember = configuration.initialPeers.count == 1
        try StoreIdentity(
            cluster: isSingleMember ? UInt64.random(in: 1 ... .max) : configuration.clusterID, member: configuration.id,
            isWitness: configuration.witness == configuration.id
        ).write(to: configuration.dataDirectory)
    }

    private func initialMembers() throws -> [InitialMember] {
        let text = initialCluster ?? "\(name)=\(initialAdvertisePeerUrls ?? listenPeerUrls)"
        guard let members = InitialMember.parse(text), members.contains(where: { $0.name == name }) else {
            throw ValidationError("--initial-cluster is malformed or does not name \(name): \(text)")
        }
        return members
    }

    /// Asks the running members for the ID that `member add` gave this member, and saves it in the data directory.
    private func join(
        _ configuration: inout ReplicaConfiguration, _ ownPeer: PeerAddress, _ group: any EventLoopGroup
    ) async throws {
        var reasons: [String] = []
        for peer in configuration.initialPeers where peer.name != name {
            do {
                let remote = try await PeerDirectory.ask(
                    host: peer.host, port: peer.port, cluster: configuration.configuredClusterID,
                    tls: configuration.tls, group: group)
                guard
                    let ownMember = remote.members.first(where: { $0.host == ownPeer.host && $0.port == ownPeer.port })
                else {
                    throw CommandFailure("\(ownPeer.host):\(ownPeer.port) is not a member: add it first ('member add')")
                }
                let isWitness = remote.witness == ownMember.id
                guard initialWitness == nil || (initialWitness == name) == isWitness else {
                    throw CommandFailure(
                        "it was added as \(isWitness ? "a witness" : "a member with data"): correct --initial-witness")
                }
                try StoreIdentity(cluster: remote.cluster, member: ownMember.id, isWitness: isWitness)
                    .write(to: configuration.dataDirectory)
                configuration.initialPeers = remote.members.map {
                    PeerAddress(id: $0.id, name: $0.name, host: $0.host, port: $0.port)
                }
                // This setting is only for founding a cluster. A joining member learns the witness from the leader.
                configuration.witness = nil
                return
            } catch { reasons.append("\(peer.name): \(error)") }
        }
        throw CommandFailure("no member could be joined: \(reasons.joined(separator: "; "))")
    }

    /// Exits if another member was started with a different witness, since the two would never connect.
    /// Returns as soon as there is a leader.
    func exitOnWitnessMismatch(_ replica: Replica, _ group: any EventLoopGroup, _ logger: Logger) async {
        while replica.status.leader == nil, replica.status.appliedIndex == .zero {
            do { try await Task.sleep(for: .milliseconds(500)) } catch { return }
            guard let reason = await replica.witnessMismatch(group: group) else { continue }
            logger.critical("exiting: the members disagree about the witness", metadata: ["reason": "\(reason)"])
            await replica.stop()
            Glibc.exit(1)
        }
    }
}
