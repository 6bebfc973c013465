// A member's first steps once it runs: it publishes its name and client URLs in the directory (the replicated list of
// members). A temporary learner also asks for promotion when it has caught up. A witness publishes nothing: it cannot
// write, and serves no clients.
import KVCore
import Logging
import Raft

extension Replica {
    /// Publishes this member's name and client URLs, and promotes a temporary learner. Retries until that has succeeded
    /// or the replica ends.
    package func settleIn(clientURLs: [String]) async {
        while !loop.isMailboxClosed {
            if await isUpToDate(), await hasSettled(clientURLs) { return }
            do { try await Task.sleep(for: .milliseconds(50)) } catch { return }
        }
    }

    /// True once this member has applied all committed entries. An update that is based on an older directory would
    /// undo the changes of other members. Always true for a witness, which updates nothing.
    private func isUpToDate() async -> Bool {
        guard !configuration.raft.isWitness else { return true }
        do throws(ProposeError) { try await barrier() } catch { return false }
        return true
    }

    /// This member's entry in the directory; nil until the leader has written the entry. The member must not update the
    /// entry before then, because the leader's write would overwrite the update.
    private func entered() async -> Member? {
        let id = configuration.id
        guard !configuration.raft.isWitness else { return await directory().first { $0.id == id } }
        return await loop.call(orElse: nil) { $0.core.state.members[id] }
    }

    private func hasSettled(_ clientURLs: [String]) async -> Bool {
        let status = status
        guard status.leader != nil, let here = status.members.first(where: { $0.id == configuration.id }),
            let known = await entered()
        else { return false }
        do throws(ProposeError) {
            if !configuration.raft.isWitness,
                known.name != configuration.name || known.clientURLs != clientURLs
            {
                var told = known
                told.name = configuration.name
                told.clientURLs = clientURLs
                try await updateMember(told)
            }
            if here.role == .learner, !here.staysLearner { try await promoteMember(configuration.id) }
            // Removes this member's earlier IDs. They remain after the promotion only if the leader runs an older Tern
            // version.
            let id = configuration.id
            for replaced in await loop.call(orElse: [], { $0.core.replaced(by: id) }) {
                try await removeMember(replaced)
            }
            return true
        } catch {
            configuration.logger.debug("not settled yet", metadata: ["error": "\(error)"])
            return false
        }
    }
}
