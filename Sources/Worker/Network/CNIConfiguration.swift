// The CNI configuration that the container runtime reads: point-to-point links, so that every packet of a pod passes
// the node's own routing and service rules. Service meshes and others add plugins behind Tern's: only Tern's own part
// of the file is ever changed. No I/O.
import API

/// Why a file cannot be changed in place.
package struct CNIConfigurationError: Error, Hashable, CustomStringConvertible {
    package var description: String
}

package enum CNIConfiguration {
    package static let fileName = "10-tern.conflist"
    private static let link = "ptp"

    /// Disables IPv6 duplicate address detection, which would delay a new address by 1 to 2 s. A pod's only neighbour
    /// is its node, which assigned the address. The setting must exist before the pod's interface does. The plugin
    /// `tuning` sets it, but cannot be the first plugin, hence `loopback`.
    private static let noDuplicateDetection: [JSON] = [
        ["type": "loopback"], ["type": "tuning", "sysctl": ["net.ipv6.conf.default.accept_dad": "0"]]
    ]

    /// A new file. A pod gets an address of each range; its main one is of the first.
    package static func text(podNetworks: [CIDR], mtu: UInt32, dataDirectory: String) -> String {
        let ranges = podNetworks.map { JSON.array([["subnet": .string("\($0)")]]) }
        let routes = podNetworks.map { JSON.object(["dst": .string("\($0.family.zero)/0")]) }
        let addresses: JSON = [
            "type": "host-local", "dataDir": .string(dataDirectory), "ranges": .array(ranges), "routes": .array(routes)
        ]
        let own: JSON = ["type": .string(link), "mtu": .int(Int64(mtu)), "ipMasq": false, "ipam": addresses]
        let before = podNetworks.contains { $0.family == .v6 } ? noDuplicateDetection : []
        return text(["cniVersion": "0.4.0", "name": "tern", "plugins": .array(before + [own])])
    }

    /// The file `present` with Tern's part as in `fresh`, and everything else as it is. The same text when nothing
    /// changes.
    package static func merge(_ fresh: String, into present: String) throws -> String {
        let (own, found) = (try JSON.parse(fresh), try JSON.parse(present))
        let (wanted, plugins) = (own["plugins"]?.elements ?? [], found["plugins"]?.elements ?? [])
        guard let place = plugins.firstIndex(where: { $0["type"]?.string == link }), let new = wanted.last else {
            throw CNIConfigurationError(description: "it has no plugin \(link)")
        }
        let before = plugins[..<place].filter { !noDuplicateDetection.contains($0) } + wanted.dropLast()
        var merged = found
        for key in ["cniVersion", "name"] where found[key]?.string == nil { merged[key] = own[key] }
        let changed = before + [updated(plugins[place], by: new)]
        merged["plugins"] = .array(changed + plugins[(place + 1)...])
        return merged == found ? present : text(merged)
    }

    /// Whether another program or an operator added something. A file that does not parse was not written by a worker.
    package static func hasAdditions(_ text: String) -> Bool {
        do {
            let found = try JSON.parse(text)
            let keys = found.object?.keys ?? []
            let others = (found["plugins"]?.elements ?? []).filter {
                $0["type"]?.string != link && !noDuplicateDetection.contains($0)
            }
            return !others.isEmpty || !Set(keys).isSubset(of: ["cniVersion", "name", "plugins"])
        } catch {
            return true
        }
    }

    /// Merges `new` into `present` recursively. Members that only `present` has stay.
    private static func updated(_ present: JSON, by new: JSON) -> JSON {
        guard let members = new.object?.members, present.object != nil else { return new }
        var merged = present
        for member in members { merged[member.key] = updated(present[member.key] ?? .null, by: member.value) }
        return merged
    }

    /// A line for each plugin.
    private static func text(_ tree: JSON) -> String {
        let members = (tree.object?.members ?? []).map { member in
            let value =
                member.key == "plugins"
                ? "[\n" + member.value.elements.map { "    \($0.text)" }.joined(separator: ",\n") + "\n  ]"
                : member.value.text
            return "  \(JSON.string(member.key).text): \(value)"
        }
        return "{\n" + members.joined(separator: ",\n") + "\n}\n"
    }
}
