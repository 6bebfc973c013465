// Runs the node's image credential plugins, such as those of cloud registries. A response is cached for the duration
// and scope (image, registry or global) that the plugin specifies.
import API
import Logging
import NodeHost
import Pods
import Synchronization
import System

package final class CredentialPlugins: Sendable {
    private static let callSeconds = 60
    static let entriesMax = 4096

    private struct Entry {
        var servers: JSON
        var until: Nanoseconds
    }

    private let plugins: [CredentialPluginSettings]
    private let directory: String
    private let programs: ProgramRunner
    private let logger: Logger
    /// The cached responses, by plugin and cache key.
    private let kept = Mutex<[[String]: Entry]>([:])

    package init(
        _ plugins: [CredentialPluginSettings], directory: String, programs: ProgramRunner, logger: Logger
    ) {
        self.plugins = plugins
        self.directory = directory
        self.programs = programs
        self.logger = logger
    }

    /// Calls the plugins that match the image, and returns each one's credentials as a map by registry. A failing
    /// plugin is skipped, because the pull may not need its credentials.
    package func servers(for name: String) async -> [JSON] {
        // Pass the fully qualified repository, as Kubernetes does: `nginx:1` becomes `docker.io/library/nginx`.
        let image = ImageName.repository(name)
        var found: [JSON] = []
        for plugin in plugins where plugin.patterns.contains(where: { RegistryKeyring.matches($0, image) }) {
            do { found.append(try await ask(plugin, image)) } catch {
                logger.warning(
                    "failed to get credentials from a plugin",
                    metadata: ["plugin": "\(plugin.name)", "image": "\(image)", "error": "\(error)"])
            }
        }
        return found
    }

    private func ask(_ plugin: CredentialPluginSettings, _ image: String) async throws -> JSON {
        let now = Clock.steady()
        let registry = String(image.prefix { $0 != "/" })
        let keys = ["Image": image, "Registry": registry, "Global": "*"]
        let known = kept.withLock { kept -> Entry? in
            for (kind, key) in keys {
                if let entry = kept[[plugin.name, kind, key]], entry.until > now { return entry }
            }
            return nil
        }
        if let known { return known.servers }
        let request: JSON = [
            "kind": "CredentialProviderRequest", "apiVersion": .string(plugin.apiVersion), "image": .string(image)
        ]
        let outcome = try await programs.run(
            .init(
                ["\(directory)/\(plugin.name)"] + plugin.arguments, input: request.serialized(),
                environment: plugin.environment, seconds: Self.callSeconds))
        guard outcome.status == 0 else {
            throw ConfigurationError("exit status \(outcome.status): \(outcome.errors.prefix(1000))")
        }
        let answer = try JSON.parse(outcome.output)
        guard answer["kind"]?.string == "CredentialProviderResponse",
            answer["apiVersion"]?.string == plugin.apiVersion
        else { throw ConfigurationError("the answer is no CredentialProviderResponse of \(plugin.apiVersion)") }
        guard let kind = answer["cacheKeyType"]?.string, let key = keys[kind] else {
            throw ConfigurationError("credential provider plugin did not return a valid cacheKeyType")
        }
        let servers = answer["auth"] ?? [:]
        let cacheFor = answer["cacheDuration"]?.string.flatMap(CredentialPluginSettings.duration) ?? plugin.cacheFor
        if cacheFor > 0 { keep([plugin.name, kind, key], Entry(servers: servers, until: now &+ cacheFor), now) }
        return servers
    }

    private func keep(_ key: [String], _ entry: Entry, _ now: Nanoseconds) {
        kept.withLock { kept in
            if kept.count >= Self.entriesMax { kept = kept.filter { $0.value.until > now } }
            if kept.count < Self.entriesMax { kept[key] = entry }
        }
    }
}
