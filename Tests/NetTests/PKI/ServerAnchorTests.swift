// A client trusts every certificate of its bundle, as Go does. CloudNativePG's bundle has only the server's own.
import NIOCore
import NetHTTP
import NetPKI
import Testing

struct ServerAnchorTests {
    private func connects(
        to served: IssuedCertificate, trusting bundle: String, name: String? = nil
    ) async throws
        -> Bool
    {
        let tls = try ServerTLS(
            certificatePEM: served.certificatePEM, keyPEM: served.keyPEM, clientCAPEM: nil,
            policy: ClientCertificatePolicy.none)
        var status: Int?
        try await withServer(tls: tls, service: { $1.send(status: 200, headers: [], body: ByteBuffer()) }) { port in
            let settings = HTTPClientConfiguration(tls: try ClientTLS(trustRootsPEM: bundle, serverName: name))
            let client = HTTPClient(configuration: settings, group: testGroup)
            let endpoint = HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: true)
            status = try? await client.send(HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/")).status
            await client.shutdown()
        }
        return status == 200
    }

    @Test func `a server's own certificate is an anchor for that server and that name alone`() async throws {
        let pki = TestPKI.shared, own = pki.server.certificatePEM
        let sibling = try pki.ca.issue(CertificateSpec(commonName: "b", ipAddresses: ["127.0.0.1"], usages: [.server]))
        #expect(try await connects(to: pki.server, trusting: own))
        let named = try pki.ca.issue(CertificateSpec(commonName: "c", dnsNames: ["hook.example"], usages: [.server]))
        #expect(try await connects(to: named, trusting: named.certificatePEM, name: "hook.example"))
        #expect(try await !connects(to: named, trusting: named.certificatePEM, name: "other.example"))
        #expect(try await !connects(to: sibling, trusting: own))
    }

    @Test func `an intermediate authority is an anchor for servers, not for a client's certificate`() async throws {
        let middle = try CertificateAuthority.make(commonName: "middle")
        let bundle = try middle.bridge(from: TestPKI.shared.ca)
        let server = try middle.issue(CertificateSpec(commonName: "a", ipAddresses: ["127.0.0.1"], usages: [.server]))
        let client = try middle.issue(CertificateSpec(commonName: "a", ipAddresses: ["127.0.0.1"], usages: [.client]))
        #expect(try await connects(to: server, trusting: bundle))
        #expect(try await !connects(to: client, trusting: bundle))
        #expect(try await !connects(to: TestPKI.shared.server, trusting: bundle))
    }
}
