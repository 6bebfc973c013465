// A worker that was off for so long that its certificate has expired.
import NetPKI
import NodeSetup
import TestSupport
import Testing

@Suite(
    .serialized,
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(5)))
struct ExpiredWorkerTests {
    /// Machine 1 is the master; its worker gets the certificate without asking the API.
    @Test(arguments: [1, 2])
    func `the join command replaces an expired certificate, and leaves it if the join is refused`(machine: Int) throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        _ = cluster.tern(1, "init --name m1 --advertise-address 10.99.0.1 @ -- --bind-address 10.99.0.1")
        cluster.start(1)
        let printed = cluster.tern(1, "init @").split(separator: "\n")
        let line = try #require(printed.last { $0.hasPrefix("  tern join ") }, "\(cluster.log(1))")
        let join = "\(line.dropFirst("  tern ".count)) --name m\(machine) --advertise-address 10.99.0.\(machine) @"
        let first = cluster.tern(machine, join)
        try #require(first.contains("This machine is set up"), "\(first)")

        let files = NodeFiles(dataDirectory: "\(cluster.folder)/\(machine)/data/worker")
        let pki = "\(cluster.folder)/1/data/pki"
        let authority = try CertificateAuthority(
            certificatePEM: try PrivateFile.read("\(pki)/ca.crt"), keyPEM: try PrivateFile.read("\(pki)/ca.key"))
        let expired = try authority.issue(
            CertificateSpec(
                commonName: "system:node:m\(machine)", organizations: ["system:nodes"], validitySeconds: 60),
            now: wallClockSeconds() - 7200)
        try PrivateFile.write(expired.keyPEM, to: files.key)
        try PrivateFile.write(expired.certificatePEM, to: files.certificate)
        if machine == 2 {
            // After so long the first request is gone. A recent one would keep the name taken.
            #expect(cluster.run("kubectl delete csr --all").contains("deleted"))
            let refused = cluster.tern(
                machine, join.replacing(#/--token \S+/#, with: "--token abcdef.0123456789abcdef"))
            #expect(refused.contains("the token is wrong"), "\(refused)")
            #expect(try PrivateFile.read(files.certificate) == expired.certificatePEM)
        }

        let again = cluster.tern(machine, join)
        #expect(again.contains("This machine is set up"), "\(again)")
        let answer = cluster.run(
            "curl -s --cacert \(files.authority) --cert \(files.certificate) --key \(files.key) "
                + "https://10.99.0.1:6443/api/v1/nodes/m\(machine)")
        #expect(answer.contains("NotFound"), "\(answer)")
    }
}
