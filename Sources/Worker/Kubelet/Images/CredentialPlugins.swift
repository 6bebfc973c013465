// Runs the node's image credential plugins, such as those of cloud registries. A response is cached for the duration
// and scope (image, registry or global) that the plugin specifies.
import API
import Logging
import NodeHost
import Pods
import Synchronization
import System

package final class CredentialPlugins: Sendable {
    private static let timeoutSeconds = 60
    static let entriesMax = 4096

    private struct Entry {
        var auth: JSON
        var expiresAt: Nanoseconds
    }

    private let plugins: [CredentialPluginSettings]
    private let directory: String
    private let programs: ProgramRunner
    private let logger: Logger
    /// The cached responses, keyed by `[plugin name, cacheKeyType, key]`.
    private let cache = Mutex<[[String]: Entry]>([:])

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
    package func credentials(for name: String) async -> [JSON] {
        // Pass the fully qualified repository, as Kubernetes does: `nginx:1` becomes `docker.io/library/nginx`.
        let image = ImageName.repository(name)
        var results: [JSON] = []
        for plugin in plugins where plugin.patterns.contains(where: { RegistryKeyring.matches($0, image) }) {
            do { results.append(try await query(plugin, image)) } catch {
                logger.warning(
                    "failed to get credentials from a plugin",
                    metadata: ["plugin": "\(plugin.name)", "image": "\(image)", "error": "\(error)"])
            }
        }
        return results
    }

    private func query(_ plugin: CredentialPluginSettings, _ image: String) async throws -> JSON {
        let now = Clock.steady()
        let registry = String(image.prefix { $0 != "/" })
        // The cache key for each `cacheKeyType` that a plugin may return, the most specific first.
        let keys: KeyValuePairs<String, String> = ["Image": image, "Registry": registry, "Global": "*"]
        let cached = cache.withLock { cache -> Entry? in
            for (kind, key) in keys {
                if let entry = cache[[plugin.name, kind, key]], entry.expiresAt > now { return entry }
            }
            return nil
        }
        if let cached { return cached.auth }
        let request: JSON = [
            "kind": "CredentialProviderRequest", "apiVersion": .string(plugin.apiVersion), "image": .string(image)
        ]
        let outcome = try await programs.run(
            .init(
                ["\(directory)/\(plugin.name)"] + plugin.arguments, input: request.serialized(),
                environment: plugin.environment, seconds: Self.timeoutSeconds))
        guard outcome.status == 0 else {
            throw ConfigurationError("exit status \(outcome.status): \(outcome.errors.prefix(1000))")
        }
        let response = try JSON.parse(outcome.output)
        guard response["kind"]?.string == "CredentialProviderResponse",
            response["apiVersion"]?.string == plugin.apiVersion
        else { throw ConfigurationError("the response is not a CredentialProviderResponse of \(plugin.apiVersion)") }
        guard let kind = response["cacheKeyType"]?.string, let key = keys.first(where: { $0.key == kind })?.value else {
            throw ConfigurationError("credential provider plugin did not return a valid cacheKeyType")
        }
        let auth = response["auth"] ?? [:]
        let cacheFor = response["cacheDuration"]?.string.flatMap(CredentialPluginSettings.duration) ?? plugin.cacheFor
        if cacheFor > 0 { store([plugin.name, kind, key], Entry(auth: auth, expiresAt: now &+ cacheFor), now) }
        return auth
    }

    private func store(_ key: [String], _ entry: Entry, _ now: Nanoseconds) {
        cache.withLock { cache in
            if cache.count >= Self.entriesMax { cache = cache.filter { $0.value.expiresAt > now } }
            if cache.count < Self.entriesMax { cache[key] = entry }
        }
    }
}
