// The one client of a store's etcd interface: that of a master, of `tern kv` or of etcd itself. The numbers of fields
// are those of etcd's rpc.proto, and stand only in this type. Each call has a connection of its own.
import API
import Identity
import KVCore
import KVEtcd
import Machine
import NIOCore
import NIOPosix
import NetGRPC
import NetPKI
import Program
import Protobuf

package struct StoreClient: Sendable {
    package struct Member: Hashable, Sendable {
        package var id: UInt64 = 0
        /// Empty until the member has started.
        package var name: String = ""
        package var peerURL: String = ""
        package var isLearner: Bool = false
        package var isWitness: Bool = false
    }

    /// The beginning of every answer.
    struct Header {
        var cluster: UInt64 = 0
        var member: UInt64 = 0
        var revision: Revision = .zero
    }

    package struct Failure: Error, CustomStringConvertible {
        let address: String
        let status: GRPCStatus

        /// Whether the request never reached the store.
        var isUnreachable: Bool { status.code == .unavailable && !status.mayHaveRun }

        package var description: String {
            guard isUnreachable else { return "the store at \(address) says: \(status.message)" }
            let cause = status.message.split(separator: ": ").last.map(String.init) ?? status.message
            return "no store answers at \(address) (\(cause)): start it, or name another one with --endpoint"
        }
    }

    private let host: String
    private let port: Int
    private let tls: ClientTLS?
    private let timeout: TimeAmount?
    /// If true, a snapshot has every write that was acknowledged before it was asked for.
    var hasMajority: Bool = false

    init(host: String, port: Int, tls: ClientTLS?, timeout: TimeAmount? = nil) {
        (self.host, self.port, self.tls, self.timeout) = (host, port, tls, timeout)
    }

    /// `tls` is asked only for an `https` URL. A URL without a scheme is `http`.
    package init(url text: String, tls: () throws -> ClientTLS) throws {
        guard let url = EtcdURL(text.contains("://") ? text : "http://" + text) else {
            throw CommandFailure.usage("--endpoint is malformed: \(text)")
        }
        self.init(host: url.host, port: url.port, tls: url.isSecure ? try tls() : nil)
    }

    /// A master's store. `identity` is the directory with the cluster's CAs and keys.
    package init(url: String, identity: String) throws {
        try self.init(url: url) {
            let keys = try ClusterIdentity(existing: identity)
            return try ClientTLS(
                trustRootsPEM: keys.storeCA.certificatePEM,
                identity: try TLSIdentity(try keys.storeClientCertificate(name: Administrator.name)), alpn: ["h2"])
        }
    }

    /// Runs `body` with the store of each master in turn, until one succeeds. `action` names it in the error.
    static func withAnyMaster(
        _ hosts: [String], port: String, identity: String, to action: String, _ body: (StoreClient) async throws -> Void
    ) async throws {
        var reason = "no master was named"
        for host in hosts {
            do {
                return try await body(try StoreClient(url: "https://\(host.bracketed):\(port)", identity: identity))
            } catch let failure as Failure {
                let advice = failure.isUnreachable ? ". Their firewalls must let in TCP port \(port)" : ""
                reason = "\(host): \(failure.status.message)\(advice)"
            }
        }
        throw CommandFailure("the masters do not \(action): \(reason)")
    }

    // MARK: - The state

    /// The cluster's ID and its revision, as confirmed by a majority.
    func position() async throws -> Header { try Self.header(try await call("KV/Range") { $0.string(1, "/") }) }

    /// The ID of the member that answers. It needs no majority.
    func memberID() async throws -> UInt64 { try Self.header(try await call("Maintenance/Status") { _ in }).member }

    /// The file has a temporary name until it is complete.
    package func saveSnapshot(to file: String) async throws {
        if hasMajority { _ = try await position() }
        try await withChannel { channel in
            let call = try await channel.serverStream("/etcdserverpb.Maintenance/Snapshot", [])
            let partial = try PartialFile(file)
            while let message = try await call.next() {
                var reader = ProtobufReader(message)
                while try reader.next() { if reader.field == 3 { try partial.append(try reader.byteArray()) } }
            }
            try partial.finish()
        }
    }

    // MARK: - Members

    /// Without `isConfirmed`, the member answers from its own state.
    package func members(isConfirmed: Bool = false) async throws -> [Member] {
        try Self.members(in: try await call("Cluster/MemberList") { $0.bool(1, isConfirmed) })
    }

    /// Returns the new member's ID.
    @discardableResult
    func addMember(peerURL: String, isLearner: Bool = false, isWitness: Bool = false) async throws -> UInt64 {
        let response = try await call("Cluster/MemberAdd") { request in
            request.strings(1, [peerURL])
            request.bool(2, isLearner)
            request.bool(EtcdService.witnessField, isWitness)
        }
        return try Self.members(in: response).first?.id ?? 0
    }

    func removeMember(_ id: UInt64) async throws { try await call("Cluster/MemberRemove") { $0.uint64(1, id) } }

    func promoteMember(_ id: UInt64) async throws { try await call("Cluster/MemberPromote") { $0.uint64(1, id) } }

    func moveMember(_ id: UInt64, to peerURL: String) async throws {
        try await call("Cluster/MemberUpdate") { request in
            request.uint64(1, id)
            request.strings(2, [peerURL])
        }
    }

    /// The members in field 2 of an answer.
    private static func members(in response: ProtobufReader) throws -> [Member] {
        var (response, members): (ProtobufReader, [Member]) = (response, [])
        while try response.next() {
            guard response.field == 2 else { continue }
            var (fields, member) = (try response.message(), Member())
            while try fields.next() {
                switch fields.field {
                case 1: member.id = try fields.uint64()
                case 2: member.name = try fields.string()
                case 3: member.peerURL = try fields.string()
                case 5: member.isLearner = try fields.bool()
                case EtcdService.witnessField: member.isWitness = try fields.bool()
                default: break
                }
            }
            members.append(member)
        }
        return members
    }

    // MARK: - Calls

    static func header(_ response: ProtobufReader) throws -> Header {
        var (response, header) = (response, Header())
        while try response.next() {
            guard response.field == 1 else { continue }
            var fields = try response.message()
            while try fields.next() {
                switch fields.field {
                case 1: header.cluster = try fields.uint64()
                case 2: header.member = try fields.uint64()
                case 3: header.revision = Revision(try fields.int64())
                default: break
                }
            }
        }
        return header
    }

    @discardableResult
    func call(_ method: String, _ build: (inout ProtobufWriter) -> Void) async throws -> ProtobufReader {
        var request = ProtobufWriter()
        build(&request)
        return try await withChannel {
            ProtobufReader(try await $0.unary("/etcdserverpb.\(method)", request.bytes, timeout: timeout))
        }
    }

    private func withChannel<Value>(_ body: (GRPCChannel) async throws -> Value) async throws -> Value {
        let channel = GRPCChannel(
            target: .tcp(host: host, port: port, tls: tls), group: MultiThreadedEventLoopGroup.singleton)
        do {
            let value = try await body(channel)
            await channel.close()
            return value
        } catch {
            await channel.close()
            throw (error as? GRPCStatus).map { Failure(address: "\(host.bracketed):\(port)", status: $0) } ?? error
        }
    }
}
