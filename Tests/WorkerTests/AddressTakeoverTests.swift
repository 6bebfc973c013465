// Addresses of load balancers on a real kernel: two workers and a client on one bridge, each in a namespace of its own.
// The part of a worker that answers for the addresses runs as a process, so that it can be killed.
import API
import CLinux
import Glibc
import KernelNetwork
import Logging
import NetworkAgents
import NodeSetup
import ServiceRules
import System
import Testing

/// Names the namespace in which this process shall answer, instead of running tests.
private let roleVariable = "TERN_TEST_ANNOUNCER"

/// A bridge with hosts on it.
private final class TestNetwork {
    static let hosts = ["w1": "10.89.78.1", "w2": "10.89.78.2", "client": "10.89.78.9"]
    let name = "tern-arp-\(getpid())"

    init() throws {
        try Subprocess.run(["ip", "netns", "add", name])
        try Subprocess.run(["ip", "-n", name, "link", "add", "br0", "type", "bridge", "forward_delay", "0"])
        try Subprocess.run(["ip", "-n", name, "link", "set", "br0", "up"])
        for (host, address) in Self.hosts {
            let space = space(host)
            try Subprocess.run(["ip", "netns", "add", space])
            try Subprocess.run(["ip", "-n", space, "link", "set", "lo", "up"])
            try Subprocess.run(
                ["ip", "-n", name, "link", "add", host, "type", "veth", "peer", "name", "eth0", "netns", space])
            try Subprocess.run(["ip", "-n", name, "link", "set", host, "master", "br0", "up"])
            try Subprocess.run(["ip", "-n", space, "addr", "add", "\(address)/24", "dev", "eth0"])
            try Subprocess.run(["ip", "-n", space, "link", "set", "eth0", "up"])
        }
    }

    deinit {
        for space in [name] + Self.hosts.keys.map(space) {
            do { try Subprocess.run(["ip", "netns", "delete", space]) } catch { Issue.record(error) }
        }
    }

    func space(_ host: String) -> String { "\(name)-\(host)" }

    /// A worker: its proxy's rules and a server behind them, and the process that answers for the address.
    func startWorker(_ host: String, _ balancer: String) throws -> (server: TestServer, process: pid_t) {
        let own = Self.hosts[host] ?? ""
        let server = try insideNamespace(space(host)) {
            var service = Sample.service("web", ip: "10.96.0.50", ["type": "LoadBalancer"])
            service["status"] = ["loadBalancer": ["ingress": [["ip": .string(balancer)]]]]
            let state = Sample.state([service], [Sample.slice("web", [Sample.endpoint(own)])])
            try RuleKeeper(place: try Sample.place(), logger: Logger(label: "test")).apply(state, changed: state.keys)
            return TestServer([try bound(SOCK_STREAM, own, 8080), try bound(SOCK_DGRAM, own, 8080)], host)
        }
        return (server, try startAnnouncer(host, balancer))
    }

    func startAnnouncer(_ host: String, _ balancer: String) throws -> pid_t {
        let program = try String(unsafeUninitializedCapacity: 4096) { buffer in
            let count = buffer.withMemoryRebound(to: CChar.self) { readlink("/proc/self/exe", $0.baseAddress!, 4096) }
            return try #require(count > 0 ? count : nil)
        }
        let role = "\(roleVariable)=\(space(host)) \(Self.hosts[host] ?? "") \(balancer)"
        return try Subprocess.launch(
            [
                Subprocess.find("env") ?? "env", role, program, "--testing-library", "swift-testing", "--filter",
                "AnnouncerProcess"
            ], log: "/dev/null")
    }

    /// The Ethernet address at which the client finds an address of the network; nil when none answers.
    func neighbour(_ address: String) throws -> String? {
        let words = try Subprocess.run(["ip", "-n", space("client"), "neigh", "show", address]).split(separator: " ")
        guard let at = words.firstIndex(of: "lladdr"), at + 1 < words.count else { return nil }
        return String(words[at + 1])
    }
}

@Suite(.serialized, .enabled(if: canMakeNamespaces && getenv(roleVariable) == nil, "needs root and ip"))
struct AddressTakeoverTests {
    private static let balancer = "10.89.78.100"

    /// Asks again and again: the answer, its Ethernet address, and how many milliseconds passed without an answer.
    private func follow(
        _ network: TestNetwork, _ what: String, until isDone: (String, String) -> Bool
    ) throws -> (worker: String, link: String, gap: Int) {
        let space = network.space("client")
        let start = monotonicMilliseconds()
        var (lastAnswer, gap) = (start, 0)
        while monotonicMilliseconds() - start < 60_000 {
            let answer = try insideNamespace(space) { try askHere(Self.balancer, 80, milliseconds: 100) }
            if let worker = answer?.split(separator: " ").first.map(String.init) {
                let now = monotonicMilliseconds()
                gap = max(gap, now - lastAnswer)
                lastAnswer = now
                if let link = try network.neighbour(Self.balancer), isDone(worker, link) { return (worker, link, gap) }
            }
            usleep(10_000)
        }
        throw WorkerError("\(what) did not come true")
    }

    @Test(.timeLimit(.minutes(3)))
    func `another worker answers for the address of one that is killed or cut off, and a client goes on`() throws {
        let network = try TestNetwork()
        var workers = [
            "w1": try network.startWorker("w1", Self.balancer), "w2": try network.startWorker("w2", Self.balancer)
        ]
        defer {
            for worker in workers.values {
                kill(worker.process, SIGKILL)
                _ = Subprocess.wait(for: worker.process)
            }
        }
        let first = try follow(network, "an answer") { _, _ in true }
        // Both have started, and one of them has the address for good.
        usleep(2_000_000)
        let settled = try follow(network, "a second answer") { _, _ in true }
        let victim = try #require(workers[settled.worker])
        kill(victim.process, SIGKILL)
        _ = Subprocess.wait(for: victim.process)
        let after = try follow(network, "another worker") { worker, link in
            worker != settled.worker && link != settled.link
        }
        print("load balancer: first answer by \(first.worker); killed \(settled.worker): gap \(after.gap) ms")
        workers[settled.worker]?.process = try network.startAnnouncer(settled.worker, Self.balancer)
        let back = try follow(network, "the first worker again") { worker, _ in worker == settled.worker }
        try Subprocess.run(["ip", "-n", network.name, "link", "set", back.worker, "down"])
        let cut = try follow(network, "another worker") { worker, link in worker != back.worker && link != back.link }
        print("load balancer: cut off \(back.worker): gap \(cut.gap) ms")
        #expect(cut.link == after.link)
    }
}

/// Runs in a process of its own until it is killed.
@Suite(.enabled(if: getenv(roleVariable) != nil, "the other half of AddressTakeoverTests"))
struct AnnouncerProcess {
    @Test func `answers for an address`() throws {
        let role = String(cString: try #require(getenv(roleVariable))).split(separator: " ").map(String.init)
        let address = try #require(IPAddress(role[1]))
        let balancer = try #require(IPAddress(role[2]))
        try insideNamespace(role[0]) {
            let announcer = try AddressAnnouncer(nodeAddress: address, logger: Logger(label: "test"))
            try announcer.start()
            announcer.set(AnnouncedAddresses(known: [balancer], served: [balancer]))
            while true { pause() }
        }
    }
}
