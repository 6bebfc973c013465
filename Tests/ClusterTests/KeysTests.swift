// Keys of a cluster are replaced while it serves: three masters, each a process of its own on an address of loopback,
// with a copy of the identity directory of its own.
import API
import Identity
import NetPKI
import TestSupport
import Testing

@Suite(.enabled(if: TernProgram.path != nil && Shell.has("curl"), "needs the program beside the tests, and curl"))
struct KeysTests {
    private let folder = Shell.temporaryDirectory()
    /// Masters listen on fixed ports: each has an address of its own, in a range that no other run is likely to have.
    private let network = "127.\(Int.random(in: 64..<128)).\(Int.random(in: 0..<256))"

    private func start(_ number: Int) -> ChildProcess {
        let address = "\(network).\(number)"
        let members = (1...3).map { "m\($0)=https://\(network).\($0):2380" }.joined(separator: ",")
        return ChildProcess(
            "exec \(TernProgram.command) master --name m\(number) --data-dir m\(number) --advertise-address \(address) "
                + "--bind-address \(address) --initial-cluster \(members)",
            in: folder, log: "m\(number).log")
    }

    /// With the files `NAME.crt` and `NAME.key`: the body, then the status.
    private func ask(
        _ name: String, _ path: String, _ more: String = "", master: Int = 1, trust: String = "m1/pki/ca.crt"
    )
        -> String
    {
        Shell.run(
            "curl -sA test -m 10 --cacert \(folder)/\(trust) --cert \(folder)/\(name).crt --key \(folder)/\(name).key "
                + "-w ' %{http_code}' \(more) 'https://\(network).\(master):6443\(path)'")
    }

    private func write(_ issued: IssuedCertificate, _ name: String) throws {
        try PrivateFile.write(issued.certificatePEM, to: "\(folder)/\(name).crt")
        try PrivateFile.write(issued.keyPEM, to: "\(folder)/\(name).key")
    }

    private func issueToken() async throws -> String {
        let path = "/api/v1/namespaces/default/serviceaccounts/default/token"
        var token = ""
        try await eventually("a token", logs: folder) {
            let answer = ask("root", path, "-H 'content-type: application/json' -d '{\"spec\":{}}'")
            guard answer.hasSuffix(" 201") else { return false }
            token = try JSON.parse(String(answer.dropLast(4)))["status", "token"]?.string ?? ""
            return !token.isEmpty
        }
        return token
    }

    private func keys(_ words: String) -> String {
        Shell.run("\(TernProgram.command) keys \(words) --pki-dir \(folder)/m1/pki --server \(network).1:6443")
    }

    @Test(.timeLimit(.minutes(10)))
    func `every key is replaced while the cluster serves, and the old ones end`() async throws {
        defer { Shell.remove(folder) }
        _ = Shell.run("mkdir -p \(folder)/m1/pki")
        let identity = try ClusterIdentity(directory: "\(folder)/m1/pki")
        for number in 2...3 {
            _ = Shell.run("mkdir \(folder)/m\(number); cp -r \(folder)/m1/pki \(folder)/m\(number)/")
        }
        _ = Shell.run("cp \(folder)/m1/pki/ca.crt \(folder)/former.crt")
        let masters = (1...3).map(start)
        defer { for master in masters { master.end("KILL") } }
        try write(identity.administratorCertificate(name: "root"), "root")
        try write(identity.kubeconfigCertificate(name: "tern-admin", group: "tern:cluster-admins"), "admin")
        for number in 1...3 {
            try await eventually("m\(number) is ready", logs: folder) {
                ask("root", "/readyz", master: number).hasSuffix("ok 200")
            }
        }

        // Masters ask each other, and have no other rights there.
        try write(identity.masterCertificate(), "master")
        try write(identity.administratorCertificate(name: "kube-apiserver-kubelet-client"), "kubelet-client")
        #expect(ask("master", "/tern/status", master: 2).hasSuffix(" 200"))
        #expect(ask("master", "/tern/settings", master: 2).hasSuffix(" 403"))
        let log = "/containerLogs/kube-system/kube-apiserver-m2/kube-apiserver"
        #expect(ask("kubelet-client", log, master: 2).hasSuffix(" 200"))
        #expect(ask("kubelet-client", "/api/v1/secrets", master: 2).hasSuffix(" 403"))

        // Administrators have their rights by a binding.
        try await eventually("administrators may see nodes", logs: folder) {
            ask("admin", "/api/v1/nodes").hasSuffix(" 200")
        }
        #expect(ask("admin", "/tern/status", master: 2).hasSuffix(" 200"))
        #expect(ask("admin", "/tern/keys", "-X POST -d {}").hasSuffix(" 403"))
        let binding = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/tern:cluster-admins"
        #expect(ask("root", binding, "-X DELETE").hasSuffix(" 200"))
        #expect(ask("admin", "/api/v1/nodes").hasSuffix(" 403"))
        #expect(ask("admin", "/tern/status").hasSuffix(" 403"))

        var token = try await issueToken()
        func isAccepted(_ token: String) -> Bool {
            Shell.run(
                "curl -s -m 10 --cacert \(folder)/m1/pki/ca.crt -H 'authorization: Bearer \(token)' -o /dev/null "
                    + "-w '%{http_code}' https://\(network).1:6443/api") == "200"
        }
        #expect(isAccepted(token))

        for key in ["service-accounts", "front-proxy", "store", "cluster"] {
            let replaced = keys("replace \(key)")
            #expect(replaced.contains("tern keys finish \(key)"), "\(replaced)")
            #expect(keys("status").contains("2 of 3: the new key signs"))
            // Certificates of the old key are good until the last step, and its clients reach the masters.
            #expect(isAccepted(token))
            #expect(ask("root", "/readyz", master: 3, trust: "former.crt").hasSuffix("ok 200"))
            let finished = keys("finish \(key) --yes")
            #expect(finished.contains("is replaced"), "\(finished)")
            if key == "service-accounts" {
                #expect(!isAccepted(token))
                token = try await issueToken()
            }
        }
        #expect(ask("root", "/api/v1/nodes").hasSuffix(" 401"))
        try write(ClusterIdentity(directory: "\(folder)/m3/pki").administratorCertificate(name: "new"), "new")
        #expect(ask("new", "/api/v1/nodes", master: 2).hasSuffix(" 200"))
        #expect(ask("new", "/api/v1/nodes", master: 2, trust: "former.crt").hasSuffix(" 200"))
        let status = keys("status").split(separator: "\n")
        #expect(status.filter { $0.hasSuffix("one key") }.count == 4, "\(status)")
    }

    @Test(.timeLimit(.minutes(10)))
    func `no further master restarts after one has died`() async throws {
        defer { Shell.remove(folder) }
        _ = Shell.run("mkdir -p \(folder)/m1/pki")
        try write(ClusterIdentity(directory: "\(folder)/m1/pki").administratorCertificate(name: "root"), "root")
        _ = Shell.run("cd \(folder); cp -r m1 m2; cp -r m1 m3; cp -r m1/pki operator")
        let masters = (1...3).map(start)
        defer { for master in masters { master.end("KILL") } }
        for number in 1...3 {
            try await eventually("m\(number) is ready", logs: folder) {
                ask("root", "/readyz", master: number).hasSuffix("ok 200")
            }
        }
        let leader = try JSON.parse(String(ask("root", "/tern/status").dropLast(4)))["leader"]?.string
        let servers = (1...3).map { "\(network).\($0):6443" }.joined(separator: ",")
        // The command is held from the moment at which its first master has the new key.
        let held =
            "\(TernProgram.command) keys replace front-proxy --pki-dir operator --server \(servers) >keys.log 2>&1 & "
            + "until ls m?/pki/*.next.key || ! kill -0 $!; do sleep 0.02; done >/dev/null 2>&1; kill -STOP $!; echo $!"
        let command = Shell.run("cd \(folder); \(held)").filter(\.isNumber)
        defer { Shell.end(command, "KILL") }
        func updated() -> [Int] {
            (1...3).filter { PrivateFile.exists("\(folder)/m\($0)/pki/front-proxy-ca.next.key") }
        }
        let before = updated()
        try #require(!before.isEmpty, "\(Shell.run("cat \(folder)/keys.log"))")
        // The victim is the last in the command's order.
        let waiting = (1...3).filter { !before.contains($0) }
        let victim = waiting.first { leader == "m\($0)" } ?? waiting.last ?? 3
        masters[victim - 1].end("KILL")
        _ = Shell.run("kill -CONT \(command)")
        try await eventually("the command fails", logs: folder) {
            Shell.run("cat \(folder)/keys.log").contains("Error:")
        }
        #expect(updated() == before, "\(Shell.run("cat \(folder)/keys.log"))")
    }
}
