// SPDY/3.1: frames and header blocks against a small server of our own, and the dictionary's checksum (the one that
// containerd's own library uses).
import Foundation
import NIOCore
import NetGRPC
import NetHTTP
import NetPKI
import Synchronization
import TestSupport
import Testing

struct SPDYTests {
    @Test(.enabled(if: CRIProbe.socket != nil, "needs root and a containerd in TERN_TEST_RUNTIME"))
    func `containerd's streaming server runs a command over SPDY and gets the end of its input`() async throws {
        let channel = GRPCChannel(target: .unix(path: try #require(CRIProbe.socket)), group: testGroup)
        let probe = CRIProbe(channel: channel)
        let (sandbox, container) = try await probe.run(image: "tern.local/tools:1")
        do {
            try await catOverSPDY(try await probe.execURL(container: container, command: ["cat"]))
        } catch {
            try await probe.remove(sandbox: sandbox)
            throw error
        }
        try await probe.remove(sandbox: sandbox)
        await channel.close()
    }

    private func catOverSPDY(_ url: String) async throws {
        let client = HTTPClient(configuration: HTTPClientConfiguration(), group: testGroup)
        var request = try HTTPClientRequest(method: "POST", url: url)
        request.headers = [
            ("connection", "Upgrade"), ("upgrade", "SPDY/3.1"), ("x-stream-protocol-version", "v4.channel.k8s.io")
        ]
        let answer = try await client.upgrade(request)
        #expect(answer.status == 101, "\(answer.status) \(String(buffer: answer.body))")
        let raw = try #require(answer.connection)
        let session = try #require(await SPDYSession.start(on: raw))
        let error = try #require(session.open([("streamtype", "error")]))
        let stdin = try #require(session.open([("streamtype", "stdin")]))
        let stdout = try #require(session.open([("streamtype", "stdout")]))
        let (out, status, ends) = (Collector(), Collector(), Counter())
        stdout.onReceive { out.append($0) }
        error.onReceive { status.append($0) }
        stdout.onEnd { ends.increment() }
        error.onEnd { ends.increment() }
        stdin.send(ByteBuffer(string: "hello through SPDY\n"))
        stdin.finishSending()
        try await eventually { ends.value == 2 }
        #expect(out.text == "hello through SPDY\n")
        #expect(status.text.contains("Success"), "\(status.text)")
        session.close()
    }

    @Test func `a hostile peer ends the session, not the process`() async throws {
        try await withServer(service: { _, response in
            response.upgradeToRaw(status: 101, headers: [("connection", "Upgrade"), ("upgrade", "SPDY/3.1")]) { raw in
                raw.onReceive { _ in
                    raw.send(ByteBuffer(bytes: [0x80, 3, 0, 2, 0, 0, 0, 8, 0, 0, 0, 1, 0xFF, 0xFF, 0xFF, 0xFF]))
                }
            }
        }) { port in
            let client = HTTPClient(configuration: HTTPClientConfiguration(), group: testGroup)
            var request = HTTPClientRequest(
                method: "POST", endpoint: HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: false), target: "/")
            request.headers = [("connection", "Upgrade"), ("upgrade", "SPDY/3.1")]
            let raw = try #require(try await client.upgrade(request).connection)
            let session = try #require(await SPDYSession.start(on: raw))
            let closes = Counter()
            session.onClose { closes.increment() }
            let stream = try #require(session.open([("streamtype", "stdin")]))
            stream.onEnd { closes.increment() }
            try await eventually { closes.value == 2 }
            #expect(session.open([]) == nil)
        }
    }

    /// Holds a stream whose callbacks hold it in turn, as the bridges of exec and port-forward do.
    private final class StreamOwner: Sendable {
        private let stream: SPDYStream
        private let releases: Counter

        init(_ stream: SPDYStream, _ releases: Counter) {
            (self.stream, self.releases) = (stream, releases)
            stream.onReceive { _ in self.stream.finishSending() }
            stream.onEnd { self.stream.finishSending() }
        }

        deinit { releases.increment() }
    }

    @Test func `a stream that has ended or was reset frees its owner`() async throws {
        try await withServer(service: { _, response in
            response.upgradeToRaw(status: 101, headers: [("connection", "Upgrade"), ("upgrade", "SPDY/3.1")]) { raw in
                raw.onInputClosed { raw.close() }
                raw.onReceive { _ in }
            }
        }) { port in
            let client = HTTPClient(configuration: HTTPClientConfiguration(), group: testGroup)
            var request = HTTPClientRequest(
                method: "POST", endpoint: HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: false), target: "/")
            request.headers = [("connection", "Upgrade"), ("upgrade", "SPDY/3.1")]
            let raw = try #require(try await client.upgrade(request).connection)
            let session = try #require(await SPDYSession.start(on: raw))
            let streams: [SPDYStream] = (0..<3).compactMap { _ in session.open([("streamtype", "stdout")]) }
            try #require(streams.count == 3)
            let releases = Counter()
            for stream in streams[..<2] { _ = StreamOwner(stream, releases) }
            streams[0].reset()
            try await eventually("the reset frees its owner") { releases.value == 1 }
            session.close()
            try await eventually("the session's end frees its owner") { releases.value == 2 }
            _ = StreamOwner(streams[2], releases)
            try await eventually("an owner that comes after the end is freed") { releases.value == 3 }
        }
    }
}
