// A member catches up while the kernel limits the bandwidth. Each member is a `tern kv` in a process of its own, and
// all share the loopback device of a network namespace.
import Glibc
import TestSupport
import Testing

@Suite(
    .serialized, .enabled(if: Members.isPossible, "needs the program beside the tests and etcdctl"),
    .enabled(if: Shell.succeeds("unshare -n tc qdisc add dev lo root tbf rate 1mbit burst 4k limit 4k"), "needs root"),
    .timeLimit(.minutes(10)))
struct ThrottledLinkTests {
    private static let (valueBytes, keys) = (750_000, 8)

    enum Lack: CaseIterable { case state, entries }

    private func fill(_ members: Members) {
        _ = Shell.run("head -c \(Self.valueBytes) /dev/zero | tr '\\0' v > \(members.folder)/value")
        for key in 0..<Self.keys {
            #expect(members.etcdctl("a", "put k/\(key) < \(members.folder)/value").hasPrefix("OK"))
        }
        #expect(members.etcdctl("a", "put last v").hasPrefix("OK"))
    }

    /// A restored log begins after the state, so a member without its database needs a snapshot.
    private func restoreWithoutStateOfC(_ members: Members) throws {
        _ = members.tern("snapshot save snap --endpoint \(members.client("a"))")
        for name in members.names { members.kill(name, "KILL") }
        for name in members.names {
            Shell.remove(members.data(name))
            let flags = "--name \(name) --data-dir \(name) --initial-cluster \(members.cluster(members.names))"
            let restored = members.tern("snapshot restore snap \(flags)")
            try #require(!restored.contains("[exit "), "\(restored)")
        }
        _ = Shell.run("rm \(members.data("c"))/state.sqlite*")
        for name in ["a", "b"] { members.start(name) }
        try #require(members.isServing("a"), "\(members.log("a"))")
    }

    @Test(arguments: Lack.allCases)
    func `a member behind 4 Mbit a second gets what it lacks once, while clients write`(_ lack: Lack) async throws {
        let members = Members(["a", "b", "c"]), namespace = "tern-throttled-\(getpid())"
        try #require(Shell.succeeds("ip netns add \(namespace)"))
        defer {
            members.end()
            _ = Shell.run("ip netns delete \(namespace)")
        }
        members.prefix = "nsenter --net=/run/netns/\(namespace) "
        try #require(Shell.succeeds("\(members.prefix)ip link set lo up mtu 1500"))
        for name in members.names { members.start(name) }
        for name in members.names { try #require(members.isServing(name), "\(members.log(name))") }
        members.kill("c")
        fill(members)
        if lack == .state { try restoreWithoutStateOfC(members) }
        try #require(Shell.succeeds("\(members.prefix)tc qdisc add dev lo root tbf rate 4mbit burst 16k latency 200ms"))
        members.start("c")
        try await eventually("c catches up") {
            #expect(members.etcdctl("a", "put meanwhile v").hasPrefix("OK"))
            try await Task.sleep(for: .seconds(1))
            return members.etcdctl("c", "--command-timeout=2s get last --consistency=s").hasPrefix("last")
        }
        let received = Shell.run(
            "\(members.prefix)curl -s \(members.client("c"))/metrics"
                + " | awk '/^etcd_network_peer_received_bytes_total/ { sum += $2 } END { printf \"%d\", sum }'")
        let bytes = try #require(Int(received.filter(\.isNumber))), size = Self.keys * Self.valueBytes
        // The first append may be a probe that the member ignores.
        #expect(bytes >= size && bytes <= size * 12 / 10 + (lack == .entries ? Self.valueBytes : 0))
    }
}
