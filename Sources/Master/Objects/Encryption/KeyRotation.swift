// Edits an encryption configuration for `tern encryption rotate` and `prune`: adds a new key for writing, and removes
// keys that no stored value needs. The rest of the file is unchanged.
import API
import KVCore

package enum KeyRotation {
    /// The reason why the configuration cannot be edited.
    package struct Problem: Error, Hashable, CustomStringConvertible {
        package let description: String
    }

    /// Generates a new key as the first key of each entry's first provider. Returns the edited file and the new key's
    /// name.
    package static func withNewKey(_ file: JSON) throws(Problem) -> (file: JSON, name: String) {
        let name = "key\(highestKeyNumber(file) + 1)"
        let entries = try file[list: "resources"].map { (entry) throws(Problem) in
            var entry = entry
            var providers = entry[list: "providers"]
            guard var first = providers.first, let member = first.object?.members.first,
                NamedKey.Provider(rawValue: member.key) != nil
            else {
                let resources = entry[list: "resources"].compactMap(\.string).joined(separator: ", ")
                throw Problem(description: "the first provider for \(resources) has no keys in the file")
            }
            // All providers take keys of 32 bytes.
            let key: JSON = ["name": .string(name), "secret": .string(Base64.encode(ValueCipher.random(32)))]
            first[member.key, "keys"] = .array([key] + member.value[list: "keys"])
            providers[0] = first
            entry["providers"] = .array(providers)
            return entry
        }
        var changed = file
        changed["resources"] = .array(entries)
        return (changed, name)
    }

    /// The highest number of a key named `key<number>`.
    private static func highestKeyNumber(_ file: JSON) -> Int {
        var highest = 0
        for provider in file[list: "resources"].flatMap({ $0[list: "providers"] }) {
            for member in provider.object ?? [:] {
                for key in member.value[list: "keys"] {
                    let name = key[text: "name"]
                    if name.hasPrefix("key"), let number = Int(name.dropFirst("key".count)) {
                        highest = max(highest, number)
                    }
                }
            }
        }
        return highest
    }

    /// Removes the keys that no stored value uses, except the first key of each provider. `used` holds key names in the
    /// form that `KeyRing.name(of:)` returns.
    package static func withoutUnused(_ file: JSON, used: Set<String>) -> (file: JSON, removed: [String]) {
        var removed: [String] = []
        let entries = file[list: "resources"].map { entry -> JSON in
            var entry = entry
            let providers = entry[list: "providers"].map { provider -> JSON in
                var provider = provider
                for member in provider.object ?? [:] where NamedKey.Provider(rawValue: member.key) != nil {
                    let keys = member.value[list: "keys"].enumerated().filter { index, key in
                        let name = "\(member.key):v1:\(key[text: "name"])"
                        let isKept = index == 0 || used.contains(Go.quote(name))
                        if !isKept { removed.append(name) }
                        return isKept
                    }
                    provider[member.key, "keys"] = .array(keys.map(\.element))
                }
                return provider
            }
            entry["providers"] = .array(providers)
            return entry
        }
        var changed = file
        changed["resources"] = .array(entries)
        return (changed, Array(Set(removed)).sorted())
    }
}
