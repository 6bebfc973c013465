// A member's first steps once it runs: it publishes its name and client URLs in the directory (the replicated list of
// members). A temporary learner also asks for promotion when it has caught up. A witness publishes nothing: it cannot
// write, and serves no clients.
import KVCore
import Logging
import Raft

extension Replica {
    /// Publishes this member's name and client URLs, and promotes a temporary learner. Retries until that has succeeded
    /// or the replica ends.
    package func completeJoin(clientURLs: [String]) async {
        while !loop.isMailboxClosed {
            if await isUpToDate(), await tryToCompleteJoin(clientURLs) { return }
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
    private func ownEntry() async -> Member? {
        let id = configuration.id
        guard !configuration.raft.isWitness else { return await directory().first { $0.id == id } }
        return await loop.call(orElse: nil) { $0.core.state.members[id] }
    }

    /// Makes one attempt at the steps of `completeJoin`, and returns whether all of them are done.
    private func tryToCompleteJoin(_ clientURLs: [String]) async -> Bool {
        let status = status
        guard status.leader != nil, let ownStatus = status.members.first(where: { $0.id == configuration.id }),
            let entry = await ownEntry()
        else { return false }
        do throws(ProposeError) {
            if !configuration.raft.isWitness,
                entry.name != configuration.name || entry.clientURLs != clientURLs
            {
                var updated = entry
                updated.name = configuration.name
                updated.clientURLs = clientURLs
                try await updateMember(updated)
            }
            // `staysLearner` marks a permanent learner; any other learner is temporary.
            if ownStatus.role == .learner, !ownStatus.staysLearner { try await promoteMember(configuration.id) }
            return true
        } catch {
            configuration.logger.debug("joining is not complete yet", metadata: ["error": "\(error)"])
            return false
        }
    }
}
