// Parses the `EncryptionConfiguration` file, in kube-apiserver's format: which resources are encrypted, with which
// providers and keys. Error messages are copied from kube-apiserver, including its typos, except that none shows a
// secret key. No I/O.
import System
import API
import KVCore

package struct EncryptionConfiguration: Sendable {
    /// A KMS v2 plugin.
    package struct Plugin: Hashable, Sendable {
        package var name: String
        /// The path of the plugin's Unix socket.
        package var socket: String
        package var timeoutMilliseconds: Int64

        package var prefix: [UInt8] { KeyValue.encryptedPrefix + Array("kms:v2:\(name):".utf8) }
    }
    package enum Provider: Sendable {
        /// An `aesgcm`, `aescbc` or `secretbox` provider. Its first key encrypts, and all its keys can decrypt.
        case keys([NamedKey])
        case plugin(Plugin)
        /// The `identity` provider, which stores values unencrypted.
        case identity
    }
    /// One element of the file's `resources` list. Its first provider encrypts new values, and all its providers can
    /// decrypt stored values.
    package struct Entry: Sendable {
        /// The resources, in forms such as `secrets`, `deployments.apps`, `*.`, `*.apps` and `*.*`.
        package var resources: [String]
        package var providers: [Provider]
    }
    package var entries: [Entry] = []

    /// The reason why a configuration file is invalid.
    package struct Problem: Error, Equatable, CustomStringConvertible {
        package let description: String
    }

    private static let bytesMax = 1 << 20

    /// Parses a configuration. `file` is its path, for error messages.
    package init(text: [UInt8], file: String) throws(Problem) {
        guard !text.isEmpty else {
            throw Problem(description: "encryption provider configuration file \(Go.quote(file)) is empty")
        }
        guard text.count <= Self.bytesMax else {
            throw Problem(description: "encryption provider configuration file \(Go.quote(file)) is too large")
        }
        let json: JSON
        do { json = try YAML.parse(text) } catch { throw Self.decodingProblem(file, "\(error)") }
        try Self.checkShape(json, file)
        var issues = Issues()
        read(json, &issues)
        if !issues.isEmpty { throw Problem(description: Self.joined(issues.list.map { "\($0.field): \($0.message)" })) }
        // Reject a resource that has no effect because an earlier wildcard covers it.
        if let maskingProblem = Self.maskingProblem(entries) { throw maskingProblem }
    }

    private static func decodingProblem(_ file: String, _ reason: String) -> Problem {
        Problem(description: "error decoding encryption provider configuration file \(Go.quote(file)): \(reason)")
    }

    /// Joins several error messages as Go does.
    private static func joined(_ messages: [String]) -> String {
        messages.count == 1 ? messages[0] : "[\(messages.joined(separator: ", "))]"
    }

    // MARK: - Shape

    private static let shape: FileShape = {
        let keys = FileShape.fields(["keys": .list(.fields(["name": .text, "secret": .text]))])
        let kms = FileShape.fields([
            "apiVersion": .text, "name": .text, "cachesize": .other, "endpoint": .text, "timeout": .text
        ])
        let provider = FileShape.fields([
            "aesgcm": keys, "aescbc": keys, "secretbox": keys, "identity": .fields([:]), "kms": kms
        ])
        let entry = FileShape.fields(["resources": .texts, "providers": .list(provider)])
        return .fields(["kind": .text, "apiVersion": .text, "resources": .list(entry)])
    }()

    private static func checkShape(_ json: JSON, _ file: String) throws(Problem) {
        guard json.kind == "EncryptionConfiguration", json.apiVersion == "apiserver.config.k8s.io/v1" else {
            let (version, kind) = (Go.quote(json.apiVersion), Go.quote(json.kind))
            throw decodingProblem(file, "no kind \(kind) is registered for version \(version)")
        }
        var issues = Issues()
        shape.check(json, at: .root, refusesUnknown: true, &issues)
        if issues.isEmpty { return }
        // Drop the invalid value from each message, because that value may be a secret key.
        let messages = issues.list.map { issue in
            let detail = issue.message.split(separator: ": ").last.map(String.init) ?? ""
            return detail == "unknown field" ? "unknown field \(Go.quote(issue.field))" : "\(issue.field) \(detail)"
        }
        throw decodingProblem(file, "strict decoding error: \(messages.joined(separator: ", "))")
    }

    // MARK: - Content

    private mutating func read(_ json: JSON, _ issues: inout Issues) {
        let root = FieldPath("resources")
        let list = json[list: "resources"]
        if list.isEmpty { return issues.required(root, "at least one resources is required") }
        var plugins: Set<String> = []
        for (index, entry) in list.enumerated() {
            let path = root[index]
            let resources = entry[list: "resources"].map { $0.string ?? "" }
            EncryptedResources.validate(resources, at: path["resources"], &issues)
            let providers = entry[list: "providers"]
            if providers.isEmpty {
                issues.required(path["providers"], "at least one \(path["providers"].text) is required")
            }
            var parsedProviders: [Provider] = []
            for (index, provider) in providers.enumerated() {
                guard let parsed = Self.provider(provider, at: path["providers"][index], &plugins, &issues) else {
                    continue
                }
                parsedProviders.append(parsed)
            }
            entries.append(Entry(resources: resources, providers: parsedProviders))
        }
    }

    /// Parses one element of `providers`. `plugins` collects the names of KMS providers, which must be unique.
    private static func provider(
        _ json: JSON, at path: FieldPath, _ plugins: inout Set<String>, _ issues: inout Issues
    ) -> Provider? {
        let members = (json.object?.members ?? []).filter { !$0.value.isNull }
        guard members.count == 1, let member = members.first else {
            let reason =
                members.isEmpty
                ? "provider does not contain any of the expected providers: KMS, AESGCM, AESCBC, Secretbox, Identity"
                : "more than one provider specified in a single element, should split into different list elements"
            issues.invalid(path, members.isEmpty ? [:] : "REDACTED", reason)
            return nil
        }
        let providerPath = path[member.key]
        if member.key == "identity" { return .identity }
        if member.key == "kms" { return plugin(member.value, at: providerPath, &plugins, &issues).map { .plugin($0) } }
        guard let kind = NamedKey.Provider(rawValue: member.key) else { return nil }
        let keys = member.value[list: "keys"]
        if keys.isEmpty { issues.required(providerPath["keys"], "at least one keys is required") }
        // `$0` is the key's index, and `$1` its JSON.
        return .keys(keys.enumerated().compactMap { key(kind, $1, at: providerPath["keys"][$0], &issues) })
    }

    private static func key(
        _ provider: NamedKey.Provider, _ json: JSON, at path: FieldPath, _ issues: inout Issues
    ) -> NamedKey? {
        let name = json[text: "name"], secret = json[text: "secret"]
        if name.isEmpty { issues.required(path["name"], "name is a mandatory field for a key") }
        guard !secret.isEmpty else {
            issues.required(path["secret"], "secret is a mandatory field for a key")
            return nil
        }
        guard let bytes = Base64.bytes(secret) else {
            issues.invalid(path["secret"], "REDACTED", "secrets must be base64 encoded")
            return nil
        }
        guard provider.keySizes.contains(bytes.count) else {
            let sizes = provider.keySizes.map(String.init).joined(separator: " ")
            issues.invalid(
                path["secret"], "REDACTED",
                "secret is not of the expected length, got \(bytes.count), expected one of [\(sizes)]")
            return nil
        }
        return name.isEmpty ? nil : NamedKey(provider, name: name, secret: bytes)
    }

    private static func plugin(
        _ json: JSON, at path: FieldPath, _ names: inout Set<String>, _ issues: inout Issues
    ) -> Plugin? {
        let name = json[text: "name"], issueCountBefore = issues.list.count
        if name.isEmpty { issues.required(path["name"], "name is a mandatory field for a provider") }
        if name.contains(":") {
            issues.invalid(path["name"], .string(name), "invalid KMS provider name \(name), must not contain ':'")
        }
        if !names.insert(name).inserted {
            issues.invalid(path["name"], .string(name), "duplicate KMS provider name \(name), names must be unique")
        }
        let timeout = GoDuration.milliseconds(json["timeout"]?.string ?? "3s") ?? 0
        if timeout <= 0 { issues.invalid(path["timeout"], json["timeout"], "timeout should be a positive value") }
        let socket = socket(json[text: "endpoint"], at: path["endpoint"], &issues)
        let version = json["apiVersion"]?.string ?? "v1"
        if version != "v2" {
            let reason =
                version == "v1"
                ? "KMSv1 is deprecated and not supported. Use KMSv2 instead"
                : "unsupported apiVersion apiVersion for KMS provider, only v1 and v2 are supported"
            issues.invalid(path["apiVersion"], .string(version), reason)
        } else if let size = json["cachesize"], !size.isNull {
            issues.invalid(path["cachesize"], size, "cachesize is not supported in v2")
        }
        guard issues.list.count == issueCountBefore else { return nil }
        return Plugin(name: name, socket: socket, timeoutMilliseconds: timeout)
    }

    private static func socket(_ endpoint: String, at path: FieldPath, _ issues: inout Issues) -> String {
        guard !endpoint.isEmpty else {
            issues.invalid(path, "", "endpoint is a mandatory field for a kms")
            return ""
        }
        let parts = endpoint.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        let scheme = parts.count == 2 ? parts[0] : ""
        guard scheme == "unix" else {
            let reason = "unsupported scheme \(Go.quote(scheme)) for KMS provider, only unix is supported"
            issues.invalid(path, .string(endpoint), reason)
            return ""
        }
        let socket = parts[1].hasPrefix("//") ? String(parts[1].dropFirst(2)) : parts[1]
        if !socket.hasPrefix("/") || socket.hasPrefix("/@") {
            issues.invalid(path, .string(endpoint), "the path of a socket must follow, as in unix:///run/kms.sock")
        }
        return socket
    }
}
