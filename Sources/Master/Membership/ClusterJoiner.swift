// Decides whether a master with an empty store bootstraps a cluster or joins one. Without a `ClusterRecord` it
// bootstraps together with the other masters (`FoundingDecision`). If it has a record, or learns that the cluster
// exists, it asks the members for a new ID, catches up as a learner, and replaces its old ID. It serves nothing until
// then.
import Identity
import KVCore
import KVReplica
import Logging
import MasterSetup
import NIOCore
import Raft
import System

package struct ClusterJoiner: Sendable {
    static let retryInterval: Duration = .seconds(1)
    private static let restoreAdvice = "restore a backup ('tern restore /var/backups/tern/FILE')"
    private static let lookupTimeoutSeconds: Int64 = 2
    package let configuration: MasterConfiguration
    package let tls: PeerTLS
    package let group: any EventLoopGroup
    package let logger: Logger

    package init(configuration: MasterConfiguration, tls: PeerTLS, group: any EventLoopGroup, logger: Logger) {
        self.configuration = configuration
        self.tls = tls
        self.group = group
        self.logger = logger
    }

    private var storeDirectory: String { configuration.storeDirectory }

    /// Whether this master must join its cluster before its replica can be opened.
    package func isNeeded() throws -> Bool {
        guard try ClusterRecord(configuration.identityDirectory) != nil || configuration.joins else { return false }
        // Discard a blank store that was left when the other masters refused to bootstrap with this one.
        if try UnusedStore.clear(storeDirectory) { return true }
        return !StoreIdentity.hasData(storeDirectory)
    }

    /// Throws if files of the store are left, but none with data, and no other master would be asked before this one
    /// began an empty cluster. Call it before the replica starts.
    package static func requireData(in replica: Replica, _ configuration: MasterConfiguration) throws {
        guard replica.isBlank, replica.configuration.initialPeers.count == 1 else { return }
        let record: ClusterRecord? = try ClusterRecord(configuration.identityDirectory)
        guard record != nil || configuration.joins else { return }
        let store: String = configuration.storeDirectory
        // A master that has joined others has a record. The first master writes its own only after its first election.
        let advice: String =
            (record?.members.count ?? 1) == 1
            ? "It was the only member: \(restoreAdvice). \(startOverAdvice(configuration))"
            : "Empty that directory, and this master joins the others again. Without others, \(restoreAdvice)"
        throw MasterError("the files in \(store) have lost their data, so this master does not start. \(advice)")
    }

    /// `--initial-cluster-state existing`, as every installed master has it, forbids a new cluster in any case.
    private static func startOverAdvice(_ configuration: MasterConfiguration) -> String {
        configuration.joins
            ? "To give the cluster up, run 'tern stop', 'tern remove \(configuration.name) --local' and 'tern init'"
            : "To begin an empty cluster with this identity, delete "
                + "\(ClusterRecord.path(configuration.identityDirectory)) on every master"
    }

    /// Tries to join until a member accepts this master and the store has its member ID. After each failed round,
    /// `reportFailure` receives an explanation.
    package func join(_ reportFailure: (String) -> Void) async throws {
        // The operator may have moved the directory away while this master waited.
        try Files.makeDirectory(storeDirectory, mode: 0o700)
        while true {
            var reasons: [String] = []
            for peer in try otherMembers() {
                do {
                    if try await join(through: peer) { return }
                } catch is CancellationError { throw CancellationError() } catch {
                    reasons.append("\(peer.name) (\(peer.host):\(peer.port)): \(error)")
                }
            }
            reportFailure(try failureMessage(reasons))
            try await Task.sleep(for: Self.retryInterval)
        }
    }

    /// This master's own entry in `--initial-cluster`.
    private func ownAddress() throws -> PeerAddress {
        guard let me = configuration.peers.first(where: { $0.name == configuration.name }) else {
            throw MasterError("--initial-cluster does not name this master, \(configuration.name)")
        }
        return me
    }

    /// The other members to ask: those in the `ClusterRecord`, then those in `--initial-cluster`.
    private func otherMembers() throws -> [PeerAddress] {
        let me = try ownAddress()
        let recorded = try ClusterRecord(configuration.identityDirectory)?.members ?? []
        var peers: [PeerAddress] = []
        for peer in recorded + configuration.peers where peer.host != me.host || peer.port != me.port {
            if !peers.contains(where: { $0.host == peer.host && $0.port == peer.port }) { peers.append(peer) }
        }
        return peers
    }

    /// Gets a member ID from `peer` and writes it to the store. Throws if `peer` refuses or does not answer.
    /// The result is always true.
    private func join(through peer: PeerAddress) async throws -> Bool {
        let me = try ownAddress(), cluster = configuration.configuredClusterID
        let directory = try await PeerDirectory.ask(
            host: peer.host, port: peer.port, cluster: cluster, tls: tls, group: group,
            seconds: Self.lookupTimeoutSeconds)
        // The member that the cluster has at this master's address, if any.
        let registered = directory.members.first { $0.host == me.host && $0.port == me.port }
        let memberID: PeerID
        if let registered, registered.name.isEmpty {
            // The member was added by 'tern member add' and has never started, so its ID can be used as it is.
            memberID = registered.id
        } else {
            // Ask for a new member ID in place of this master's earlier one.
            let reentryRequest = PeerReentry(cluster: cluster, member: registered?.id ?? me.id)
            switch try await reentryRequest.ask(host: peer.host, port: peer.port, tls: tls, group: group) {
            case .accepted(let id): memberID = id
            case .refused(let reason): throw MasterError(reason)
            }
        }
        let members = directory.members.filter { $0.id != registered?.id }.map {
            PeerAddress(id: $0.id, name: $0.name, host: $0.host, port: $0.port)
        }
        let newMember = PeerAddress(id: memberID, name: me.name, host: me.host, port: me.port)
        // Record the members, so that the replica can reach them until the store has its own member list.
        try ClusterRecord(cluster: directory.cluster, members: members + [newMember])
            .write(configuration.identityDirectory)
        try StoreIdentity(cluster: directory.cluster, member: memberID).write(to: storeDirectory)
        logger.notice("this master joins", metadata: ["through": "\(peer.name)", "number": "\(memberID)"])
        return true
    }

    /// Explains a failed round to the operator. `reasons` has one entry for each member that was asked.
    private func failureMessage(_ reasons: [String]) throws -> String {
        let startOverAdvice: String = Self.startOverAdvice(configuration)
        guard !reasons.isEmpty else {
            return
                "its store is empty, and it was the only member: \(Self.restoreAdvice). \(startOverAdvice)"
        }
        return """
            its store is empty, its cluster exists, and no member takes it in: \(reasons.joined(separator: "; ")). It \
            tries again each second. If every master has lost its store, \(Self.restoreAdvice). \(startOverAdvice)
            """
    }
}
