// Encryption at rest as an operator has it: masters as processes of their own, with their files, commands and backups.
import Identity
import NIOCore
import NetGRPC
import NetPKI
import TestSupport
import Testing

@Suite(.enabled(if: TernProgram.path != nil && Shell.has("curl"), "needs the program beside the tests, and curl"))
struct MasterEncryptionTests {
    private let folder = Shell.temporaryDirectory()
    private let network = "127.\(Int.random(in: 64..<128)).\(Int.random(in: 0..<256))"
    private static let secrets = "/api/v1/namespaces/default/secrets"
    private static let needle = "never-on-any-disk"

    private func start(_ number: Int, of count: Int = 1, _ flags: String = "") -> ChildProcess {
        let address = "\(network).\(number)"
        let members = (1...count).map { "m\($0)=https://\(network).\($0):2380" }.joined(separator: ",")
        return ChildProcess(
            "exec \(TernProgram.command) master --name m\(number) --data-dir m\(number) --advertise-address \(address) "
                + "--bind-address \(address) --initial-cluster \(members) \(flags)",
            in: folder, log: "m\(number).log")
    }

    /// As an administrator: the body, then the status.
    private func ask(_ path: String, _ more: String = "", of number: Int = 1) -> String {
        Shell.run(
            "curl -sA test -m 10 --cacert \(folder)/m1/pki/ca.crt --cert \(folder)/admin.crt --key \(folder)/admin.key "
                + "-w ' %{http_code}' \(more) 'https://\(network).\(number):6443\(path)'")
    }

    private func becomesReady(_ number: Int = 1) async throws {
        try await eventually("m\(number) is ready", logs: folder) {
            Shell.run("curl -sk -m 5 https://\(network).\(number):6443/readyz") == "ok"
        }
        let admin = try ClusterIdentity(directory: "\(folder)/m1/pki").administratorCertificate(name: "admin")
        try PrivateFile.write(admin.certificatePEM, to: "\(folder)/admin.crt")
        try PrivateFile.write(admin.keyPEM, to: "\(folder)/admin.key")
    }

    private func makeSecret(_ name: String) async throws {
        let body = "{\"metadata\":{\"name\":\"\(name)\"},\"stringData\":{\"a\":\"\(Self.needle)\"}}"
        try await eventually("the Secret \(name)", logs: folder) {
            ask(Self.secrets, "-H 'content-type: application/json' -d '\(body)'").hasSuffix(" 201")
        }
    }

    private func tern(_ command: String) -> String {
        let place = "--pki-dir \(folder)/m1/pki --endpoint https://\(network).1:2379"
        let output = Shell.run("cd \(folder); \(TernProgram.command) \(command) \(place)")
        // Columns are one space apart.
        return output.split(separator: " ").joined(separator: " ")
    }

    /// The files below a folder with the plain value, as it was sent or in base64.
    private func files(withNeedleIn place: String) -> String {
        Shell.run(
            "grep -rlaF -e \(Self.needle) -e $(printf %s \(Self.needle) | base64 | cut -c1-20) \(folder)/\(place) "
                + "|| true")
    }

    @Test func `a new cluster encrypts its Secrets, changes the key while it runs, and restores with its backup`()
        async throws
    {
        defer { Shell.remove(folder) }
        var master = start(1)
        defer { master.end("KILL") }
        try await becomesReady()
        try await makeSecret("a")
        #expect(tern("encryption status").contains("secrets secretbox:v1:key1 1"))

        #expect(tern("encryption rotate").contains("added key2"))
        try await eventually("all values have the new key", logs: folder) {
            let status = tern("encryption status")
            return status.contains("secrets secretbox:v1:key2 1") && !status.contains("key1")
        }
        #expect(tern("encryption prune --yes").contains("removed secretbox:v1:key1"))
        #expect(tern("encryption prune").contains("every key is in use"))
        try await eventually("the file was read twice", logs: folder) {
            Shell.run("grep -c 'loaded new encryption' \(folder)/m1.log") == "2\n"
        }
        #expect(ask("\(Self.secrets)/a").hasSuffix(" 200"))

        let backup = Shell.run(
            "cd \(folder); \(TernProgram.command) backup b --data-dir \(folder)/m1 --config-dir \(folder)/none "
                + "--endpoint https://\(network).1:2379 && mkdir x && tar -C x -xzf b/*.tar.gz && ls x/pki")
        #expect(backup.contains("encryption.yaml"), "\(backup)")
        #expect(files(withNeedleIn: "m1/store") == "" && files(withNeedleIn: "x") == "")

        try await makeSecret("b")
        master.end()
        _ = Shell.run("mv \(folder)/m1/pki/encryption.yaml \(folder)/aside")
        master = start(1)
        try await eventually("it ends without its keys", logs: folder) { master.isGone }
        #expect(master.log.contains("encrypted with \"secretbox:v1:key2\", and this master has no keys"))
        master = start(1, "--accept-unreadable-values")
        try await becomesReady()
        #expect(ask(Self.secrets).hasSuffix(" 500") && ask("/api/v1/nodes").hasSuffix(" 200"))
        let unsafely = "ignoreStoreReadErrorWithClusterBreakingPotential=true"
        #expect(ask("\(Self.secrets)/b?\(unsafely)", "-X DELETE").hasSuffix(" 200"))
        master.end()
        _ = Shell.run("mv \(folder)/aside \(folder)/m1/pki/encryption.yaml")
        master = start(1)
        try await becomesReady()
        #expect(ask("\(Self.secrets)/a").hasSuffix(" 200"))
    }

    @Test func `a master that has lost its keys does not serve, even if no Secret is stored`() async throws {
        defer { Shell.remove(folder) }
        var master = start(1)
        defer { master.end("KILL") }
        try await becomesReady()
        try await makeSecret("a")
        #expect(ask("\(Self.secrets)/a", "-X DELETE").hasSuffix(" 200"))
        try await eventually("the keys are recorded", logs: folder) {
            Shell.succeeds("grep -rq /tern/encryption/ \(folder)/m1/store")
        }
        master.end()
        _ = Shell.run("rm \(folder)/m1/pki/encryption.yaml")
        master = start(1)
        try await eventually("it ends without its keys", logs: folder) { master.isGone }
        #expect(master.log.contains("has lost its configuration"))
    }

    @Test func `a cluster from before encryption encrypts once every master has the file`() async throws {
        defer { Shell.remove(folder) }
        _ = Shell.run("mkdir -p \(folder)/m1/pki")
        _ = try ClusterIdentity(directory: "\(folder)/m1/pki")
        _ = Shell.run("cd \(folder); rm m1/pki/encryption.yaml; for m in m2 m3; do mkdir $m; cp -r m1/pki $m/; done")
        var masters = (1...3).map { start($0, of: 3) }
        defer { for master in masters { master.end("KILL") } }
        for number in 1...3 { try await becomesReady(number) }
        try await makeSecret("old")
        #expect(tern("encryption status").contains("encryption is off"))
        #expect(tern("encryption enable").contains("Copy it to the same place"))
        for number in 1...3 {
            if number == 2 { _ = Shell.run("cp \(folder)/m1/pki/encryption.yaml \(folder)/m2/pki/") }
            if number == 3 { _ = Shell.run("\(TernProgram.command) encryption enable --pki-dir \(folder)/m3/pki") }
            masters[number - 1].end()
            masters[number - 1] = start(number, of: 3)
            try await becomesReady(number)
            if number < 3 {
                try await makeSecret("between\(number)")
                let silent = number == 1 ? "m2, m3" : "m3"
                try await eventually("the log names \(silent)", logs: folder) {
                    Shell.succeeds("grep -q 'no value is encrypted yet: .*: \(silent)$' \(folder)/m1.log")
                }
                #expect(tern("encryption status").contains("secrets not encrypted \(number + 1)"))
            }
        }
        // The third master was given a key of its own by mistake.
        try await eventually("the others tell it", logs: folder) {
            Shell.succeeds("grep -q 'these masters lack keys of .*: m3' \(folder)/m1.log")
        }
        #expect(tern("encryption status").contains("secrets not encrypted 3"))
        _ = Shell.run("cp \(folder)/m1/pki/encryption.yaml \(folder)/m3/pki/")
        try await eventually("the old values are encrypted", logs: folder) {
            let status = tern("encryption status")
            return status.contains("secrets secretbox:v1:key1 3") && !status.contains("not encrypted")
        }
        // The file reaches one master after the other; none meets a value that it cannot read.
        #expect(tern("encryption rotate").contains("added key2"))
        try await makeSecret("new")
        for number in 1...3 {
            try await eventually("m\(number) reads it", logs: folder) {
                ask("\(Self.secrets)/new", of: number).hasSuffix(" 200")
            }
        }
        for number in 2...3 { _ = Shell.run("cp \(folder)/m1/pki/encryption.yaml \(folder)/m\(number)/pki/") }
        try await eventually("all values have the new key", logs: folder) {
            tern("encryption status").contains("secrets secretbox:v1:key2 4")
        }
        for number in 1...3 { #expect(ask(Self.secrets, of: number).hasSuffix(" 200")) }

        // While the third master is off, its keys go out of use. Its own state still needs them.
        masters[2].end()
        #expect(ask(Self.secrets, "-X DELETE").hasSuffix(" 200"))
        let keyless = """
            apiVersion: apiserver.config.k8s.io/v1
            kind: EncryptionConfiguration
            resources: [{resources: [secrets], providers: [{identity: {}}]}]
            """
        _ = Shell.run("echo '\(keyless)' >\(folder)/m3/pki/encryption.yaml")
        masters[2] = start(3, of: 3)
        try await becomesReady(3)
        #expect(ask(Self.secrets, of: 3).hasSuffix(" 200"))
    }

    @Test func `a KMS plugin encrypts, and its silence stops neither reads nor other writes`() async throws {
        defer { Shell.remove(folder) }
        let plugin = TestPlugin()
        let server = try await plugin.start(on: "\(folder)/kms.sock")
        _ = Shell.run(
            """
            cat > \(folder)/kms.yaml <<END
            apiVersion: apiserver.config.k8s.io/v1
            kind: EncryptionConfiguration
            resources:
            - resources: [secrets]
              providers:
              - kms: {apiVersion: v2, name: vault, endpoint: 'unix://\(folder)/kms.sock', timeout: 1s}
            END
            """)
        let flag = "--encryption-provider-config \(folder)/kms.yaml"
        var master = start(1, flag)
        defer { master.end("KILL") }
        try await becomesReady()
        try await makeSecret("a")
        #expect(files(withNeedleIn: "m1/store") == "")
        #expect(ask("/healthz/kms-providers") == "ok 200")
        #expect(plugin.count("Encrypt") == 1)

        plugin.hang(true)
        #expect(ask("\(Self.secrets)/a").hasSuffix(" 200"))
        try await makeSecret("b")
        master.end()
        master = start(1, flag)
        try await becomesReady()
        #expect(ask("/healthz/kms-providers").contains("kmsv2 Provider vault is not healthy"))
        #expect(ask("\(Self.secrets)/a").hasSuffix(" 500"), "its data key is not there yet")
        #expect(ask("/api/v1/namespaces/default/configmaps").hasSuffix(" 200"))
        plugin.hang(false)
        try await eventually("the plugin answers again", logs: folder) { ask("/healthz/kms-providers") == "ok 200" }
        #expect(ask("\(Self.secrets)/a").hasSuffix(" 200") && ask("\(Self.secrets)/b").hasSuffix(" 200"))
        #expect(plugin.count("Encrypt") == 1, "the recorded data key is used again")
        await server.stop(grace: .zero)
    }
}
