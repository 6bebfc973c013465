// Faults of the network between the hosts. What a host may send or receive is limited by a table of nftables in the
// host's own namespace; loss and delay are made by a wire in user space (`Wire`), since not every kernel has netem.
import ChaosCore
import Glibc
import System

/// Pulls the host's cable.
struct Isolation: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws { try await site.each { try await site.cluster.tern("isolate", $0) } }

    func heal() async throws {
        try await site.each { host in
            try await site.cluster.run(
                site.cluster.inNetwork("sw", ["ip", "link", "set", host, "up"]))
        }
    }
}

/// The host sends, and receives nothing.
struct Deafness: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws { try await site.each { try await site.cluster.filter($0, incoming: "drop") } }
    func heal() async throws { try await site.each { try await site.cluster.unfilter($0) } }
}

/// The host receives, and sends nothing.
struct Muteness: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws { try await site.each { try await site.cluster.filter($0, outgoing: "drop") } }
    func heal() async throws { try await site.each { try await site.cluster.unfilter($0) } }
}

/// Cuts a master off the other masters, in both directions; clients and workers reach all of them.
struct MastersPartition: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws {
        let addresses = site.cluster.masters.map(DevelopmentCluster.address).joined(separator: ", ")
        try await site.each { host in
            try await site.cluster.filter(
                host, incoming: "ip saddr { \(addresses) } drop", outgoing: "ip daddr { \(addresses) } drop")
        }
    }

    func heal() async throws { try await site.each { try await site.cluster.unfilter($0) } }
}

/// Cuts a master off the others in one direction. A master sends its messages on connections that it has dialled, so a
/// firewall that drops one direction's packets to the peer port leaves the other direction working.
struct OneWayCut: Fault {
    enum Direction { case outgoing, incoming }

    private static let rule: String = "tcp dport 2380 drop"
    let site: FaultSite
    let direction: Direction

    func strike() async throws {
        try await site.each { host in
            switch direction {
            case .outgoing: try await site.cluster.filter(host, outgoing: Self.rule)
            case .incoming: try await site.cluster.filter(host, incoming: Self.rule)
            }
        }
    }

    func heal() async throws { try await site.each { try await site.cluster.unfilter($0) } }
}

/// Loses a fifth of the packets of each host, in both directions.
struct PacketLoss: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws { try await site.each { try await site.cluster.putWire($0, ["--loss", "20"]) } }
    func heal() async throws { try await site.each { try await site.cluster.removeWire($0) } }
}

/// Each packet of the host takes longer, by default 30 to 70 ms.
struct PacketDelay: Fault {
    let site: FaultSite
    let options: [String]
    init(_ site: FaultSite) { self.init(site, options: ["--delay", "50", "--jitter", "20"]) }
    init(_ site: FaultSite, options: [String]) { (self.site, self.options) = (site, options) }
    func strike() async throws {
        try await site.each { try await site.cluster.putWire($0, options) }
    }
    func heal() async throws { try await site.each { try await site.cluster.removeWire($0) } }
}

extension DevelopmentCluster {
    private static let table = "tern_chaos"

    /// Verdicts on what a host receives from and sends to the switch.
    fileprivate func filter(_ host: String, incoming: String = "accept", outgoing: String = "accept") async throws {
        let rules = """
            table inet \(Self.table) {
              chain incoming { type filter hook prerouting priority -500; iifname "eth0" \(incoming); }
              chain outgoing { type filter hook postrouting priority 500; oifname "eth0" \(outgoing); }
            }
            """
        try await run(inNetwork(host, ["nft", rules]))
    }

    fileprivate func unfilter(_ host: String) async throws {
        try await run(inNetwork(host, ["nft", "delete table inet \(Self.table)"]))
    }

    private func wireFile(_ host: String) -> String { "\(work)/wire-\(host).pid" }

    /// Leads the host's port through a process: port - wire - pair of devices - bridge.
    fileprivate func putWire(_ host: String, _ options: [String]) async throws {
        let (far, near) = ("\(host)-far", "\(host)-near")
        // The port must not answer for the switch's addresses while it stands alone.
        let script = """
            set -e
            ip link add \(far) type veth peer name \(near)
            echo 1 > /proc/sys/net/ipv4/conf/\(host)/arp_ignore
            ip link set \(near) up; ip link set \(host) nomaster; ip link set \(far) master br0 up
            """
        try await run(inNetwork("sw", ["sh", "-c", script]))
        guard let own = Files.readLink("/proc/self/exe") else { throw ChaosError("/proc is not there") }
        let pid = try Subprocess.launch(
            inNetwork("sw", [own, "wire", host, near] + options), log: "\(work)/wire.log")
        try Files.write("\(pid)", to: wireFile(host))
    }

    fileprivate func removeWire(_ host: String) async throws {
        if let pid = pid_t(try Files.text(wireFile(host))), pid > 1 {
            guard !Subprocess.hasEnded(pid) else { throw ChaosError("the wire of \(host) broke: see \(work)/wire.log") }
            Glibc.kill(pid, SIGKILL)
            _ = Subprocess.wait(for: pid)
        }
        let script = """
            set -e
            ip link set \(host) master br0 up
            echo 0 > /proc/sys/net/ipv4/conf/\(host)/arp_ignore
            ip link delete \(host)-far
            """
        try await run(inNetwork("sw", ["sh", "-c", script]))
    }
}
