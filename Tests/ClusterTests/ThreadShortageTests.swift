// Servers that can start no thread go on.
import API
import System
import Testing

extension ClusterTests {
    @Test func `a master without process IDs answers on every connection`() async throws {
        let cluster = try cluster()
        let address = try #require(try cluster.status()["members"]?.elements.first { $0["name"] == "m1" }?["address"])
        let kubectl = [
            cluster.binary, "host", "m2", "--", "kubectl", "--server=https://\(address.string ?? ""):6443",
            "--request-timeout=20s"
        ]
        let top = Files.exists("/sys/fs/cgroup/cgroup.controllers") ? "/sys/fs/cgroup" : "/sys/fs/cgroup/pids"
        let group = "\(top)/\(try #require(Files.names(in: top).first { $0.hasSuffix("\(cluster.hash)-m1") }))"
        try cluster.tern("pause", "m1")
        try Files.set("\(group)/pids.max", "1")
        // The threads of tasks end after 5 s without work, so the master needs new ones when it goes on.
        try await Task.sleep(for: .seconds(6))
        try cluster.tern("resume", "m1")
        try await cluster.eventually("a thread is refused") { try Files.text("\(group)/pids.events") != "max 0\n" }
        try await cluster.eventually("ten new connections in a row are served") {
            try (0..<10).allSatisfy { number in
                let write = ["annotate", "--overwrite", "namespace/default", "threads=\(number)"]
                return try cluster.attempt(program: kubectl + write).status == 0
            }
        }
        try Files.set("\(group)/pids.max", "max")
        try await cluster.eventually("all three") { try self.isWhole() }
    }
}
