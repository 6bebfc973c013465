// Checks whether the machine's firewalls let pod traffic of one IP family through, and finds the commands that would
// open them. A thrown error means that the check was inconclusive.
import API
import KernelNetwork
import ServiceRules
import System

package struct FirewallCheck: Sendable {
    /// The cluster's range of pod addresses.
    package var range: CIDR
    /// The Services that the node answers itself: the API and DNS.
    package var services: [LocalService]

    package init(_ range: CIDR, services: [LocalService]) { (self.range, self.services) = (range, services) }

    /// One check for each address family of the cluster. The arguments are the values of the worker's flags.
    package static func all(podNetworks: String, serviceAddress: String, clusterDNS: String) -> [FirewallCheck] {
        func services(_ text: String, _ port: UInt16, _ transports: [TransportProtocol]) -> [LocalService] {
            text.split(separator: ",").compactMap { IPAddress($0) }.map {
                LocalService(address: $0, port: port, transports: transports, listeningPort: port)
            }
        }
        let all = services(serviceAddress, 443, [.tcp]) + services(clusterDNS, 53, [.udp, .tcp])
        return (CIDR.list(podNetworks) ?? []).map { FirewallCheck($0, services: all) }
    }

    /// The directions in which a firewall drops packets of pods, and the commands that open it.
    package struct Blockage: Hashable, Sendable, CustomStringConvertible {
        package var drops: [FirewallDrop]
        /// The commands that open the firewall; another firewall may still drop the packets afterwards. A command that
        /// would replace one of the administrator's rules is left out.
        package var commands: [[String]]

        package var description: String {
            let blocked = PodTrafficDirection.allCases.filter { direction in
                drops.contains { $0.direction == direction }
            }
            let directions = blocked.map {
                switch $0 {
                case .toNode: "to the node's DNS server and API"
                case .fromPods: "to other machines"
                case .toPods: "from other machines"
                }
            }
            return "the firewall drops packets of pods " + directions.joined(separator: " and ")
                + (commands.isEmpty ? "; change its rules by hand" : "")
        }

        /// The commands as one line for a shell.
        package var remedy: String { commands.map { $0.joined(separator: " ") }.joined(separator: "; ") }
    }

    /// A hash of the firewalls' rules; nil when no program but the worker filters packets.
    func fingerprint() throws -> Int? {
        let state = try RuleState(range.family)
        guard state.hasFirewall else { return nil }
        var hasher = Hasher()
        hasher.combine(state.legacyRules)
        hasher.combine(state.baseChains)
        // Each element is `[family, table name]`. `rules` returns the rules' handles, which change with every rewrite.
        let tables = Set(state.baseChains.map { [$0.place.family, $0.place.table] })
        for table in tables.sorted(by: { $0.joined(separator: " ") < $1.joined(separator: " ") }) {
            hasher.combine(try NetfilterSocket().rules(table[0], table[1]))
        }
        return hasher.finalize()
    }

    /// Probes the firewall; nil if it lets the pods' packets pass.
    package func findBlockage() throws -> Blockage? {
        let state = try RuleState(range.family)
        guard state.hasFirewall else { return nil }
        let drops = try FirewallProbe(range, services: services).run(
            state.baseChains, hasLegacyRules: state.hasLegacyRules)
        guard !drops.isEmpty else { return nil }
        let remedy = FirewallRemedy(
            chains: state.chains, legacyRules: state.legacyRules, legacyProgram: state.legacyProgram,
            hasNft: Subprocess.find("nft") != nil)
        var commands: [[String]] = []
        for command in drops.flatMap({ remedy.commands($0, range) }) where !commands.contains(command) {
            commands.append(command)
        }
        if commands.contains(where: { $0[0] == "ufw" }) {
            let added = try Subprocess.run(["ufw", "show", "added"])
            // Leave out commands that would overwrite one of the administrator's blocking ufw rules.
            commands.removeAll { FirewallRemedy.replaces($0, added: added) }
        }
        return Blockage(drops: drops, commands: commands)
    }

    /// Runs the commands until packets pass, and calls `didRun` after each one. No command runs twice.
    package func open(_ initial: Blockage, _ didRun: (String) -> Void) throws {
        var next: Blockage? = initial
        var executed: Set<[String]> = []
        while let blockage = next {
            let commands = blockage.commands.filter { !executed.contains($0) }
            guard !commands.isEmpty else {
                let commandLines = executed.map { $0.joined(separator: " ") }.sorted().joined(separator: "; ")
                throw WorkerError("\(blockage)" + (executed.isEmpty ? "" : ", also after: \(commandLines)"))
            }
            for command in commands {
                try Subprocess.run(command)
                didRun(command.joined(separator: " "))
                executed.insert(command)
            }
            next = try findBlockage()
        }
    }
}

/// The nftables chains and legacy iptables rules of one IP family. `baseChains` excludes Tern's own chains.
private struct RuleState {
    var chains: [ChainID]
    /// The chains that are attached to a netfilter hook, as opposed to those that are only jumped to.
    var baseChains: [NetfilterSocket.BaseChain]
    /// Whether legacy iptables has a `filter` table. Only `legacyProgram` can list its rules.
    var hasLegacyRules = false
    /// The name of the legacy iptables program for this family.
    var legacyProgram: String
    /// The output of `legacyProgram -S`; empty if there is no such table or the program is not installed.
    var legacyRules = ""

    var hasFirewall: Bool { !baseChains.isEmpty || hasLegacyRules }

    init(_ family: IPFamily) throws {
        let listing = try NetfilterSocket().chains(family)
        chains = listing.all
        baseChains = listing.base.filter { !$0.place.table.hasPrefix("tern-") }
        let (list, program) = family == .v4 ? ("ip_tables_names", "iptables") : ("ip6_tables_names", "ip6tables")
        // Where only legacy iptables is installed, its program has no `-legacy` suffix.
        let installedProgram = ["\(program)-legacy", program].first { Subprocess.find($0) != nil }
        legacyProgram = installedProgram ?? "\(program)-legacy"
        // Read the calling thread's network namespace, which may differ from the process's.
        let path = "/proc/thread-self/net/\(list)"
        let names = Files.exists(path) ? try Files.text(path).split(separator: "\n") : []
        hasLegacyRules = names.contains("filter")
        if hasLegacyRules, installedProgram != nil { legacyRules = try Subprocess.run([legacyProgram, "-w", "-S"]) }
    }
}
