// A master that joins a running cluster by its flags, each master a process of its own on an address of loopback.
import Identity
import NetPKI
import TestSupport
import Testing

@Suite(.enabled(if: TernProgram.path != nil && Shell.has("curl"), "needs the program beside the tests, and curl"))
struct MasterJoinTests {
    private let folder = Shell.temporaryDirectory()
    /// Masters listen on fixed ports: each has an address of its own, in a range that no other run is likely to have.
    private let network = "127.\(Int.random(in: 64..<128)).\(Int.random(in: 0..<256))"

    private func start(_ number: Int, _ flags: String) -> ChildProcess {
        let address = "\(network).\(number)"
        let members = (1...number).map { "m\($0)=https://\(network).\($0):2380" }.joined(separator: ",")
        return ChildProcess(
            "exec \(TernProgram.command) master --name m\(number) --data-dir m\(number) --advertise-address \(address) "
                + "--bind-address \(address) --initial-cluster \(members) \(flags)",
            in: folder, log: "m\(number).log")
    }

    /// As an administrator: the body, then the status.
    private func ask(_ number: Int, _ path: String, _ more: String = "") -> String {
        Shell.run(
            "curl -sA test -m 10 --cacert \(folder)/m1/pki/ca.crt --cert \(folder)/admin.crt --key \(folder)/admin.key "
                + "-w ' %{http_code}' \(more) 'https://\(network).\(number):6443\(path)'")
    }

    private func prepareAdministrator() throws {
        let admin = try ClusterIdentity(directory: "\(folder)/m1/pki").administratorCertificate(name: "admin")
        try PrivateFile.write(admin.certificatePEM, to: "\(folder)/admin.crt")
        try PrivateFile.write(admin.keyPEM, to: "\(folder)/admin.key")
    }

    @Test func `a master with a new name joins once it is added, and shows no empty cluster before`() async throws {
        defer { Shell.remove(folder) }
        let first = start(1, "--initial-cluster-token blue")
        defer { first.end("KILL") }
        try await eventually("the first is ready", logs: folder) {
            Shell.run("curl -sk -m 5 https://\(network).1:6443/readyz") == "ok"
        }
        try prepareAdministrator()
        let maps = "/api/v1/namespaces/default/configmaps"
        try await eventually("a write", logs: folder) {
            ask(1, maps, "-H 'content-type: application/json' -d '{\"metadata\":{\"name\":\"kept\"}}'").hasSuffix(
                " 201")
        }

        _ = Shell.run("mkdir \(folder)/m2; cp -r \(folder)/m1/pki \(folder)/m2/")
        var second = start(2, "--initial-cluster-state existing")
        try await eventually("it names the flag that is missing", logs: folder) {
            ask(2, "/readyz").contains("another --initial-cluster-token")
        }
        second.end()
        second = start(2, "--initial-cluster-state existing --initial-cluster-token blue")
        defer { second.end("KILL") }
        try await eventually("it says how it is added", logs: folder) { ask(2, "/readyz").contains("tern member add") }
        #expect(ask(2, "/livez").hasSuffix("ok 200"))
        #expect(ask(2, "\(maps)?resourceVersion=0").hasSuffix(" 503"))

        let store = "--endpoint https://\(network).1:2379 --pki-dir \(folder)/m1/pki"
        let added = Shell.run("\(TernProgram.command) member add https://\(network).2:2380 \(store)")
        #expect(!added.contains("[exit "), "\(added)")
        try await eventually("it is ready", logs: folder) { ask(2, "/readyz").hasSuffix("ok 200") }
        #expect(ask(2, "\(maps)/kept?resourceVersion=0").hasSuffix(" 200"))
        // As etcdctl takes them, too.
        let flags = Shell.run(
            "\(TernProgram.command) member certificate --pki-dir \(folder)/m1/pki --output \(folder)/c"
        )
        .filter { $0 != "\n" }
        #expect(flags == "--cacert \(folder)/c/ca.crt --cert \(folder)/c/client.crt --key \(folder)/c/client.key")
        let list = "\(TernProgram.command) member list --endpoint https://\(network).1:2379 \(flags)"
        try await eventually("it votes", logs: folder) {
            let members = Shell.run(list).split(separator: "\n")
            return members.count == 2 && members.allSatisfy { $0.contains("voter") }
        }
    }
}
