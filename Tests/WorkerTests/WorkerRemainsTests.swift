import Glibc
import NodeSetup
import Testing

struct WorkerRemainsTests {
    private func entry(_ pid: pid_t, _ parent: pid_t, _ command: String) -> ProcessTable.Entry {
        ProcessTable.Entry(pid: pid, parent: parent, arguments: command.split(separator: " ").map(String.init))
    }

    @Test func `the processes of pods are found, those of another runtime are not`() {
        let shim = "/usr/bin/containerd-shim-runc-v2 -namespace k8s.io -id a -address"
        let table = ProcessTable(entries: [
            entry(1, 0, "/sbin/init"), entry(10, 1, "\(shim) /run/tern/containerd.sock"), entry(11, 10, "/pause"),
            entry(12, 10, "sh -c server"), entry(13, 12, "server"), entry(20, 1, "\(shim) /run/containerd.sock"),
            entry(21, 20, "/pause"), entry(30, 1, "containerd -c /data/containerd/config.toml"),
            entry(40, 1, "grep -address /run/tern/containerd.sock")
        ])
        let shims = table.shims(ofRuntimeAt: "/run/tern/containerd.sock")
        #expect(shims == [10])
        #expect(table.children(of: shims) == [11, 12])
        #expect(table.descendants(of: shims) == [11, 12, 13])
        #expect(table.processes(with: "/data/containerd/config.toml") == [30])
    }

    @Test func `a process's parent is read whatever its program is called`() {
        #expect(ProcessTable.parent("7 (a) S 3 (b) R 4) S 1 7 7 0") == 1)
        #expect(ProcessTable.parent("7 (sh) S 42 7") == 42)
        for broken in ["", "7", "7 (sh)", "7 (sh) S", "7 (sh) S x 1"] { #expect(ProcessTable.parent(broken) == nil) }
    }

    @Test func `this process is in the table with its parent`() {
        #expect(ProcessTable.read().entries.contains { $0.pid == getpid() && $0.parent == getppid() })
    }

    @Test func `only tables of the worker are removed`() {
        let listing = "table ip tern-proxy\ntable ip filter\ntable ip6 tern-node\ntable inet ternary\n\n"
        #expect(WorkerTeardown.ownTables(listing) == ["table ip tern-proxy", "table ip6 tern-node"])
    }
}
