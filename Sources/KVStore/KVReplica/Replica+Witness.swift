// Checks that the members of a new cluster were started with the same `--initial-witness`. Members with different ones
// have different cluster IDs, never connect, and would wait forever: this finds the difference and reports it.
// A witness is a member that votes but stores no keys.
import KVCore
import Logging
import NIOCore
import Raft

extension Replica {
    /// Describes how another running member's witness setting differs from this member's. Returns nil if no setting
    /// differs. Also returns nil if this member has a leader, has applied entries or is joining, because a difference
    /// is then the other member's fault.
    package func witnessMismatch(group: any EventLoopGroup) async -> String? {
        guard status.leader == nil, status.appliedIndex == .zero, !configuration.joins else { return nil }
        var current = configuration
        current.witness = await loop.call(orElse: nil) { $0.core.raft.configuration.witness }
        return await current.witnessMismatch(group: group)
    }
}

extension ReplicaConfiguration {
    /// Asks the other members for their witness, before a member without data starts, and describes a difference.
    /// Members that do not answer are ignored. So are members with the same cluster ID, because a running cluster may
    /// have replaced its witness.
    package func witnessMismatch(group: any EventLoopGroup) async -> String? {
        let others = initialPeers.filter { $0.id != id }
        return await withTaskGroup(of: String?.self) { tasks in
            for other in others { tasks.addTask { await witnessMismatch(by: other, group) } }
            var mismatches: [String] = []
            for await answer in tasks { if let answer { mismatches.append(answer) } }
            // Takes the alphabetically first, so that the result does not depend on the order of the answers.
            return mismatches.min()
        }
    }

    private func witnessMismatch(by other: PeerAddress, _ group: any EventLoopGroup) async -> String? {
        let answer: PeerDirectory
        do {
            answer = try await PeerDirectory.ask(
                host: other.host, port: other.port, cluster: configuredClusterID, tls: tls, group: group, seconds: 1)
        } catch {
            logger.debug(
                "cannot ask a member for its witness setting", metadata: ["peer": "\(other.name)", "error": "\(error)"])
            return nil
        }
        let theirs = answer.witness.map { id in answer.members.first { $0.id == id }?.name ?? "\(id)" }
        let ours = witness.map { id in initialPeers.first { $0.id == id }?.name ?? "\(id)" }
        guard answer.cluster != clusterID, theirs != ours else { return nil }
        return
            "member \(other.name) has \(theirs.map { "\($0) as the witness" } ?? "no witness"), this one was told of "
            + "\(ours ?? "none"): give every member of a new cluster the same --initial-witness; directories that were "
            + "begun otherwise must be emptied first"
    }
}
