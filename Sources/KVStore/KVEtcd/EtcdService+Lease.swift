// etcd's Lease service. TTLs are whole seconds. The remaining time is measured in log time, the store's replicated
// clock.
import KVCore
import KVReplica
import NetGRPC
import Protobuf
import Raft
import Synchronization

extension EtcdService {
    static let ttlSecondsMin: Int64 = 2
    static let ttlSecondsMax: Int64 = 9_000_000_000

    /// Grants a lease. Request fields: 1 TTL in seconds, 2 ID (0 lets the store choose).
    func grant(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let integers = try EtcdRequests.integerFields(message)
        let requestedSeconds = integers[1] ?? 0
        guard requestedSeconds <= Self.ttlSecondsMax else { throw EtcdStatus.leaseTTLTooLarge }
        let seconds = max(Self.ttlSecondsMin, requestedSeconds)
        let id = LeaseID(rawValue: integers[2] ?? 0)
        replyAsync(call) { [self] () async throws(GRPCStatus) in
            let lease = try await mappingErrors { () async throws(ProposeError) in
                try await replica.grantLease(id, ttlSeconds: seconds)
            }
            return ProtobufWriter.response(header()) { writer in
                writer.int64(2, lease.id.rawValue)
                writer.int64(3, lease.ttlSeconds)
            }
        }
    }

    /// Revokes a lease, unless it holds read-only keys (`readOnlyPrefix`).
    func revoke(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let id = LeaseID(rawValue: try EtcdRequests.integerFields(message)[1] ?? 0)
        replyAsync(call) { [self] () async throws(GRPCStatus) in
            if let prefix = configuration.readOnlyPrefix {
                let readOnlyRange = KeyRange.prefix(prefix)
                let (lease, _) = try await mappingErrors { () async throws(ProposeError) in try await replica.lease(id)
                }
                guard lease?.keys.contains(where: { readOnlyRange.contains($0) }) != true else {
                    throw EtcdStatus.readOnly
                }
            }
            let revision = try await mappingErrors { () async throws(ProposeError) in
                try await replica.revokeLease(id)
            }
            return ProtobufWriter.response(header(revision))
        }
    }

    /// Each message renews one lease; a lease that is gone is answered with lifetime 0. A client that has sent its last
    /// message still gets every answer.
    func keepAlive(_ call: GRPCServerCall) {
        let pending = PendingKeepAlives()
        call.onMessageWhileWritable { [self] message in
            do throws(GRPCStatus) {
                let id = LeaseID(rawValue: try EtcdRequests.integerFields(message)[1] ?? 0)
                pending.begin()
                Task { [self] in
                    await renew(call, id)
                    if pending.end() { call.finish() }
                }
            } catch { call.finish(error) }
        }
        call.onEnd { if pending.inputEnded() { call.finish() } }
    }

    private func renew(_ call: GRPCServerCall, _ id: LeaseID) async {
        // Ignores the token's age, because clients renew for days and reopen the stream with their first token.
        do throws(GRPCStatus) { try await authorize(call, AuthRequirement(), ignoresAge: true) } catch {
            return call.finish(error)
        }
        var seconds: Int64 = 0
        do throws(ProposeError) { seconds = try await replica.keepAlive(id) } catch {
            guard error == .refused(.leaseNotFound) else { return call.finish(EtcdStatus.status(error)) }
        }
        call.send(
            ProtobufWriter.response(header()) { writer in
                writer.int64(2, id.rawValue)
                writer.int64(3, seconds)
            })
    }

    /// Reports a lease's remaining seconds (-1 if it does not exist), its granted TTL and, on request, its keys.
    func timeToLive(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let integers = try EtcdRequests.integerFields(message)
        let id = LeaseID(rawValue: integers[1] ?? 0)
        let wantsKeys = (integers[2] ?? 0) != 0
        replyAsync(call) { [self] () async throws(GRPCStatus) in
            try await readBarrier()
            // `now` and the lease's deadline are log time in milliseconds.
            let (lease, now) = try await mappingErrors { () async throws(ProposeError) in try await replica.lease(id) }
            return ProtobufWriter.response(header()) { writer in
                writer.int64(2, id.rawValue)
                writer.int64(3, lease.map { max(0, $0.deadline - now) / 1000 } ?? -1)
                guard let lease else { return }
                writer.int64(4, lease.ttlMilliseconds / 1000)
                if wantsKeys { for key in lease.keys.sorted() { writer.byteArray(5, key.bytes) } }
            }
        }
    }

    func leases(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        replyAsync(call) { [self] () async throws(GRPCStatus) in
            try await readBarrier()
            let (leases, _) = try await mappingErrors { () async throws(ProposeError) in try await replica.leases() }
            return ProtobufWriter.response(header()) { writer in
                for lease in leases { writer.message(2) { $0.int64(1, lease.id.rawValue) } }
            }
        }
    }
}

/// Renewals of one stream that are not answered yet.
private final class PendingKeepAlives: Sendable {
    private let state = Mutex((inFlight: 0, hasInputEnded: false))

    func begin() { state.withLock { $0.inFlight += 1 } }

    /// Ends one keep-alive. Returns true if it was the last of a stream whose input has ended.
    func end() -> Bool {
        state.withLock { state in
            state.inFlight -= 1
            return state.hasInputEnded && state.inFlight == 0
        }
    }

    /// Records the end of the input. Returns true if no keep-alive is in flight.
    func inputEnded() -> Bool {
        state.withLock { state in
            state.hasInputEnded = true
            return state.inFlight == 0
        }
    }
}
