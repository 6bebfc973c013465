// Masters in the tests' own process, on loopback, with a folder that goes away with them.
import Identity
import Logging
import Master
import MasterSetup
import NIOPosix
import NetHTTP
import NetPKI
import System
import TestSupport

final class OwnMasters: Sendable {
    let identity: ClusterIdentity
    let ports: [Int]
    private let masters: [MasterNode]
    let directory: String
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)

    /// Starts them all; returns when each takes requests. With `hasOwnAddresses`, master N is at 127.0.0.N.
    init(
        _ count: Int, authority: CertificateAuthority? = nil, hasOwnAddresses: Bool = false,
        adjust: (inout MasterConfiguration) -> Void = { _ in }
    ) async throws {
        let directory = Shell.temporaryDirectory()
        let members = (1...count).map {
            InitialMember(name: "m\($0)", host: "127.0.0.\(hasOwnAddresses ? $0 : 1)", port: FreePort.take())
        }
        try Files.makeDirectory("\(directory)/pki", mode: 0o700)
        if let authority {
            try PrivateFile.write(authority.certificatePEM, to: "\(directory)/pki/ca.crt")
            try PrivateFile.write(authority.keyPEM, to: "\(directory)/pki/ca.key")
        }
        identity = try ClusterIdentity(directory: "\(directory)/pki")
        var ports: [Int] = []
        var masters: [MasterNode] = []
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        for member in members {
            let data = "\(directory)/\(member.name)"
            try Files.makeDirectory("\(data)/store", mode: 0o700)
            var configuration = MasterConfiguration(
                name: member.name, dataDirectory: data, identityDirectory: "\(directory)/pki",
                advertiseAddress: member.host, initialCluster: members)
            configuration.listenHost = member.host
            (configuration.apiPort, configuration.peerPort, configuration.etcdPort) = (FreePort.take(), member.port, 0)
            adjust(&configuration)
            ports.append(configuration.apiPort)
            masters.append(try await MasterNode.enter(configuration, group: group, logger: logger))
        }
        for master in masters { try await master.start() }
        (self.directory, self.ports, self.masters) = (directory, ports, masters)
    }

    func client(_ certificate: IssuedCertificate?) throws -> HTTPClient {
        let tls = try ClientTLS(
            trustRootsPEM: identity.clusterCA.certificatePEM, identity: try certificate.map { try TLSIdentity($0) })
        return HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group)
    }

    func request(_ master: Int, _ method: String, _ target: String) -> HTTPClientRequest {
        HTTPClientRequest(
            method: method, endpoint: HTTPEndpoint(host: "127.0.0.1", port: ports[master], isSecure: true),
            target: target)
    }

    func stop(_ master: Int) async { await masters[master].stop() }

    func remove() { Shell.remove(directory) }
}
