// Masters that share an identity directory and start together, as under docker-compose.
import Glibc
import Identity
import NetPKI
import Operations
import System
import Testing

struct IdentityTests {
    @Test func `masters that start together on one directory have one identity`() async throws {
        var template = Array("/tmp/tern-identity-XXXXXX".utf8CString)
        let directory = String(cString: try #require(mkdtemp(&template)))
        let authorities = try await withThrowingTaskGroup(of: String.self) { group in
            for _ in 0..<6 {
                group.addTask { try ClusterIdentity(directory: directory).storeCA.certificatePEM }
            }
            return try await group.reduce(into: Set<String>()) { $0.insert($1) }
        }
        #expect(authorities.count == 1)
        try Subprocess.run(["rm", "-rf", directory])
    }

    @Test func `a master's certificates stay valid when its clock is set back after the start`() throws {
        var template = Array("/tmp/tern-identity-XXXXXX".utf8CString)
        let directory = String(cString: try #require(mkdtemp(&template)))
        defer { do { try Subprocess.run(["rm", "-rf", directory]) } catch { Issue.record("\(error)") } }
        let authority = try CertificateAuthority.make(commonName: "old", now: wallClockSeconds() - 400 * 86_400)
        _ = try ClusterIdentity(directory: directory)
        for name in ["ca", "store-ca", "front-proxy-ca"] {
            try PrivateFile.write(authority.certificatePEM, to: "\(directory)/\(name).crt")
            try PrivateFile.write(authority.keyPEM, to: "\(directory)/\(name).key")
        }
        let identity = try ClusterIdentity(directory: directory)
        let own = [
            try identity.servingCertificate(name: "m1", addresses: [], serviceAddress: "10.96.0.1", clusterDomain: "a"),
            try identity.peerCertificate(name: "m1", addresses: []), try identity.masterCertificate(),
            try identity.kubeletClientCertificate(), try identity.frontProxyCertificate()
        ]
        let lifetime = try ClientCertificate(pem: authority.certificatePEM)
        for certificate in try own.map({ try ClientCertificate(pem: $0.certificatePEM) }) {
            #expect(certificate.notBefore == lifetime.notBefore && certificate.notAfter == lifetime.notAfter)
        }
    }

    @Test func `a copy taken before the identity was whole is refused, an operator's own authority is completed`()
        throws
    {
        var template = Array("/tmp/tern-identity-XXXXXX".utf8CString)
        let directory = String(cString: try #require(mkdtemp(&template)))
        defer { do { try Subprocess.run(["rm", "-rf", directory]) } catch { Issue.record("\(error)") } }
        let whole = try ClusterIdentity(directory: directory)
        try Subprocess.run(["rm", "\(directory)/sa.key"])
        let refusal = #expect(throws: PKIError.self) { try ClusterIdentity(directory: directory) }
        #expect(refusal?.description.contains("sa.key is missing") == true)
        try Subprocess.run(["rm", "\(directory)/store-ca.key", "\(directory)/front-proxy-ca.key"])
        #expect(try ClusterIdentity(directory: directory).clusterCA.certificatePEM == whole.clusterCA.certificatePEM)
    }

    @Test func `an identity whose making was interrupted is completed by the next start`() throws {
        var template = Array("/tmp/tern-identity-XXXXXX".utf8CString)
        let directory = String(cString: try #require(mkdtemp(&template)))
        defer { do { try Subprocess.run(["rm", "-rf", directory]) } catch { Issue.record("\(error)") } }
        // While the files were made.
        try Subprocess.run(["mkdir", "\(directory)/new"])
        try Files.write("half", to: "\(directory)/new/ca.crt.12.34.tmp")
        try Files.write("made", to: "\(directory)/new/store-ca.key")
        _ = try ClusterIdentity(directory: directory)
        let whole = try KeyFiles(directory: directory)
        #expect(whole.contents["encryption.yaml"] != nil)
        #expect(!Files.exists("\(directory)/new"))
        // While they were moved to their places: the last ones are still where they were made.
        let order = [
            "ca.crt", "ca.key", "store-ca.crt", "store-ca.key", "front-proxy-ca.crt", "front-proxy-ca.key",
            "encryption.yaml"
        ]
        for count in 0...order.count {
            try Subprocess.run(["mkdir", "\(directory)/new"])
            for name in order.suffix(count) + ["sa.key"] {
                try Subprocess.run(["mv", "\(directory)/\(name)", "\(directory)/new"])
            }
            _ = try ClusterIdentity(directory: directory)
            #expect(try KeyFiles(directory: directory) == whole)
            #expect(!Files.exists("\(directory)/new"))
        }
    }

    @Test func `an identity from before encryption gets no keys for stored values by itself`() throws {
        var template = Array("/tmp/tern-identity-XXXXXX".utf8CString)
        let directory = String(cString: try #require(mkdtemp(&template)))
        defer { do { try Subprocess.run(["rm", "-rf", directory]) } catch { Issue.record("\(error)") } }
        _ = try ClusterIdentity(directory: directory)
        try Subprocess.run(["rm", "\(directory)/encryption.yaml"])
        _ = try ClusterIdentity(directory: directory)
        var files = try KeyFiles(directory: directory)
        try files.prepare(.cluster)
        try files.write(directory)
        #expect(!Files.exists("\(directory)/encryption.yaml"))
    }

    @Test func `masters are no administrators towards kubelets, each other and aggregated servers`() throws {
        var template = Array("/tmp/tern-identity-XXXXXX".utf8CString)
        let directory = String(cString: try #require(mkdtemp(&template)))
        defer { do { try Subprocess.run(["rm", "-rf", directory]) } catch { Issue.record("\(error)") } }
        let identity = try ClusterIdentity(directory: directory)
        for issued in [
            try identity.kubeletClientCertificate(), try identity.masterCertificate(),
            try identity.controllerCertificate(), try identity.frontProxyCertificate()
        ] {
            let certificate = try ClientCertificate(pem: issued.certificatePEM)
            #expect(certificate.organizations == [], "\(certificate.commonName)")
        }
    }
}
