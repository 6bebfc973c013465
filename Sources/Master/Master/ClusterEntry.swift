// Decides whether a master with an empty store bootstraps a cluster or joins one. Without a `ClusterRecord` it
// bootstraps together with the other masters (`FoundingDecision`). If it has a record, or learns that the cluster
// exists, it asks the members for a new ID, catches up as a learner, and replaces its old ID. It serves nothing until
// then.
import KVCore
import KVReplica
import Logging
import NIOCore
import Raft

struct ClusterEntry: Sendable {
    static let retry: Duration = .seconds(1)
    private static let advice = "restore a backup ('tern restore /var/backups/tern/FILE')"
    private static let lookupSeconds: Int64 = 2
    let configuration: MasterConfiguration
    let tls: PeerTLS
    let group: any EventLoopGroup
    let logger: Logger

    private var store: String { configuration.storeDirectory }

    /// Whether this master must join its cluster before its replica can be opened.
    func isNeeded() throws -> Bool {
        guard try ClusterRecord(configuration.identityDirectory) != nil || configuration.joins else { return false }
        if try UnusedStore.clear(store) { return true }
        return !StoreIdentity.hasData(store)
    }

    /// Tries to join until a member accepts this master and the store has its member ID. After each failed round,
    /// `tell` receives an explanation.
    func join(_ tell: (String) -> Void) async throws {
        while true {
            var reasons: [String] = []
            for peer in try others() {
                do {
                    if try await join(through: peer) { return }
                } catch is CancellationError { throw CancellationError() } catch {
                    reasons.append("\(peer.name) (\(peer.host):\(peer.port)): \(error)")
                }
            }
            tell(try explain(reasons))
            try await Task.sleep(for: Self.retry)
        }
    }

    private func me() throws -> PeerAddress {
        guard let me = configuration.peers.first(where: { $0.name == configuration.name }) else {
            throw MasterError("--initial-cluster does not name this master, \(configuration.name)")
        }
        return me
    }

    /// The other members to ask: those in the `ClusterRecord`, then those in `--initial-cluster`.
    private func others() throws -> [PeerAddress] {
        let me = try me()
        let recorded = try ClusterRecord(configuration.identityDirectory)?.members ?? []
        var found: [PeerAddress] = []
        for peer in recorded + configuration.peers where peer.host != me.host || peer.port != me.port {
            if !found.contains(where: { $0.host == peer.host && $0.port == peer.port }) { found.append(peer) }
        }
        return found
    }

    private func join(through peer: PeerAddress) async throws -> Bool {
        let me = try me(), cluster = configuration.configuredCluster
        let directory = try await PeerDirectory.ask(
            host: peer.host, port: peer.port, cluster: cluster, tls: tls, group: group, seconds: Self.lookupSeconds)
        let here = directory.members.first { $0.host == me.host && $0.port == me.port }
        let number: PeerID
        if let here, here.name.isEmpty {
            // The member was added by 'tern member add' and has never started, so its ID can be used as it is.
            number = here.id
        } else {
            let reentryRequest = PeerReentry(cluster: cluster, member: here?.id ?? me.id)
            switch try await reentryRequest.ask(host: peer.host, port: peer.port, tls: tls, group: group) {
            case .taken(let id): number = id
            case .refused(let why): throw MasterError(why)
            }
        }
        let members = directory.members.filter { $0.id != here?.id }.map {
            PeerAddress(id: $0.id, name: $0.name, host: $0.host, port: $0.port)
        }
        let own = PeerAddress(id: number, name: me.name, host: me.host, port: me.port)
        // Record the members, so that the replica can reach them until the store has its own member list.
        try ClusterRecord(cluster: directory.cluster, members: members + [own])
            .write(configuration.identityDirectory)
        try StoreIdentity(cluster: directory.cluster, member: number).write(to: store)
        logger.notice("this master joins", metadata: ["through": "\(peer.name)", "number": "\(number)"])
        return true
    }

    private func explain(_ reasons: [String]) throws -> String {
        let record = ClusterRecord.path(configuration.identityDirectory)
        let anew = "To begin an empty cluster with this identity, delete \(record) on every master"
        guard !reasons.isEmpty else {
            return
                "its store is empty, and it was the only member: \(Self.advice). \(anew)"
        }
        return """
            its store is empty, its cluster exists, and no member takes it in: \(reasons.joined(separator: "; ")). It \
            tries again each second. If every master has lost its store, \(Self.advice). \(anew)
            """
    }
}
