// Requests built by hand, and their results: the status of a refusal, or the fields of an answer.
import KVCore
import KVEtcd
import KVReplica
import NIOCore
import NetGRPC
import Protobuf
import Raft
import TestSupport
import Testing

/// A request's bytes.
func request(_ build: (inout ProtobufWriter) -> Void) -> [UInt8] {
    var writer = ProtobufWriter()
    build(&writer)
    return writer.bytes
}

/// A message's integer fields, and its other fields' bytes; repeated ones in order.
struct Fields {
    private(set) var numbers: [UInt32: Int64] = [:]
    private(set) var bodies: [UInt32: [[UInt8]]] = [:]

    init(_ message: [UInt8]) throws {
        var reader = ProtobufReader(message)
        while try reader.next() {
            if reader.wireType == .bytes {
                bodies[reader.field, default: []].append(try reader.byteArray())
            } else {
                numbers[reader.field] = try reader.int64()
            }
        }
    }

    subscript(_ field: UInt32) -> Int64 { numbers[field] ?? 0 }
    func texts(_ field: UInt32) -> [String] { (bodies[field] ?? []).map { String(decoding: $0, as: UTF8.self) } }
    func messages(_ field: UInt32) throws -> [Fields] { try (bodies[field] ?? []).map { try Fields($0) } }
}

extension Face {
    @discardableResult
    func ask(_ method: String, _ message: [UInt8] = []) async throws -> Fields {
        try Fields(try await answer(method, message))
    }

    /// The status of a refused call.
    func refusal(_ method: String, _ message: [UInt8] = []) async -> GRPCStatus? {
        do throws(GRPCStatus) {
            let call = try await channel.serverStream("/\(method)", message, timeout: .seconds(300))
            while try await call.next() != nil {}
            return nil
        } catch { return error }
    }

    /// The kinds of alarms that this member reports.
    func alarms(kind: Int64 = 0) async throws -> [Int64] {
        let answer = try await ask("etcdserverpb.Maintenance/Alarm", request { $0.int64(3, kind) })
        let members = try answer.messages(2)
        return members.map { $0[1] == Int64(bitPattern: replica.configuration.id.rawValue) ? $0[2] : -1 }
    }

    func errors() async throws -> [String] { try await ask("etcdserverpb.Maintenance/Status").texts(8) }
}

extension Face {
    /// Returns when the replica has handled all inputs that were posted before.
    func afterInputs() async {
        await withCheckedContinuation { (waiting: CheckedContinuation<Void, Never>) in
            replica.afterInputs { waiting.resume() }
        }
    }

    /// The faces of all members of a cluster of three. Steady: the leader keeps its role while it lives, however late
    /// its threads are.
    static func three(isSteady: Bool = false, hasUsers: Bool = false) async throws -> [Face] {
        let peers = (1...3).map {
            PeerAddress(id: PeerID(UInt64($0)), name: "m\($0)", host: "127.0.0.1", port: FreePort.take())
        }
        var faces: [Face] = []
        for me in peers {
            faces.append(
                try await Face(isSettled: false) { configuration in
                    configuration.id = me.id
                    configuration.name = me.name
                    configuration.clusterID = 1
                    configuration.configuredClusterID = 1
                    configuration.initialPeers = peers
                    configuration.listenPort = me.port
                    if hasUsers { configuration.versionWanted = EntryFormat.auth }
                    guard isSteady else { return }
                    configuration.raft.electionTicksMin = 30_000
                    configuration.raft.electionTicksMax = 30_001
                    configuration.raft.saveStallTicks = 30_000
                } etcd: {
                    if hasUsers { $0.allowUsers() }
                })
        }
        if isSteady { try await faces[0].lead() }
        for face in faces {
            try await eventually("all are known") { face.replica.members().allSatisfy { !$0.clientURLs.isEmpty } }
        }
        return faces
    }

    /// Makes a member of a cluster without a leader the leader.
    private func lead() async throws {
        var wait = Duration.milliseconds(20)
        try await eventually("it leads") {
            // The other members may not have started yet.
            await replica.campaign()
            try await Task.sleep(for: wait)
            wait = min(wait * 2, .seconds(5))
            return replica.status.role == .leader
        }
    }

    static func end(_ faces: [Face]) async throws { for face in faces { try await face.end() } }

    /// The leader, once all members agree on it.
    static func leader(_ faces: [Face]) async throws -> Face {
        var found: Face?
        try await eventually("all know the leader") {
            found = faces.first { $0.replica.status.role == .leader }
            return found != nil
                && faces.allSatisfy { $0.replica.status.leader == found?.replica.configuration.id }
        }
        return try #require(found)
    }
}
