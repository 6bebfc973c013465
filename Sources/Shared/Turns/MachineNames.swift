// Finds the master and the node that share a machine. They may have different names, so the address decides. No I/O.
import API

/// The names that one machine has in the cluster.
package struct MachineNames: Hashable, Sendable {
    /// As the store spells it; nil if the machine has no master.
    package let master: String?
    /// nil if the machine has no node.
    package let node: String?

    /// The machine of the master or node with this name; nil if there is neither. `masters` has each master's address.
    package init?(_ name: String, masters: [String: String], nodes: [JSON]) {
        let (name, known) = (name.lowercased(), masters.keys.sorted())
        let namedMaster = known.first { $0.lowercased() == name }
        let namedNode = nodes.first { $0.name == name }
        guard !name.isEmpty, namedMaster != nil || namedNode != .none else { return nil }
        master = namedMaster ?? known.first { Self.node(namedNode ?? [:], has: masters[$0]) }
        node = (namedNode ?? nodes.first { Self.node($0, has: namedMaster.flatMap { masters[$0] }) })?.name
    }

    /// A machine without a master.
    package init(node: String) { (master, self.node) = (nil, node) }

    /// The one name under which commands list the machine, in lower case.
    package var name: String { (node ?? master ?? "").lowercased() }

    private static func node(_ node: JSON, has host: String?) -> Bool {
        guard let host else { return false }
        return (node["status", "addresses"]?.elements ?? []).compactMap { $0["address"]?.string }.contains {
            $0 == host || (IPAddress(host) != nil && IPAddress($0) == IPAddress(host))
        }
    }
}
