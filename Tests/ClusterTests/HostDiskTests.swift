// The hosts of the development cluster have root file systems of their own, as machines do.
import System
import TestSupport
import Testing

@Suite(
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(5)))
struct HostDiskTests {
    @Test func `files of a host outlive its kill, and reach neither another host nor the machine`() async throws {
        let cluster = try TestCluster()
        let name = "tern-test-\(cluster.hash)"
        let folders = ["/etc", "/var/lib", "/var/log", "/var", "/opt", "/srv", "/mnt", "/home", "/tmp", "/usr/bin", ""]
        let made = folders.map { "\($0)/\(name)" }
        let files = made.map { "\($0)/file" }
        func found(on host: String) throws -> [String] {
            let script = "ls \(files.joined(separator: " ")) 2>/dev/null; true"
            return try cluster.tern("host", host, "--", "sh", "-c", script).split(separator: "\n").map(String.init)
        }
        do {
            try cluster.up()
            let script = "mkdir -p \(made.joined(separator: " ")) && touch \(files.joined(separator: " "))"
            try cluster.tern("host", "w2", "--", "sh", "-c", script)
            #expect(made.filter(Files.exists).isEmpty)
            try cluster.tern("kill", "w2")
            try cluster.up()
            #expect(try found(on: "w2") == files.sorted())
            #expect(try found(on: "w1").isEmpty)
        } catch { Issue.record("\(error)") }
        try cluster.remove()
        #expect(made.filter(Files.exists).isEmpty)
    }
}
