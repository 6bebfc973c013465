// The mirrors and CAs of registries from `--registry-config`. They stand in one file, so that `tern config` can keep
// them for every worker, and become the `hosts.toml` files that containerd reads at each pull.
import API
import NetPKI
import System

package struct RegistryHosts: Sendable {
    /// The first line of a generated file. A file without it is the operator's, and wins.
    private static let mark: String = "# The worker writes this file from --registry-config at each start.\n"
    private static let hostsFile: String = "hosts.toml"
    private static let authorityFile: String = "tern-ca.crt"

    private struct Registry: Sendable {
        var mirrors: [String] = []
        /// Certificates in PEM, for the registry and its mirrors.
        var authority: String?

        var hostsText: String {
            let trust: String = authority == nil ? "" : "ca = \"\(RegistryHosts.authorityFile)\"\n"
            // containerd 1.6 ignores a file without the table `host`.
            return RegistryHosts.mark + trust + "[host]\n"
                + mirrors.map { "[host.\"\($0)\"]\ncapabilities = [\"pull\", \"resolve\"]\n\(trust)" }.joined()
        }
    }

    /// By the host and port with which the names of images begin.
    private var registries: [String: Registry] = [:]

    package init() {}

    package init(_ tree: JSON) throws {
        guard let members = tree.isNull ? JSONObject() : tree.object else {
            throw WorkerError("the file must map registries to their 'mirrors' and 'ca'")
        }
        for member in members {
            guard member.key.wholeMatch(of: #/[A-Za-z0-9][A-Za-z0-9.-]{0,240}(?::[0-9]{1,5})?/#) != nil else {
                throw WorkerError("'\(member.key)' is no registry, such as docker.io or registry.example.com:5000")
            }
            do { registries[member.key] = try Self.registry(member.value) } catch {
                throw WorkerError("\(member.key): \(error)")
            }
        }
    }

    package var isEmpty: Bool { registries.isEmpty }

    private static func registry(_ tree: JSON) throws -> Registry {
        guard let fields = tree.object else { throw WorkerError("it needs 'mirrors' or 'ca'") }
        var registry: Registry = Registry()
        for field in fields {
            switch field.key {
            case "mirrors":
                let urls: [String] = field.value.elements.compactMap(\.string).filter(isURL)
                guard Set(urls).count == field.value.array?.count else {
                    throw WorkerError("'mirrors' is a list of different URLs, such as [https://mirror.example.com]")
                }
                registry.mirrors = urls
            case "ca":
                guard let text = field.value.string, try !pemCertificates(text).isEmpty else {
                    throw WorkerError("'ca' is the text of a certificate in PEM, and not the name of a file")
                }
                registry.authority = text
            default: throw WorkerError("'\(field.key)' is unknown: a registry has 'mirrors' and 'ca'")
            }
        }
        return registry
    }

    /// None of these characters needs an escape in TOML.
    private static func isURL(_ text: String) -> Bool {
        let url = #/https?://(?:[A-Za-z0-9.-]+|\[[0-9A-Fa-f:.]+\])(?::([0-9]+))?(?:/[A-Za-z0-9._~/-]*)?/#
        guard let match = text.wholeMatch(of: url) else { return false }
        return match.output.1.map { UInt16($0) ?? 0 } != 0
    }

    /// Makes the generated files below `folder` match these settings. Returns the registries for which the machine has
    /// a file of its own.
    package func install(in folder: String) throws(FileError) -> [String] {
        var overridden: [String] = []
        for name in Set(try Files.listIfPresent(folder)).union(registries.keys).sorted() {
            let (hosts, authority): (String, String) = (
                "\(folder)/\(name)/\(Self.hostsFile)", "\(folder)/\(name)/\(Self.authorityFile)"
            )
            let isPresent: Bool = Files.exists(hosts)
            if isPresent, try !SavedText.read(hosts).hasPrefix(Self.mark) {
                if registries[name] != nil { overridden.append(name) }
            } else if let registry = registries[name] {
                try Files.makeDirectory("\(folder)/\(name)")
                if let text = registry.authority { try Self.update(authority, text) }
                try Self.update(hosts, registry.hostsText)
                if registry.authority == nil { try Files.remove(authority) }
            } else if isPresent {
                // Without a `hosts.toml`, containerd trusts every certificate in the folder.
                try Files.remove(authority, isDurable: true)
                try Files.remove(hosts)
            }
        }
        return overridden
    }

    /// The write is durable, because an empty file after a power cut would pass for the operator's.
    private static func update(_ path: String, _ text: String) throws(FileError) {
        if Files.exists(path), try Files.text(path) == text { return }
        try Files.write(text, to: path, isDurable: true)
    }
}
