// A cluster's secret: what is accepted as one, what follows from it, and which answers it believes.
import API
import Operations
import Testing

@Suite struct ClusterSecretTests {
    private static let text: String = "tern-masters-000102030405060708090a0b0c0d0e0f"
    private let waiting = EmptyMaster(entry: "b:6443", masters: ["a:6443", "b:6443"], name: "m2", run: "1")
    private let secret: ClusterSecret

    init() throws { secret = try ClusterSecret(Self.text) }

    /// Python's `hmac` has computed the values. Machines of different builds must agree on them.
    @Test func `the keys follow from the secret by HKDF`() {
        #expect(secret.token == "q46tf7.4g9ujv80eoyejacn")
        #expect(secret.identityKey == "535d363b17ed6ecc85c116aec78a36beb253cbb8dccc323c3f0bfb68227375ea")
        #expect(
            secret.forWorkers.text == "tern-workers-132665e69669224bd6f0874d199359115058ec4f75132e25878ac520e84a0c16")
        let proof: JSON = AuthorityProof.configMap(caHash: "sha256:1", secret, token: [:])
        #expect(proof["data", "signature"] == "9IyHI2xhImW3FiTgSByws30axOPGAoLdxoywrEIMm1k=")
    }

    @Test func `a new secret has 256 bits, and is read back in either case`() throws {
        let (one, other) = (ClusterSecret.random(), ClusterSecret.random())
        #expect(one.text.count == "tern-masters-".count + 64 && one.text != other.text)
        #expect(try ClusterSecret(one.text.uppercased()).token == one.token)
    }

    @Test func `a short, made-up or malformed secret is refused`() {
        #expect(throws: ClusterSecretError.short(digits: 31)) { try ClusterSecret(String(Self.text.dropLast())) }
        #expect(throws: ClusterSecretError.notRandom) {
            try ClusterSecret("tern-masters-" + String(repeating: "deadbeef", count: 8))
        }
        for text in ["", "password", String(Self.text.dropFirst(13)), "'\(Self.text)'", Self.text + "g"] {
            #expect(throws: ClusterSecretError.malformed) { try ClusterSecret(text) }
        }
    }

    @Test func `the workers' secret gives no key of the masters, also with their prefix`() throws {
        let workers: ClusterSecret = secret.forWorkers
        #expect(workers.role == .worker && workers.identityKey == nil && workers.forWorkers.text == workers.text)
        let relabelled = try ClusterSecret(workers.text.replacing("workers", with: "masters"))
        #expect(Set([secret, workers, relabelled].map(\.token)).count == 3)
        #expect(relabelled.identityKey != secret.identityKey)
        let proof: JSON = try #require(AuthorityProof.configMap(caHash: "sha256:1", workers, token: [:])["data"])
        #expect(FoundingAnswer(code: 200, body: proof, nonce: "n", workers) == .cluster(caHash: "sha256:1"))
        #expect(FoundingAnswer(code: 200, body: proof, nonce: "n", secret) == .otherSecret)
    }

    @Test func `an answer counts only unchanged, and for the question that it was given to`() throws {
        let body: JSON = waiting.answer(tokenID: secret.tokenID, nonce: "n", secret).body
        #expect(FoundingAnswer(code: 200, body: body, nonce: "n", secret) == .empty(waiting))
        #expect(FoundingAnswer(code: 200, body: body, nonce: "later", secret) == .otherSecret)
        for field in ["entry", "masters", "name", "run", "signature", "caHash"] {
            var changed: JSON = body
            changed[field] = "x"
            #expect(FoundingAnswer(code: 200, body: changed, nonce: "n", secret) == .otherSecret, "\(field)")
        }
        var proof: JSON = try #require(AuthorityProof.configMap(caHash: "sha256:1", secret, token: [:])["data"])
        proof["caHash"] = "sha256:2"
        #expect(FoundingAnswer(code: 200, body: proof, nonce: "n", secret) == .otherSecret)
    }

    @Test func `a waiting master tells nothing to a worker or to another secret`() {
        for (asker, expected) in [(secret.forWorkers, FoundingAnswer.notReady), (.random(), .otherSecret)] {
            let answer = waiting.answer(tokenID: asker.tokenID, nonce: "n", secret)
            #expect(answer.body == [:] && FoundingAnswer(code: answer.code, body: [:], nonce: "n", asker) == expected)
        }
    }

    @Test func `a listed master has one spelling and one address`() throws {
        #expect(["M1.Example.com.", "FD00:0::01"].map(ListedMasters.canonical) == ["m1.example.com", "fd00::1"])
        let records: [IPAddress] = ["fd00::1", "10.0.0.1", "10.0.0.2"].compactMap { IPAddress($0) }
        #expect(try ListedMasters.address(of: "m", records: Array(records[..<2]), preferred: .v4) == records[1])
        #expect(try ListedMasters.address(of: "m", records: [records[0]], preferred: .v4) == records[0])
        #expect(throws: ListedMasterError.self) { try ListedMasters.address(of: "m", records: records, preferred: .v4) }
    }

    @Test func `a machine finds its entry by its addresses, behind NAT, and by Debian's entry for its name`() throws {
        let all: [IPAddress] = ["10.0.0.1", "10.0.0.2", "127.0.1.1"].compactMap { IPAddress($0) }
        let listed: [String: IPAddress] = ["a": all[0], "b": all[1]]
        #expect(try ListedMasters.own(listed, local: [all[1]], advertised: nil) == "b")
        #expect(try ListedMasters.own(listed, local: [], advertised: all[0]) == "a")
        #expect(try ListedMasters.own(listed, local: [], advertised: nil) == nil)
        #expect(try ListedMasters.own(["a": all[0], "b": all[2]], local: [all[1]], advertised: nil) == "b")
        #expect(throws: ListedMasterError.self) { try ListedMasters.own(listed, local: Set(all), advertised: nil) }
    }
}
