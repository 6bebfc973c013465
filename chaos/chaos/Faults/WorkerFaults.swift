// Faults that leave a worker half broken: its process runs, but a part of what it has set up is gone or hangs.
import ChaosCore
import NodeSetup
import Synchronization
import System

/// A change of a worker's machine, as lines of shell that run inside it.
struct Damage: Sendable {
    var cause: String
    /// Succeeds once the damage is repaired.
    var test: String

    private static let images: String = "ctr -a \(Containerd.socket) -n k8s.io images"
    private static let hasRoutes: String = "ip route show dev tern.1 | grep -q via"
    private static let forwardingFile: String = "/proc/sys/net/ipv4/ip_forward"

    /// The tables of other faults stay.
    static let flushedRules: Damage = Damage(
        cause: "nft list tables | grep ' tern-' > /run/chaos-tables; sed 's/^/delete /' /run/chaos-tables | nft -f -",
        test: "while read -r table; do nft list $table || exit; done < /run/chaos-tables")
    /// The Services lead to addresses that no pod has, as in rules that were saved long ago.
    static let staleRules: Damage = Damage(
        cause: #"""
            nft list table ip tern-proxy | sed -E 's/10\.244\.([0-9]+\.[1-9])/10.243.\1/g' > /run/chaos-rules
            grep -qF 10.243. /run/chaos-rules
            { echo delete table ip tern-proxy; cat /run/chaos-rules; } | nft -f -
            """#,
        test: "nft list table ip tern-proxy > /run/chaos-rules && ! grep -qF 10.243. /run/chaos-rules")
    static let forwarding: Damage = Damage(cause: "echo 0 > \(forwardingFile)", test: "grep -q 1 \(forwardingFile)")
    static let device: Damage = Damage(cause: "ip link delete tern.1", test: hasRoutes)
    static let routes: Damage = Damage(
        cause: """
            ip route show | grep '^10[.]244[.]' | cut -d ' ' -f 1 | while read -r to; do
              ip route delete $to || [ -z "$(ip route show $to)" ]
            done
            """,
        test: """
            \(hasRoutes) && for pod in $(ls /sys/class/net | grep ^veth); do
              ip route show dev $pod | grep -q . || exit
            done
            """)
    static let sandboxImage: Damage = Damage(
        cause: """
            digest=$(\(images) list name==\(PauseImage.reference) | awk 'NR == 2 { print $3 }')
            \(images) remove --sync $(\(images) list -q target.digest==$digest)
            """,
        test: "\(images) list -q | grep -qxF \(PauseImage.reference)")
}

/// The worker must repair the damage itself, so `heal` only waits for that.
final class DamagedWorker: Fault {
    private static let repairSeconds: Int = 15
    private let site: FaultSite
    private let damage: Damage
    private let deadline: Mutex<Int> = Mutex(0)

    init(_ site: FaultSite, _ damage: Damage) { (self.site, self.damage) = (site, damage) }

    func strike() async throws {
        try await site.each { [self] in try await site.cluster.shell(on: $0, "set -e\n\(damage.cause)") }
        deadline.withLock { $0 = monotonicMilliseconds() + Self.repairSeconds * 1000 }
    }

    func heal() async throws {
        try await site.each { [self] host in
            let test: [String] = [site.cluster.binary, "host", host, "--", "sh", "-c", damage.test]
            while true {
                let isLate: Bool = monotonicMilliseconds() > deadline.withLock { $0 }
                if try await site.cluster.attempt(test).status == 0 { return }
                if isLate { throw ChaosError("\(host) has not repaired it within \(Self.repairSeconds) s") }
                try await Task.sleep(for: .milliseconds(500))
            }
        }
    }
}

/// Stops containerd. The worker replaces it, unless it has grown patient through earlier hangs.
struct RuntimeHang: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws {
        try await site.each { try await site.cluster.shell(on: $0, signalScript("containerd", "STOP")) }
    }

    /// There is no containerd for a moment while the worker replaces it.
    func heal() async throws {
        try await site.each { try await site.cluster.shell(on: $0, signalScript("containerd", "CONT") + " || true") }
    }
}

/// A firewall drops what comes out of the tunnel. The worker cannot repair that, so the verdict must tell.
struct BlockedTunnel: Fault {
    private static let table: String = "table inet tern_chaos_tunnel"
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws {
        try await load(
            "\(Self.table) { chain incoming { type filter hook prerouting priority -500; iifname \"tern.1\" drop; }; }")
    }

    func heal() async throws { try await load("delete \(Self.table)") }

    private func load(_ rules: String) async throws {
        try await site.each { try await site.cluster.run(site.cluster.inNetwork($0, ["nft", rules])) }
    }
}

/// Pulls one of a worker's two cables. The other worker must serve the load balancer before the cable is back.
struct PulledCable: Fault {
    let site: FaultSite
    /// The name of a worker's port on the switch.
    let port: @Sendable (_ worker: String) -> String

    func strike() async throws { try await setPorts("down") }

    func heal() async throws {
        let isServed: Bool = await PublicNetwork(cluster: site.cluster).becomesServed()
        try await setPorts("up")
        guard isServed else { throw ChaosError("no other worker has served the load balancer") }
    }

    private func setPorts(_ state: String) async throws {
        try await site.each {
            try await site.cluster.run(site.cluster.inNetwork("sw", ["ip", "link", "set", port($0), state]))
        }
    }
}
