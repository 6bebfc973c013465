// The gRPC health service (grpc.health.v1). A member is SERVING while its reads are being confirmed. The status is
// polled every 100 ms, so watchers may miss a shorter change.
import KVReplica
import NetGRPC
import Protobuf
import Synchronization

extension EtcdService {
    /// The prefix of the names of etcd's gRPC services.
    private static let knownPrefix = "etcdserverpb."

    /// Whether the request names one of etcd's services, or, with an empty name, the whole server.
    private func namesKnownService(_ message: [UInt8]) throws(GRPCStatus) -> Bool {
        let name = try EtcdRequests.strings(1, message).first ?? ""
        return name.isEmpty || name.hasPrefix(Self.knownPrefix)
    }

    func health(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        guard try namesKnownService(message) else { throw EtcdStatus.unknownService }
        call.reply(HealthWatch.ServingStatus(replica.status).bytes)
    }

    /// Serves the health `Watch` call. For an unknown service it reports that and keeps the stream open.
    func watchHealth(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        guard try namesKnownService(message) else { return call.send(HealthWatch.ServingStatus.unknownService.bytes) }
        healthWatch.add(call)
    }
}

/// The open `Watch` calls. Checks the status only while there are any.
final class HealthWatch: Sendable {
    /// The values are those of gRPC's `HealthCheckResponse`.
    enum ServingStatus: Int64, Sendable {
        case serving = 1
        case notServing = 2
        case unknownService = 3

        init(_ status: ReplicaStatus) { self = status.interruption == nil ? .serving : .notServing }

        /// The encoded response.
        var bytes: [UInt8] {
            var writer = ProtobufWriter()
            writer.int64(1, rawValue)
            return writer.bytes
        }
    }
    private struct Watcher {
        var call: GRPCServerCall
        var lastSent: ServingStatus
    }
    private struct State {
        var watchers: [ObjectIdentifier: Watcher] = [:]
        var isPolling = false
    }
    private static let pollInterval = Duration.milliseconds(100)
    private let replica: Replica
    private let state = Mutex(State())

    init(_ replica: Replica) { self.replica = replica }

    func add(_ call: GRPCServerCall) {
        let status = ServingStatus(replica.status)
        call.send(status.bytes)
        let key = ObjectIdentifier(call)
        let mustStartPolling = state.withLock { state in
            state.watchers[key] = Watcher(call: call, lastSent: status)
            defer { state.isPolling = true }
            return !state.isPolling
        }
        call.onClose { [weak self] in _ = self?.state.withLock { $0.watchers.removeValue(forKey: key) } }
        guard mustStartPolling else { return }
        Task { [weak self] in
            while self?.notifyWatchers() == true {
                do { try await Task.sleep(for: Self.pollInterval) } catch { return }
            }
        }
    }

    /// Sends the current health to each watcher that has not seen it. Returns false if no watcher is left.
    private func notifyWatchers() -> Bool {
        let status = ServingStatus(replica.status)
        let (isWatched, calls) = state.withLock { state -> (Bool, [GRPCServerCall]) in
            guard !state.watchers.isEmpty else {
                state.isPolling = false
                return (false, [])
            }
            let keys = state.watchers.filter { $0.value.lastSent != status }.map(\.key)
            for key in keys { state.watchers[key]?.lastSent = status }
            return (true, keys.compactMap { state.watchers[$0]?.call })
        }
        for call in calls { call.send(status.bytes) }
        return isWatched
    }
}
