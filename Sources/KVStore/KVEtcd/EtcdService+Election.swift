// etcd's Election service. The oldest key under the election's name is the leader, and its value is the leader's
// proclamation. Observers get every proclamation; a slow observer gets only the latest.
import KVCore
import KVReplica
import NetGRPC
import Protobuf
import Raft

extension EtcdService {
    func handleElection(_ call: GRPCServerCall, _ method: Substring) {
        switch method {
        case "Campaign": serveAuthorized(call, campaign, needs: RequiredRights.candidate)
        case "Proclaim": serveAuthorized(call, proclaim, needs: RequiredRights.leader)
        case "Leader": serveAuthorized(call, electedLeader, needs: RequiredRights.observer)
        case "Observe": serveAuthorized(call, observe, needs: RequiredRights.observer)
        case "Resign": serveAuthorized(call, resign, needs: RequiredRights.leader)
        default: rejectUnknownMethod(call)
        }
    }

    /// Joins the election, and answers with a `LeaderKey` once the caller leads. Request fields: 1 name, 2 lease,
    /// 3 value.
    private func campaign(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let name = try EtcdRequests.bytes(1, message)
        let value = try EtcdRequests.bytes(3, message)
        let lease = try EtcdRequests.integerFields(message)[2] ?? 0
        let waiter = ChangeWaiter(replica, call)
        // The call may wait for long, so its request must not keep using the client's flow-control window.
        call.releaseInput()
        replyToLockOrElection(call) { [self] () async throws(GRPCStatus) in
            let (candidacy, registration, existing) = try await registerCandidate(name, lease: lease, value: value)
            // A repeated campaign with the same lease keeps its place and only updates its value.
            if let existing, existing.value != value {
                do throws(GRPCStatus) { _ = try await proclaim(candidacy, value) } catch {
                    withdraw(candidacy)
                    throw error
                }
            }
            guard await waitForTurn(candidacy, waiter) else {
                withdraw(candidacy)
                throw EtcdStatus.cancelled
            }
            return ProtobufWriter.response(header(registration.revision)) { writer in
                writer.message(2) { leader in
                    leader.byteArray(1, name)
                    leader.byteArray(2, candidacy.key.bytes)
                    leader.int64(3, candidacy.revision.rawValue)
                    leader.int64(4, candidacy.lease.rawValue)
                }
            }
        }
    }

    /// Changes the leader's value without a new election.
    private func proclaim(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let candidacy = try leaderKey(message)
        let value = try EtcdRequests.bytes(2, message)
        replyToLockOrElection(call) { [self] () async throws(GRPCStatus) in
            var candidacy = candidacy
            candidacy.lease = try await existingOrNewLease(candidacy.lease.rawValue)
            return ProtobufWriter.response(header(try await proclaim(candidacy, value).revision))
        }
    }

    /// Writes the value to the candidate's key. Throws if that key was deleted or created anew.
    private func proclaim(_ candidacy: EtcdCandidacy, _ value: [UInt8]) async throws(GRPCStatus) -> TxnResult {
        let result = try await transact(
            Txn(
                compares: [candidacy.hasSameCreateRevision],
                success: [.put(candidacy.key, value, lease: candidacy.lease)]))
        guard result.succeeded else { throw EtcdStatus.notElected }
        return result
    }

    private func resign(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let candidacy = try leaderKey(message)
        replyToLockOrElection(call) { [self] () async throws(GRPCStatus) in
            ProtobufWriter.response(header(try await resign(candidacy).revision))
        }
    }

    private func resign(_ candidacy: EtcdCandidacy) async throws(GRPCStatus) -> TxnResult {
        try await transact(Txn(compares: [candidacy.hasSameCreateRevision], success: [.delete(candidacy.key)]))
    }

    /// Decodes the `LeaderKey` in field 1 of a request: 1 name, 2 key, 3 revision, 4 lease.
    private func leaderKey(_ message: [UInt8]) throws(GRPCStatus) -> EtcdCandidacy {
        guard let body = try EtcdRequests.message(1, message) else { throw EtcdStatus.noLeaderKey }
        let key = Key(try EtcdRequests.bytes(2, body))
        guard !key.bytes.isEmpty else { throw EtcdStatus.withoutCode(EtcdStatus.emptyKey) }
        let integers = try EtcdRequests.integerFields(body)
        return EtcdCandidacy(
            prefix: EtcdCandidacy.prefix(try EtcdRequests.bytes(1, body)), key: key,
            revision: Revision(integers[3] ?? 0), lease: LeaseID(rawValue: integers[4] ?? 0))
    }
}

// MARK: Observers

extension EtcdService {
    /// Serves the `Leader` call: answers with the current leader's key and value.
    private func electedLeader(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let prefix = EtcdCandidacy.prefix(try EtcdRequests.bytes(1, message))
        replyToLockOrElection(call) { [self] () async throws(GRPCStatus) in
            try await readBarrier()
            let view = replica.view()
            guard let leader = EtcdService.owner(prefix, view) else { throw EtcdStatus.nobodyElected }
            return leaderResponse(leader, view.revision)
        }
    }

    private func leaderResponse(_ leader: KeyValue, _ revision: Revision) -> [UInt8] {
        ProtobufWriter.response(header(revision)) { $0.record(2, leader) }
    }

    private func observe(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let prefix = EtcdCandidacy.prefix(try EtcdRequests.bytes(1, message))
        let waiter = ChangeWaiter(replica, call)
        call.releaseInput()
        Task { [self] in
            do throws(GRPCStatus) {
                try await readBarrier()
                var isOpen = true
                while isOpen { isOpen = await streamProclamations(prefix, call, waiter) }
            } catch { call.finish(error) }
        }
    }

    /// Sends the proclamations of the current leader until its leadership ends, or waits for a leader. Returns false
    /// if the call is closed, and true if the caller must call again to look up the leader anew.
    private func streamProclamations(_ prefix: Key, _ call: GRPCServerCall, _ waiter: ChangeWaiter) async -> Bool {
        let view = replica.view()
        guard mayObserve(prefix, call) else { return false }
        guard let leader = EtcdService.owner(prefix, view) else {
            return await waiter.nextChanges(.prefix(prefix), after: view.revision) != nil
        }
        call.send(leaderResponse(leader, view.revision))
        var lastSentRevision = view.revision
        while let events = await waiter.nextChanges(KeyRange(leader.key), after: lastSentRevision) {
            guard mayObserve(prefix, call) else { return false }
            // The client is too slow: it gets the latest value when it can take it.
            guard call.isWritable else { return await waitUntilWritable(call) }
            for event in events {
                // The deletion of the key ends this leadership.
                guard event.kind == .put else { return true }
                lastSentRevision = event.current.modRevision
                call.send(leaderResponse(event.current, lastSentRevision))
            }
            // The watch was interrupted, so the caller must read the keys again.
            if events.isEmpty { return true }
        }
        return false
    }

    /// Returns false, and ends the call, if the observer may no longer read the election's keys.
    private func mayObserve(_ prefix: Key, _ call: GRPCServerCall) -> Bool {
        guard
            let refused = permissionError(
                call, AuthRequirement(reads: [.prefix(prefix)]), replica.auth, ignoresAge: true)
        else {
            return true
        }
        call.finish(refused)
        return false
    }

    /// Waits until the client can take more. Returns false if the call was closed instead.
    private func waitUntilWritable(_ call: GRPCServerCall) async -> Bool {
        await withUnsafeContinuation { (continuation: UnsafeContinuation<Void, Never>) in
            call.onWritable { continuation.resume() }
        }
        return !call.isClosed
    }
}
