// Passes requests on to the masters as the user who sent them: a token stays in its header, and a verified certificate
// is replaced by one with the same subject. It never lends a request credentials.
import NIOCore
import NIOHTTP1
import NIOPosix
import NetHTTP
import NetPKI
import Synchronization

final class Upstream: Sendable {
    private static let usersMax: Int = 256
    /// The headers of one connection (RFC 9110 §7.6.1). Compression would hide the objects from the proxy.
    private static let ownHeaders: Set<String> = [
        "connection", "keep-alive", "te", "transfer-encoding", "upgrade", "host", "content-length", "expect", "date",
        "accept-encoding"
    ]

    let http: HTTPClient
    private let endpoint: HTTPEndpoint
    private let authority: CertificateAuthority
    private let users: Mutex<[[String]: ClientTLS]> = Mutex([:])

    init(port: Int, authority: CertificateAuthority) throws {
        self.authority = authority
        endpoint = HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: true)
        var configuration = HTTPClientConfiguration(tls: try ClientTLS(trustRootsPEM: authority.certificatePEM))
        (configuration.responseTimeout, configuration.connectTimeout) = (.minutes(2), .seconds(30))
        configuration.pingTimeout = .seconds(30)
        http = HTTPClient(configuration: configuration, group: MultiThreadedEventLoopGroup.singleton)
    }

    static func passed(_ headers: HTTPHeaders, isUpgrade: Bool = false) -> [(String, String)] {
        let dropped = isUpgrade ? ownHeaders.subtracting(["connection", "upgrade"]) : ownHeaders
        return headers.filter { !dropped.contains($0.name.lowercased()) }.map { ($0.name, $0.value) }
    }

    func outgoing(_ request: HTTPRequest) throws -> HTTPClientRequest {
        HTTPClientRequest(
            method: request.method, endpoint: endpoint, target: request.target,
            headers: Self.passed(request.headers, isUpgrade: request.upgradeProtocol != nil), body: request.body,
            tls: try request.clientCertificate.map(tls))
    }

    private func tls(for user: ClientCertificate) throws -> ClientTLS {
        try users.withLock { users in
            let subject = [user.commonName] + user.organizations
            if let known = users[subject] { return known }
            let issued = try authority.issue(
                CertificateSpec(commonName: user.commonName, organizations: user.organizations, usages: [.client]))
            let tls = try ClientTLS(trustRootsPEM: authority.certificatePEM, identity: try TLSIdentity(issued))
            if users.count >= Self.usersMax { users = [:] }
            users[subject] = tls
            return tls
        }
    }

    /// Relays a request unchanged. Returns its status at the head of the response; the body follows.
    @discardableResult
    func relay(_ request: HTTPRequest, _ response: HTTPResponseWriter) async throws -> Int {
        if request.upgradeProtocol != nil { return try await upgrade(request, response) }
        let stream = try await open(request, response)
        Task {
            do {
                for try await chunk in stream.body {
                    response.write(chunk)
                    await response.waitUntilWritable()
                }
                response.end()
            } catch { response.reset() }
        }
        return stream.status
    }

    /// Sends the head of the masters' response, and leaves its body to the caller.
    func open(_ request: HTTPRequest, _ response: HTTPResponseWriter) async throws -> HTTPClientStream {
        let stream = try await http.stream(try outgoing(request))
        response.onClose { stream.body.cancel() }
        response.sendHead(status: stream.status, headers: Self.passed(stream.headers))
        return stream
    }

    private func upgrade(_ request: HTTPRequest, _ response: HTTPResponseWriter) async throws -> Int {
        let answer = try await http.upgrade(try outgoing(request))
        if let connection = answer.connection {
            response.join(connection, status: answer.status, headers: Self.passed(answer.headers, isUpgrade: true))
        } else {
            response.send(status: answer.status, headers: Self.passed(answer.headers), body: answer.body)
        }
        return answer.status
    }
}

extension HTTPResponseWriter {
    func waitUntilWritable() async {
        if isWritable { return }
        await withCheckedContinuation { continuation in onWritable { continuation.resume() } }
    }
}
