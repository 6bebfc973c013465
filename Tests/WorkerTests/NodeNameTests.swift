import NetPKI
import NodeSetup
import System
import Testing

struct NodeNameTests {
    @Test func `a machine's name becomes one that the API takes, or is refused with a reason`() throws {
        #expect(try NodeName.normalized(" DB-Server-7.Example.ORG\n") == "db-server-7.example.org")
        for bad in ["", "a_b", "-a", "a-", "a..b", "a b", "ä", String(repeating: "a", count: 64)] {
            #expect(throws: WorkerError.self) { try NodeName.normalized(bad) }
        }
    }

    @Test func `a certificate that names the node in capital letters is asked for anew, any other stays`() throws {
        let folder = "/tmp/tern-node-name-\(UInt64.random(in: 0 ... .max))"
        defer { do { try Subprocess.run(["rm", "-rf", folder]) } catch { Issue.record(error) } }
        let files = NodeFiles(dataDirectory: folder)
        try Files.makeDirectory(files.folder)
        let authority = try CertificateAuthority.make(commonName: "test")
        let issued = try authority.issue(
            CertificateSpec(commonName: "system:node:DB-7", organizations: ["system:nodes"], usages: [.client]))
        try PrivateFile.write(issued.certificatePEM, to: files.certificate)
        #expect(try !files.removeCertificates(differingInCaseFrom: "db-8"))
        #expect(try files.removeCertificates(differingInCaseFrom: "db-7"))
        #expect(!Files.exists(files.certificate))
    }
}
