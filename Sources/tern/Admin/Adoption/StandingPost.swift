// Shows a machine's `Standing` to the others while its master is stopped. It uses the store's port and CA, because
// firewalls between control-plane machines already let that port through.
import Adoption
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import System

struct StandingPost: HTTPService {
    static let path: String = "/tern/standing"
    /// The others ask several times a second. After an outcome that each finds by itself, the post stays for this long.
    static let farewell: Duration = .seconds(3)
    static let clusterHeader: String = "tern-cluster"
    let standing: Standing
    var cluster: UInt64?

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        let headers: [(String, String)] = cluster.map { [(Self.clusterHeader, String($0))] } ?? []
        response.send(
            status: request.path == Self.path ? 200 : 503, headers: headers, body: ByteBuffer(string: standing.text))
    }

    func show<Value>(
        on machine: ControlMachine, pki: KubeadmPKI, during body: () async throws -> Value
    ) async throws -> Value {
        let authority: CertificateAuthority = try CertificateAuthority(
            certificatePEM: try SavedText.read("\(pki.path)/etcd/ca.crt"),
            keyPEM: try SavedText.read("\(pki.path)/etcd/ca.key")
        )
        let issued: IssuedCertificate = try authority.issue(
            CertificateSpec(commonName: "tern-adopt", ipAddresses: [machine.address], usages: [.server]))
        let tls: ServerTLS = try ServerTLS(
            identity: try TLSIdentity(issued), clientCAPEM: authority.certificatePEM, policy: .required)
        let server: HTTPServer = HTTPServer(
            configuration: HTTPServerConfiguration(host: machine.address, port: ControlMachine.storePort, tls: tls),
            service: self, group: MultiThreadedEventLoopGroup.singleton,
            logger: Logger(label: "tern") { _ in SwiftLogNoOpLogHandler() })
        _ = try await server.start()
        let outcome: Result<Value, any Error>
        do { outcome = .success(try await body()) } catch { outcome = .failure(error) }
        await server.stop(grace: .milliseconds(100))
        return try outcome.get()
    }
}
