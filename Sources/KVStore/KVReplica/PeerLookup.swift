// Peer-port requests from members that are not yet part of the cluster. With `PeerLookup` a joining member finds the
// cluster's ID and its own, by its address.
import KVCore
import Logging
import NIOCore
import NIOPosix
import NIOSSL
import NetPKI
import Raft

/// The request for the cluster's ID and members. It is sent as the first frame, in place of `PeerHello`.
package struct PeerLookup: Hashable {
    private static let magic: UInt64 = 0x7465_726e_6b76_1001
    /// The cluster ID that the requester derived from its flags. The cluster's actual ID may differ from it.
    var cluster: UInt64

    package init(cluster: UInt64) { self.cluster = cluster }

    static func isRequest(_ bytes: [UInt8]) -> Bool { frameStarts(bytes, with: magic) }

    package init(question bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        guard try reader.fixed() == Self.magic, try reader.fixed() == PeerProtocol.version else { throw DecodeError() }
        cluster = try reader.fixed()
        guard reader.isAtEnd else { throw DecodeError() }
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter()
        for word in [Self.magic, PeerProtocol.version, cluster] { writer.put(fixed: word) }
        return writer.bytes
    }

    /// Whether a connection's first frame begins with this magic number, which identifies the type of request.
    static func frameStarts(_ bytes: [UInt8], with magic: UInt64) -> Bool {
        var reader = ByteReader(bytes)
        do throws(DecodeError) { return try reader.fixed() == magic } catch { return false }
    }

    /// Prefixes the bytes with their four-byte length.
    static func frame(_ bytes: [UInt8]) -> ByteBuffer {
        var buffer = ByteBuffer()
        buffer.writeInteger(UInt32(clamping: bytes.count))
        buffer.writeBytes(bytes)
        return buffer
    }
}

/// The response to `PeerLookup`: the cluster's ID, its members and its witness.
package struct PeerDirectory: Hashable, Sendable {
    package var cluster: UInt64
    package var members: [Member]
    package var witness: PeerID?

    package init(cluster: UInt64, members: [Member], witness: PeerID? = nil) {
        self.cluster = cluster
        self.members = members
        self.witness = witness
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter()
        writer.put(fixed: cluster)
        writer.put(list: members) { $0.put($1) }
        // The witness comes last and is omitted if there is none.
        if let witness { writer.put(fixed: witness.rawValue) }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        cluster = try reader.fixed()
        members = try reader.list { (r: inout ByteReader) throws(DecodeError) in try r.member() }
        witness = reader.isAtEnd ? nil : PeerID(try reader.fixed())
        guard reader.isAtEnd else { throw DecodeError() }
    }
}

extension PeerDirectory {
    /// Asks one peer; throws when it does not answer in time or refuses.
    package static func ask(
        host: String, port: Int, cluster: UInt64, tls: PeerTLS?, group: any EventLoopGroup, seconds: Int64 = 3
    ) async throws -> PeerDirectory {
        let question = PeerLookup(cluster: cluster).encode()
        do {
            return try PeerDirectory(
                decoding: try await PeerLookup.ask(
                    question, host: host, port: port, tls: tls, group: group, seconds: seconds))
        } catch PeerProtocolError.refusedToAnswer {
            throw PeerProtocolError.rejected(
                "it refused to answer: its cluster was probably founded with another --initial-cluster-token")
        }
    }
}

extension PeerLookup {
    /// Opens a connection, sends one request frame, and returns the response frame.
    static func ask(
        _ question: [UInt8], host: String, port: Int, tls: PeerTLS?, group: any EventLoopGroup, seconds: Int64
    ) async throws -> [UInt8] {
        let loop = group.next()
        let answer = loop.makePromise(of: [UInt8].self)
        let clientTLS = try tls.map { tls in
            let identity = try TLSIdentity(certificatePEM: tls.certificatePEM, keyPEM: tls.keyPEM)
            return try ClientTLS(
                trustRootsPEM: tls.authorityPEM, identity: identity, alpn: [], rules: tls.rules)
        }
        let timeout = loop.scheduleTask(in: .seconds(seconds)) { answer.fail(PeerProtocolError.rejected("no answer")) }
        let bootstrap = ClientBootstrap(group: loop).connectTimeout(.seconds(seconds)).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                if let clientTLS { try channel.pipeline.syncOperations.addHandler(clientTLS.makeHandler(host: host)) }
                try channel.pipeline.syncOperations.addHandler(
                    FrameReader(
                        onFrame: { answer.succeed($0) }, onBatchEnd: {},
                        onEnd: { answer.fail($0 ?? PeerProtocolError.refusedToAnswer) }))
            }
        }
        let channel: any Channel
        do { channel = try await bootstrap.connect(host: host, port: port).get() } catch {
            timeout.cancel()
            answer.fail(error)
            return try await answer.futureResult.get()
        }
        channel.writeAndFlush(frame(question), promise: nil)
        defer {
            timeout.cancel()
            channel.close(promise: nil)
        }
        return try await answer.futureResult.get()
    }
}
