// Generates the CNI configuration that the container runtime reads. It uses point-to-point links (`ptp`), so that every
// packet of a pod passes through the node's routing and Service rules. Other programs, such as service meshes, append
// their own plugins to the list, so an update changes only Tern's entries. No I/O.
import API

/// The reason why an existing configuration cannot be merged.
package struct CNIConfigurationError: Error, Hashable, CustomStringConvertible {
    package var description: String
}

package enum CNIConfiguration {
    package static let fileName = "10-tern.conflist"
    /// The type of the plugin that creates the pod's interface.
    private static let interfacePlugin = "ptp"

    /// Plugins that disable IPv6 duplicate address detection, which would delay a new address by 1 to 2 s. Detection is
    /// unnecessary, because a pod's only neighbour is the node that assigned the address. `tuning` must set the sysctl
    /// before `ptp` creates the interface, but it cannot be the first plugin, so `loopback` precedes it.
    private static let noDuplicateDetection: [JSON] = [
        ["type": "loopback"], ["type": "tuning", "sysctl": ["net.ipv6.conf.default.accept_dad": "0"]]
    ]

    /// Returns a new configuration. A pod gets one address from each of `podNetworks`; its primary address comes from
    /// the first.
    package static func text(podNetworks: [CIDR], mtu: UInt32, dataDirectory: String) -> String {
        // `host-local` assigns one address from each inner list, and records its assignments in `dataDirectory`.
        let ranges = podNetworks.map { JSON.array([["subnet": .string("\($0)")]]) }
        let routes = podNetworks.map { JSON.object(["dst": .string("\($0.family.zero)/0")]) }
        let ipam: JSON = [
            "type": "host-local", "dataDir": .string(dataDirectory), "ranges": .array(ranges), "routes": .array(routes)
        ]
        let generated: JSON = ["type": .string(interfacePlugin), "mtu": .int(Int64(mtu)), "ipMasq": false, "ipam": ipam]
        let precedingPlugins = podNetworks.contains { $0.family == .v6 } ? noDuplicateDetection : []
        return text(["cniVersion": "0.4.0", "name": "tern", "plugins": .array(precedingPlugins + [generated])])
    }

    /// Updates Tern's entries in the existing configuration (`current`) to match a newly generated one
    /// (`generatedText`), and keeps everything that others have added. Returns `current` unchanged if it is already up
    /// to date.
    package static func merge(_ generatedText: String, into current: String) throws -> String {
        let (generated, existing) = (try JSON.parse(generatedText), try JSON.parse(current))
        let (generatedPlugins, plugins) = (generated["plugins"]?.elements ?? [], existing["plugins"]?.elements ?? [])
        // Locate `ptp` in the existing list. In the generated list it is always the last plugin.
        guard let index = plugins.firstIndex(where: { $0["type"]?.string == interfacePlugin }),
            let new = generatedPlugins.last
        else {
            throw CNIConfigurationError(description: "it has no plugin \(interfacePlugin)")
        }
        // Build the new list: others' plugins that precede `ptp`, Tern's IPv6 plugins, the updated `ptp`, and the rest.
        let precedingPlugins =
            plugins[..<index].filter { !noDuplicateDetection.contains($0) } + generatedPlugins.dropLast()
        var merged = existing
        for key in ["cniVersion", "name"] where existing[key]?.string == nil { merged[key] = generated[key] }
        let changed = precedingPlugins + [updated(plugins[index], by: new)]
        merged["plugins"] = .array(changed + plugins[(index + 1)...])
        return merged == existing ? current : text(merged)
    }

    /// Whether another program or an operator has added plugins or top-level keys. Returns true for invalid JSON too,
    /// because a worker never writes that.
    package static func hasAdditions(_ text: String) -> Bool {
        do {
            let existing = try JSON.parse(text)
            let keys = existing.object?.keys ?? []
            let others = (existing["plugins"]?.elements ?? []).filter {
                $0["type"]?.string != interfacePlugin && !noDuplicateDetection.contains($0)
            }
            return !others.isEmpty || !Set(keys).isSubset(of: ["cniVersion", "name", "plugins"])
        } catch {
            return true
        }
    }

    /// Merges `new` into `current` recursively. Keys that exist only in `current` are kept.
    private static func updated(_ current: JSON, by new: JSON) -> JSON {
        guard let members = new.object?.members, current.object != nil else { return new }
        var merged = current
        for member in members { merged[member.key] = updated(current[member.key] ?? .null, by: member.value) }
        return merged
    }

    /// Formats a configuration as JSON with one line per plugin.
    private static func text(_ json: JSON) -> String {
        let members = (json.object?.members ?? []).map { member in
            let value =
                member.key == "plugins"
                ? "[\n" + member.value.elements.map { "    \($0.text)" }.joined(separator: ",\n") + "\n  ]"
                : member.value.text
            return "  \(JSON.string(member.key).text): \(value)"
        }
        return "{\n" + members.joined(separator: ",\n") + "\n}\n"
    }
}
