// Answers on the API's port that this listed master is empty, while it waits for the others. Its certificate proves
// nothing, because the secret signs each answer. It must be gone before the machine gets a cluster's keys.
import API
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import Operations
import Program

struct FoundingPost: HTTPService {
    private static let connectionsMax: Int = 256
    private static let headerBytesMax: Int = 4096
    let own: EmptyMaster
    let secret: ClusterSecret

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        // A balancer's health check must fail here.
        guard request.path == FoundingAnswer.path else {
            return response.send(
                status: 503, headers: [], body: ByteBuffer(string: "this machine waits for the other masters\n"))
        }
        let answer = own.answer(tokenID: request.query("token") ?? "", nonce: request.query("nonce") ?? "", secret)
        response.send(
            status: answer.code, headers: [("content-type", "application/json")],
            body: ByteBuffer(bytes: answer.body.serialized()))
    }

    func show<Value>(on host: String, port: Int, during body: () async throws -> Value) async throws -> Value {
        let issued: IssuedCertificate = try CertificateAuthority.make(commonName: "tern-founding")
            .issue(CertificateSpec(commonName: own.name, usages: [.server]))
        var configuration = HTTPServerConfiguration(
            host: host, port: port, tls: try ServerTLS(identity: try TLSIdentity(issued)))
        (configuration.connectionsMax, configuration.headerBytesMax) = (Self.connectionsMax, Self.headerBytesMax)
        let server = HTTPServer(
            configuration: configuration, service: self, group: MultiThreadedEventLoopGroup.singleton,
            logger: Logger(label: "tern") { _ in SwiftLogNoOpLogHandler() })
        do { _ = try await server.start() } catch {
            throw CommandFailure("cannot listen on \(host.bracketed):\(port), where the other masters ask: \(error)")
        }
        let outcome: Result<Value, any Error>
        do { outcome = .success(try await body()) } catch { outcome = .failure(error) }
        await server.stop(grace: .milliseconds(100))
        return try outcome.get()
    }
}
