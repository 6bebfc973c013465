// etcd's Lock service. The oldest key under a lock's name holds the lock, and unlocking deletes that key.
import KVCore
import KVReplica
import NetGRPC
import Protobuf
import Raft

extension EtcdService {
    func handleLock(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "Lock": serveAuthorized(call, lock, needs: RequiredRights.candidate)
        case "Unlock": serveAuthorized(call, unlock, needs: RequiredRights.unlock)
        default: rejectUnknownMethod(call)
        }
    }

    /// Waits until the caller holds the lock, and answers with the key that `unlock` takes.
    private func lock(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        // Request fields: 1 name, 2 lease (0 asks for a new one).
        let name = try EtcdRequests.bytes(1, message)
        let lease = try EtcdRequests.integerFields(message)[2] ?? 0
        let waiter = ChangeWaiter(replica, call)
        // The call may wait for long, so its request must not keep using the client's flow-control window.
        call.releaseInput()
        replyToLockOrElection(call) { [self] () async throws(GRPCStatus) in
            let (candidacy, registration, _) = try await registerCandidate(name, lease: lease, value: [])
            let mustWait = EtcdService.owner(candidacy.prefix, replica.view())?.key != candidacy.key
            guard await waitForTurn(candidacy, waiter) else {
                withdraw(candidacy)
                throw EtcdStatus.cancelled
            }
            var revision = registration.revision
            if mustWait {
                // The caller's lease may have expired while it waited, so its key must be checked again.
                do throws(GRPCStatus) { try await readBarrier() } catch {
                    withdraw(candidacy)
                    throw error
                }
                let view = replica.view()
                guard view.get(candidacy.key)?.createRevision == candidacy.revision else {
                    throw EtcdStatus.sessionExpired
                }
                revision = view.revision
            }
            return ProtobufWriter.response(header(revision)) { $0.byteArray(2, candidacy.key.bytes) }
        }
    }

    private func unlock(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let key = Key(try EtcdRequests.bytes(1, message))
        replyToLockOrElection(call) { [self] () async throws(GRPCStatus) in
            guard !key.bytes.isEmpty else { throw EtcdStatus.emptyKey }
            let result = try await transact(Txn(success: [.delete(key)]))
            return ProtobufWriter.response(header(result.revision))
        }
    }
}
