// A node while the cluster's keys are replaced: what it trusts, which certificates it renews, and what it tells.
import API
import Logging
import NetPKI
import NodeSetup
import Synchronization
import System
import Testing

struct KeyFollowerTests {
    final class Warnings: Sendable {
        private let lines = Mutex<[String]>([])
        var all: [String] { lines.withLock { $0 } }
        func add(_ line: String) { lines.withLock { $0.append(line) } }
    }

    struct WarningHandler: LogHandler {
        var metadata = Logger.Metadata()
        var logLevel = Logger.Level.warning
        let warnings: Warnings
        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }
        func log(event: LogEvent) { warnings.add("\(event.message)") }
    }

    private struct Node {
        let old: CertificateAuthority
        let new: CertificateAuthority
        let files: NodeFiles
        let client = MemoryClient()
        let clientTLS: ClientTLS
        let servingTLS: ServerTLS
        let start = ContinuousClock.now
        let warnings = Warnings()

        init(_ directory: String) throws {
            old = try CertificateAuthority.make(commonName: "old")
            new = try CertificateAuthority.make(commonName: "new")
            files = NodeFiles(dataDirectory: directory)
            try Files.makeDirectory(files.folder)
            let issued = try old.issue(CertificateSpec(commonName: "system:node:n", dnsNames: ["n"]))
            try PrivateFile.write(old.certificatePEM, to: files.authority)
            try PrivateFile.write(issued.keyPEM, to: files.key)
            try PrivateFile.write(issued.certificatePEM, to: files.certificate)
            clientTLS = try ClientTLS(trustRootsPEM: old.certificatePEM, identity: files.clientIdentity())
            servingTLS = try ServerTLS(identity: files.servingIdentity(), clientCAPEM: old.certificatePEM)
            client.put(.nodes, ["metadata": ["name": "n"]])
        }

        var follower: KeyFollower {
            KeyFollower(
                node: "n", files: files, client: client, clientTLS: clientTLS, servingTLS: servingTLS, now: start,
                logger: Logger(label: "test") { [warnings] _ in WarningHandler(warnings: warnings) })
        }

        var told: NodeKeys? { client.all(.nodes).first.flatMap { NodeKeys($0) } }
    }

    private func settings(_ authorities: String, tokenKey: String = "k2") -> JSON {
        [NodeKeys.authorities: .string(authorities), NodeKeys.tokenKey: .string(tokenKey)]
    }

    @Test func `a node trusts the authorities that its masters tell, and says so`() async throws {
        try await inScratch { directory in
            let node = try Node(directory), follower = node.follower
            let (old, new) = (node.old.certificatePEM, node.new.certificatePEM)
            let fingerprints = try [old, new].map { try ClientCertificate(pem: $0).fingerprintSHA256 }
            await follower.follow(settings(old + new), now: node.start) { _ in false }
            #expect(try PrivateFile.read(node.files.authority) == old + new)
            #expect(node.told == NodeKeys(trusted: fingerprints, issuers: [fingerprints[0]]))
            await follower.follow(settings(new), now: node.start) { _ in false }
            #expect(node.told == NodeKeys(trusted: [fingerprints[1]], issuers: ["unknown"]))
            // The command with which it joined still names the first one.
            #expect(try PrivateFile.read(node.files.formerAuthorities).contains(fingerprints[0]))
        }
    }

    @Test func `authorities without any that the node knows change nothing`() async throws {
        try await inScratch { directory in
            let node = try Node(directory)
            for text in [node.new.certificatePEM, "", "-----BEGIN CERTIFICATE-----"] {
                await node.follower.follow(settings(text), now: node.start) { _ in false }
            }
            #expect(try PrivateFile.read(node.files.authority) == node.old.certificatePEM)
            #expect(node.told == nil)
            #expect(!node.warnings.all.isEmpty)
        }
    }

    @Test func `a new node logs no warning, and reports its keys after it has registered`() async throws {
        try await inScratch { directory in
            let node = try Node(directory), follower = node.follower
            node.client.remove(.nodes, "", "n")
            await follower.follow(settings(node.old.certificatePEM), now: node.start) { _ in false }
            #expect(node.warnings.all.isEmpty)
            node.client.put(.nodes, ["metadata": ["name": "n"]])
            await follower.follow(settings(node.old.certificatePEM), now: node.start) { _ in false }
            #expect(node.told != nil)
        }
    }

    @Test func `pods have tokens of a new key a while after the last old one was dropped`() async throws {
        try await inScratch { directory in
            let node = try Node(directory), follower = node.follower
            let settings = settings(node.old.certificatePEM)
            await follower.follow(settings, now: node.start + .seconds(100)) { $0 == "k2" }
            #expect(node.told?.tokens == "")
            await follower.follow(settings, now: node.start + .seconds(120)) { _ in false }
            #expect(node.told?.tokens == "")
            await follower.follow(settings, now: node.start + .seconds(190)) { _ in false }
            #expect(node.told?.tokens == "k2")
        }
    }

    @Test func `a certificate of a former authority is renewed at once`() async throws {
        try await inScratch { directory in
            let node = try Node(directory)
            let rotation = CertificateRotation(
                node: "n", addresses: [], files: node.files, client: node.client, clientTLS: node.clientTLS,
                servingTLS: node.servingTLS, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
            var renewal = Renewal(.client)
            await rotation.advance(&renewal, jitter: 0, now: node.start, signingWait: .zero)
            #expect(node.client.all(.certificateSigningRequests).isEmpty)
            try PrivateFile.write(node.new.certificatePEM + node.old.certificatePEM, to: node.files.authority)
            renewal = Renewal(.client)
            await rotation.advance(&renewal, jitter: 0, now: node.start, signingWait: .zero)
            #expect(node.client.all(.certificateSigningRequests).count == 1)
        }
    }

    @Test func `a machine that joins trusts only the authority whose hash it was given`() throws {
        let (mine, other) = (
            try CertificateAuthority.make(commonName: "a"), try CertificateAuthority.make(commonName: "b")
        )
        let hash = try NodeJoin.hash(ofAuthority: mine.certificatePEM)
        let found = try #require(try NodeJoin.pinnedChain(other.certificatePEM + mine.certificatePEM, hash))
        #expect(try pemCertificates(found) == pemCertificates(mine.certificatePEM))
        #expect(try NodeJoin.pinnedChain(other.certificatePEM, hash) == nil)
    }

    @Test func `a machine that joins also trusts who signed the authority, and nobody else of that name`() throws {
        let root = try CertificateAuthority.make(commonName: "root")
        let mine = try CertificateAuthority.make(commonName: "tern").bridge(from: root)
        let foreign = try CertificateAuthority.make(commonName: "root")
        let hash = try NodeJoin.hash(ofAuthority: mine)
        let text = mine + foreign.certificatePEM + root.certificatePEM
        let found = try #require(try NodeJoin.pinnedChain(text, hash))
        #expect(try pemCertificates(found) == pemCertificates(mine + root.certificatePEM))
    }
}
