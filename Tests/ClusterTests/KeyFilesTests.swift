// The steps by which a key of the cluster is replaced, as values: what each one trusts, and that an interruption at any
// file leaves a whole identity.
import API
import Glibc
import Identity
import NetPKI
import Operations
import System
import Testing

struct KeyFilesTests {
    private func withIdentity(_ body: (String) throws -> Void) throws {
        var template = Array("/tmp/tern-keys-XXXXXX".utf8CString)
        let directory = String(cString: try #require(mkdtemp(&template)))
        defer { do { try Subprocess.run(["rm", "-rf", directory]) } catch { Issue.record("\(error)") } }
        _ = try ClusterIdentity(directory: directory)
        try body(directory)
    }

    /// `after` as it stands when only the first `count` changed files are written.
    private func partly(_ before: KeyFiles, _ after: KeyFiles, _ count: Int) -> KeyFiles {
        var contents = before.contents
        for name in after.changes(since: before).prefix(count) { contents[name] = after.contents[name] }
        return KeyFiles(contents)
    }

    @Test(arguments: ClusterKey.allCases)
    func `a key is replaced in three steps, and each may be interrupted at any file`(_ key: ClusterKey) throws {
        try withIdentity { directory in
            var files = try KeyFiles(directory: directory)
            let old = try files.facts(key)
            #expect(old.stage == .settled)
            let steps: [(KeyFacts.Stage, (inout KeyFiles) throws -> Void)] = [
                (.prepared, { try $0.prepare(key) }), (.signing, { try $0.use(key) }),
                (.settled, { try $0.removeOtherKeys(key) })
            ]
            for (stage, step) in steps {
                let before = files
                try step(&files)
                let facts = try files.facts(key)
                #expect(facts.stage == stage)
                for count in 0...files.changes(since: before).count {
                    let found = try partly(before, files, count).facts(key)
                    #expect([try before.facts(key).signer, facts.signer].contains(found.signer))
                    #expect(found.trusted.contains(facts.signer) || found.signer == old.signer)
                }
                try files.write(directory)
                #expect(try KeyFiles(directory: directory) == files)
                _ = try ClusterIdentity(directory: directory)
            }
            let new = try files.facts(key)
            #expect(new.signer != old.signer && new.trusted == [new.signer])
            for other in ClusterKey.allCases where other != key {
                #expect(try files.facts(other).stage == .settled)
            }
        }
    }

    @Test func `servers of a new authority are accepted by clients that know only the former one`() throws {
        try withIdentity { directory in
            var files = try KeyFiles(directory: directory)
            let former = try TrustBundle(pem: try ClusterIdentity(directory: directory).clusterCA.certificatePEM)
            for _ in 0..<2 {
                try files.prepare(.cluster)
                try files.use(.cluster)
                try files.removeOtherKeys(.cluster)
            }
            try files.write(directory)
            let identity = try ClusterIdentity(directory: directory)
            let serving = try identity.servingCertificate(
                name: "m1", addresses: ["10.0.0.1"], serviceAddress: "10.96.0.1", clusterDomain: "cluster.local")
            // The bundle judges the use of a client; everything else is the same for servers.
            let refusal = #expect(throws: PKIError.self) {
                try former.verifyClient(try pemCertificates(serving.certificatePEM))
            }
            #expect(refusal?.description.contains("key usage") == true)
            let old = try ClusterIdentity(directory: directory).administratorCertificate(name: "x").certificatePEM
            #expect(throws: PKIError.self) { try former.verifyClient(try pemCertificates(old)) }
        }
    }

    @Test func `an authority that another one signed is not taken for a replacement that is half done`() throws {
        try withIdentity { directory in
            let root = try CertificateAuthority.make(commonName: "root")
            let own = try ClusterIdentity(directory: directory).clusterCA
            try PrivateFile.write(try own.bridge(from: root) + root.certificatePEM, to: "\(directory)/ca.crt")
            let files = try KeyFiles(directory: directory)
            for key in ClusterKey.allCases { #expect(try files.isReplaceable(key) == (key != .cluster)) }
        }
    }

    @Test func `a master refuses keys that have nothing in common with its own`() throws {
        try withIdentity { directory in
            let service = try KeyService(directory: directory)
            var files = try KeyFiles(directory: directory)
            try withIdentity { other in
                #expect(throws: MasterError.self) { try service.install(KeyFiles(directory: other), of: .store) }
            }
            #expect(throws: PKIError.self) { try service.install(KeyFiles([:]), of: .store) }
            #expect(try KeyFiles(directory: directory) == files)
            try files.prepare(.store)
            try service.install(files, of: .store)
            #expect(try KeyFiles(directory: directory) == files)
        }
    }

    @Test func `each master keeps its own keys of stored values while other keys are replaced`() throws {
        try withIdentity { directory in
            let service = try KeyService(directory: directory)
            var files = try KeyFiles(directory: directory)
            // 'tern encryption rotate' on this master, meanwhile.
            try PrivateFile.write("newer", to: "\(directory)/encryption.yaml")
            try files.prepare(.store)
            var others = files.contents
            others["encryption.yaml"] = nil
            for sent in [files, KeyFiles(others)] {
                try service.install(sent, of: .store)
                #expect(try PrivateFile.read("\(directory)/encryption.yaml") == "newer")
            }
        }
    }

    @Test func `a master that joins during a replacement gets every file`() throws {
        try withIdentity { directory in
            var files = try KeyFiles(directory: directory)
            for key in ClusterKey.allCases { try files.prepare(key) }
            let key = SealedIdentity.makeKey()
            let sealed = try SealedIdentity.seal(files.contents, key: key, ticket: "abcdef")
            #expect(KeyFiles(try SealedIdentity.open(sealed, key: key, ticket: "abcdef")) == files)
            #expect(files.contents.count == 13 && files.contents["encryption.yaml"] != nil)
        }
    }

    @Test func `a node holds the next step up until it has the keys`() throws {
        let trusting = KeyPlan(.cluster, wanted: KeyFacts(signer: "a", trusted: ["a", "b"], next: "b"))
        let signing = KeyPlan(.cluster, wanted: KeyFacts(signer: "b", trusted: ["a", "b"]))
        func node(_ keys: NodeKeys?) -> JSON {
            ["metadata": ["annotations": keys.map { [NodeKeys.annotation: .string($0.text)] } ?? [:]]]
        }
        #expect(trusting.problem(node(nil))?.contains("does not run") == true)
        #expect(trusting.problem(node(NodeKeys(trusted: ["a"], issuers: ["a"]))) != nil)
        #expect(trusting.problem(node(NodeKeys(trusted: ["a", "b"], issuers: ["a"]))) == nil)
        #expect(signing.problem(node(NodeKeys(trusted: ["a", "b"], issuers: ["a"]))) != nil)
        #expect(signing.problem(node(NodeKeys(trusted: ["a", "b"], issuers: ["b"]))) == nil)
        let tokens = KeyPlan(.serviceAccounts, wanted: KeyFacts(signer: "b", trusted: ["a", "b"]))
        #expect(tokens.problem(node(NodeKeys(tokens: "a"))) != nil)
        #expect(tokens.problem(node(NodeKeys(tokens: "b"))) == nil)
        #expect(KeyPlan(.store, wanted: signing.wanted).problem(node(nil)) == nil)
        let keys = NodeKeys(trusted: ["a", "b"], issuers: ["b"], tokens: "x=_-")
        #expect(NodeKeys(node(keys)) == keys)
    }
}
