// Generates the commands that make a machine's firewall accept pod traffic. An accept rule has an effect only in the
// chain that would drop the packets. If a program such as ufw manages that chain, the rule must be added through that
// program, which would otherwise overwrite it. No I/O.
import API
import KernelNetwork

package struct FirewallRemedy: Hashable, Sendable {
    /// The program through which a chain must be changed.
    package enum Manager: Hashable, Sendable { case firewalld, ufw, nft, iptables, iptablesLegacy }

    /// Marks Tern's rules in the firewall's listing.
    private static let ruleComment = "tern-pods"

    /// All chains of the machine, in any program's tables.
    package var chains: [ChainID]
    /// The output of `iptables-legacy -S`; empty if there is no such table.
    package var legacyRules: String
    /// The name of the legacy iptables program for the IP family.
    var legacyProgram: String
    /// Whether the machine has the program `nft`.
    package var hasNft: Bool

    package init(
        chains: [ChainID], legacyRules: String = "", legacyProgram: String = "iptables-legacy", hasNft: Bool = true
    ) {
        (self.chains, self.hasNft) = (chains, hasNft)
        (self.legacyRules, self.legacyProgram) = (legacyRules, legacyProgram)
    }

    /// Identifies the program that manages a chain by the names of the chains around it. `place` is nil for a table of
    /// `iptables-legacy`.
    package func manager(of place: ChainID?) -> Manager {
        guard let place else {
            if legacyRules.contains("-N ufw") { return .ufw }
            return legacyRules.contains("-N INPUT_ZONES") ? .firewalld : .iptablesLegacy
        }
        let names = chains.filter { $0.family == place.family && $0.table == place.table }.map(\.chain)
        // firewalld uses either its own table or chains in the iptables tables.
        if place.table == "firewalld" || names.contains("INPUT_ZONES") { return .firewalld }
        if names.contains(where: { $0.hasPrefix("ufw") }) { return .ufw }
        // Prefer `nft`. Without it, only the tables that `iptables-nft` creates can be changed, with that program.
        let isIptablesTable = place.family != "inet" && place.table == "filter"
        return hasNft || !isIptablesTable ? .nft : .iptables
    }

    /// Returns the commands, each as a list of arguments, that let the dropped traffic of the pod CIDR `range` pass.
    package func commands(_ drop: FirewallDrop, _ range: CIDR) -> [[String]] {
        let matchesSource = drop.direction != .toPods
        let pods = range.description
        let manager = manager(of: drop.place)
        switch manager {
        case .firewalld:
            // Return two commands: one saves the setting, and the other applies it immediately.
            let zone = ["--zone=trusted", "--add-source=\(pods)"]
            return [["firewall-cmd", "--permanent"] + zone, ["firewall-cmd"] + zone]
        case .ufw:
            let route = drop.direction == .toNode ? [] : ["route"]
            return [["ufw"] + route + ["allow", matchesSource ? "from" : "to", pods, "comment", Self.ruleComment]]
        case .nft:
            guard let place = drop.place else { return [] }
            let match = [range.family.keyword, matchesSource ? "saddr" : "daddr", pods]
            return [
                ["nft", "insert", "rule", place.family, place.table, place.chain] + match
                    + ["accept", "comment", Self.ruleComment]
            ]
        case .iptables, .iptablesLegacy:
            let program = manager == .iptablesLegacy ? legacyProgram : "\(range.isV4 ? "iptables" : "ip6tables")-nft"
            let chain = drop.place?.chain ?? (drop.direction == .toNode ? "INPUT" : "FORWARD")
            let rule = [
                chain, matchesSource ? "-s" : "-d", pods, "-m", "comment", "--comment", Self.ruleComment, "-j", "ACCEPT"
            ]
            // If the rule already exists, something other than this table is dropping the packets.
            if legacyRules.contains("-A " + rule.joined(separator: " ")) { return [] }
            return [[program, "-w", "-I"] + rule]
        }
    }

    /// Whether a ufw command would replace one of the administrator's blocking rules; ufw keeps only one rule per
    /// match. `added` is the output of `ufw show added`.
    package static func replaces(_ command: [String], added: String) -> Bool {
        func matchWords(_ words: [String]) -> [String] {
            Array(words.prefix { $0 != "comment" }).filter { !["allow", "deny", "reject", "limit"].contains($0) }
        }
        return added.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }.contains {
            !$0.contains("allow") && matchWords($0) == matchWords(command)
        }
    }
}
