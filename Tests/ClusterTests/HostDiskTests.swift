// The hosts of the development cluster have folders of their own, as machines do.
import TestSupport
import Testing
import Worker

@Suite(
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(5)))
struct HostDiskTests {
    @Test func `files of a host outlive its kill, and reach neither another host nor the machine`() async throws {
        let cluster = try TestCluster()
        // Hosts share these two with a machine that has the program or a mount there.
        let further = try ["/opt", "/srv"].filter { folder in
            try Files.exists(folder) && !cluster.binary.hasPrefix(folder) && Files.mountPoints(below: folder).isEmpty
        }
        let files = (["/etc", "/var/lib", "/var/log"] + further).map { "\($0)/tern-test-\(cluster.hash)" }
        func found(on host: String) throws -> [String] {
            let script = "ls \(files.joined(separator: " ")) 2>/dev/null; true"
            return try cluster.tern("host", host, "--", "sh", "-c", script).split(separator: "\n").map(String.init)
        }
        do {
            try cluster.up()
            try cluster.tern("host", "w2", "--", "sh", "-c", "touch \(files.joined(separator: " "))")
            try cluster.tern("kill", "w2")
            try cluster.up()
            #expect(try found(on: "w2") == files.sorted())
            #expect(try found(on: "w1").isEmpty)
        } catch { Issue.record("\(error)") }
        try cluster.remove()
        #expect(files.filter(Files.exists).isEmpty)
    }
}
