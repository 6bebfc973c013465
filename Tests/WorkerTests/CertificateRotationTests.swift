// Renewal of a node's certificates against masters that do not approve, refuse, or are away. Time is an argument.
import API
import Logging
import NetPKI
import NodeSetup
import System
import TestSupport
import Testing

struct CertificateRotationTests {
    private struct Node {
        var authority: CertificateAuthority
        var files: NodeFiles
        var client = MemoryClient()

        /// A node with one certificate for both uses, for `address`.
        init(_ directory: String, address: String, secondsLeft: Int64 = 86_400) throws {
            authority = try CertificateAuthority.make(commonName: "test")
            files = NodeFiles(dataDirectory: directory)
            try Files.makeDirectory(files.folder)
            let issued = try authority.issue(
                CertificateSpec(
                    commonName: "system:node:n", organizations: ["system:nodes"], dnsNames: ["n"],
                    ipAddresses: [address], validitySeconds: 86_400), now: wallClockSeconds() - 86_400 + secondsLeft)
            try PrivateFile.write(issued.keyPEM, to: files.key)
            try PrivateFile.write(issued.certificatePEM, to: files.certificate)
        }

        func rotation(_ address: String) throws -> CertificateRotation {
            CertificateRotation(
                node: "n", addresses: [address], files: files, client: client,
                clientTLS: try ClientTLS(trustRootsPEM: authority.certificatePEM, identity: files.clientIdentity()),
                servingTLS: try ServerTLS(identity: files.servingIdentity()),
                logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        }

        var request: JSON? { client.all(.certificateSigningRequests).first }

        func forgetRequest() { client.remove(.certificateSigningRequests, "", request?.name ?? "") }

        func decide(_ status: JSON) throws {
            var decided = try #require(request)
            decided["status"] = status
            client.put(.certificateSigningRequests, decided)
        }

        func sign(at now: Int64 = wallClockSeconds()) throws {
            let text = try #require(request?["spec", "request"]?.string)
            let asked = try CertificateRequest(pem: String(decoding: try Base64.decode(text), as: UTF8.self))
            let pem = try authority.sign(asked, usages: [.server], validitySeconds: 86_400, now: now)
            try decide(["certificate": .string(Base64.encode(Array(pem.utf8)))])
        }

        /// The messages of events, once there are so many.
        func events(_ count: Int) async throws -> [String] {
            try await eventually("\(count) events") { client.all(.events).count >= count }
            return client.all(.events).compactMap { $0["message"]?.string }
        }
    }

    @Test(.timeLimit(.minutes(3)))
    func `a request that no controller approves stays the only one until it is decided`() async throws {
        try await inScratch { directory in
            let node = try Node(directory, address: "10.0.0.1")
            let rotation = try node.rotation("10.0.0.2")
            var (renewal, now) = (Renewal(.serving), ContinuousClock.now)
            await rotation.advance(&renewal, jitter: 0, now: now, signingWait: .zero)
            let posted = try #require(node.request)
            for _ in 0..<100 {
                now = try #require(renewal.nextAt)
                await rotation.advance(&renewal, jitter: 0, now: now, signingWait: .zero)
            }
            #expect(node.request == posted)
            #expect(try await node.events(1).first?.contains("for the addresses 10.0.0.2") == true)
            try node.sign()
            now = try #require(renewal.nextAt)
            await rotation.advance(&renewal, jitter: 0, now: now, signingWait: .zero)
            let serving = try ClientCertificate(pem: try PrivateFile.read(node.files.servingCertificate))
            #expect(serving.ipAddresses == ["10.0.0.2"])
            #expect(node.client.all(.events).count == 1)
        }
    }

    @Test func `the previous certificate stands in for one that a clock ahead has signed`() async throws {
        try await inScratch { directory in
            let node = try Node(directory, address: "10.0.0.1", secondsLeft: 7200)
            let (rotation, old) = (try node.rotation("10.0.0.1"), try PrivateFile.read(node.files.certificate))
            var renewal = Renewal(.serving)
            await rotation.advance(&renewal, jitter: 0, now: .now, signingWait: .zero)
            try node.sign(at: wallClockSeconds() + 3600)
            let next = try #require(renewal.nextAt)
            await rotation.advance(&renewal, jitter: 0, now: next, signingWait: .zero)
            #expect(try node.files.standIn(isServing: true)?.certificatePEM == old)
            #expect(try node.files.standIn(isServing: true, now: wallClockSeconds() + 3600) == nil)
        }
    }

    @Test(.timeLimit(.minutes(3))) func `a node that joins waits for an administrator with one request`() async throws {
        try await inScratch { directory in
            let node = try Node(directory, address: "10.0.0.1")
            let request = SigningRequest(node: "n", addresses: ["10.0.0.1"], purpose: .serving)
            var late = 0
            let issued = try await request.run(through: node.client, within: .zero) { _ in
                late += 1
                try node.sign()
            }
            #expect(try ClientCertificate(pem: issued.certificatePEM).ipAddresses == ["10.0.0.1"])
            #expect(late == 1)
            node.forgetRequest()
            await #expect(throws: WorkerError.self) {
                try await request.run(through: node.client, within: .zero) { throw WorkerError($0) }
            }
        }
    }

    /// The first request may have used up its token.
    @Test(.timeLimit(.minutes(3))) func `an interrupted join goes on with the request that it has posted`() async throws
    {
        try await inScratch { directory in
            let node = try Node(directory, address: "10.0.0.1")
            let request = SigningRequest(node: "n", addresses: ["10.0.0.1"], purpose: .serving)
            await #expect(throws: WorkerError.self) {
                try await request.run(
                    through: node.client, within: .zero,
                    save: {
                        // The command may end between any two steps.
                        #expect(node.request == nil)
                        try node.files.save($0, of: "n")
                    },
                    onTimeout: { throw WorkerError($0) })
            }
            let resumed = try #require(try node.files.request(of: "n"))
            #expect(try node.files.request(of: "another") == nil)
            try node.sign()
            let issued = try await request.run(through: node.client, resumed: resumed) { throw WorkerError($0) }
            _ = try TLSIdentity(issued)
            #expect(node.client.all(.certificateSigningRequests).count == 1)
        }
    }

    @Test func `pauses after refusals grow to an hour`() async throws {
        try await inScratch { directory in
            let node = try Node(directory, address: "10.0.0.1")
            let rotation = try node.rotation("10.0.0.2")
            var (renewal, now, minutes) = (Renewal(.serving), ContinuousClock.now, [Int64]())
            for _ in 0..<8 {
                await rotation.advance(&renewal, jitter: 0, now: now, signingWait: .zero)
                try node.decide(["conditions": [["type": "Denied", "message": "not you"]]])
                now = try #require(renewal.nextAt)
                await rotation.advance(&renewal, jitter: 0, now: now, signingWait: .zero)
                let next = try #require(renewal.nextAt)
                minutes.append((next - now).components.seconds / 60)
                now = next
                node.forgetRequest()
            }
            #expect(minutes == [1, 2, 4, 8, 16, 32, 60, 60])
        }
    }

    @Test func `a refused serving certificate does not keep the client's from being renewed`() async throws {
        try await inScratch { directory in
            let node = try Node(directory, address: "10.0.0.1", secondsLeft: 3600)
            let rotation = try node.rotation("10.0.0.1")
            let present = try PrivateFile.read(node.files.certificate)
            var (serving, client) = (Renewal(.serving), Renewal(.client))
            await rotation.advance(&serving, jitter: 0, now: .now, signingWait: .zero)
            node.forgetRequest()
            await rotation.advance(&client, jitter: 0, now: .now, signingWait: .zero)
            try node.sign()
            let next = try #require(client.nextAt)
            await rotation.advance(&client, jitter: 0, now: next, signingWait: .zero)
            #expect(try PrivateFile.read(node.files.certificate) != present)
            #expect(try PrivateFile.read(node.files.servingCertificate) == present)
        }
    }

    @Test func `a certificate for another key does not replace the node's, which asks again`() async throws {
        try await inScratch { directory in
            let node = try Node(directory, address: "10.0.0.1", secondsLeft: 3600)
            let rotation = try node.rotation("10.0.0.1")
            let present = try PrivateFile.read(node.files.certificate)
            var renewal = Renewal(.client)
            await rotation.advance(&renewal, jitter: 0, now: .now, signingWait: .zero)
            try node.decide(["certificate": .string(Base64.encode(Array(present.utf8)))])
            await rotation.advance(&renewal, jitter: 0, now: try #require(renewal.nextAt), signingWait: .zero)
            #expect(try PrivateFile.read(node.files.certificate) == present)
            #expect(!PrivateFile.exists(node.files.servingCertificate))
            node.forgetRequest()
            await rotation.advance(&renewal, jitter: 0, now: try #require(renewal.nextAt), signingWait: .zero)
            #expect(node.request != nil)
        }
    }

    @Test func `a key file may begin with the certificate and its issuer`() async throws {
        try await inScratch { directory in
            let node = try Node(directory, address: "10.0.0.1")
            let parts = [
                try PrivateFile.read(node.files.certificate), node.authority.certificatePEM,
                try PrivateFile.read(node.files.key)
            ]
            try PrivateFile.write(parts.joined(separator: "\n"), to: node.files.key)
            #expect(throws: Never.self) { try node.rotation("10.0.0.1") }
        }
    }

    @Test(arguments: [false, true])
    func `a node starts with a matching key after a renewal that stopped between its files`(
        isServing: Bool
    ) async throws {
        try await inScratch { directory in
            let node = try Node(directory, address: "10.0.0.1")
            let spec = CertificateSpec(commonName: "system:node:n", validitySeconds: 86_400)
            let (old, new) = (try node.authority.issue(spec), try node.authority.issue(spec))
            try node.files.write(old, isServing: isServing)
            // A directory in the certificate's place makes the second write fail.
            let path = isServing ? node.files.servingCertificate : node.files.certificate
            try Files.rename(path, to: path + ".aside")
            try Files.makeDirectory(path)
            #expect(throws: PKIError.self) { try node.files.write(new, isServing: isServing) }
            try Files.removeTree(path)
            try Files.rename(path + ".aside", to: path)
            // TLS refuses a key that does not belong to the certificate.
            #expect(throws: Never.self) { try node.rotation("10.0.0.1") }
            try node.files.write(new, isServing: isServing)
            #expect(try PrivateFile.read(path) == new.certificatePEM)
            #expect(try PrivateFile.read(path.dropLast("crt".count) + "key") == new.keyPEM)
        }
    }
}
