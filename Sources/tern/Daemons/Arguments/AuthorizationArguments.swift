// The flags of `tern master` for authorization. Names and meaning are kube-apiserver's; without any of them Node and
// RBAC authorize. The file of `--authorization-config` is read again when it changes.
import Access
import ArgumentParser
import Logging
import Machine
import Master
import MasterSetup

struct AuthorizationArguments: ParsableArguments {
    @Option(
        help: """
            The authorizers in their order, comma-separated: Node, RBAC, Webhook, AlwaysAllow, AlwaysDeny. [default: \
            Node,RBAC]
            """
    )
    var authorizationMode: [String] = []
    @Option(help: "An AuthorizationConfiguration as kube-apiserver reads it; instead of the other flags.")
    var authorizationConfig: String?
    @Option(help: "A kubeconfig that names the server which the Webhook authorizer asks.")
    var authorizationWebhookConfigFile: String?
    @Option(help: "The version of the SubjectAccessReviews for this webhook: v1 or v1beta1. [default: v1beta1]")
    var authorizationWebhookVersion: String?
    @Option(help: "How long the webhook's 'allowed' answers are cached. [default: 5m]")
    var authorizationWebhookCacheAuthorizedTtl: String?
    @Option(help: "How long the webhook's other answers are cached. [default: 30s]")
    var authorizationWebhookCacheUnauthorizedTtl: String?

    /// Whether any flag is set that `--authorization-config` replaces.
    private var hasLegacyFlags: Bool {
        !authorizationMode.isEmpty || authorizationWebhookConfigFile != nil || authorizationWebhookVersion != nil
            || authorizationWebhookCacheAuthorizedTtl != nil || authorizationWebhookCacheUnauthorizedTtl != nil
    }

    func validate() throws {
        if authorizationConfig != nil && hasLegacyFlags {
            throw ValidationError(
                "--authorization-config can not be specified when --authorization-mode or --authorization-webhook-* "
                    + "flags are defined")
        }
        _ = try settingsFromFlags()
    }

    func apply(to settings: inout AccessSettings) throws {
        let authorization = try authorizationConfig.map { try Self.readSettings($0) } ?? settingsFromFlags()
        settings.authorization = authorization
        settings.authorizationServers = try Self.servers(authorization)
    }

    private func settingsFromFlags() throws -> AuthorizationSettings {
        if !hasLegacyFlags { return AuthorizationSettings() }
        let modeLists = authorizationMode.isEmpty ? ["Node,RBAC"] : authorizationMode
        let modes = modeLists.flatMap { $0.split(separator: ",", omittingEmptySubsequences: false) }
        do { return try AuthorizationSettings(modes: modes.map(String.init), webhook: try webhook()) } catch {
            throw ValidationError("\(error)")
        }
    }

    private func webhook() throws -> WebhookAuthorizerRules? {
        guard let path = authorizationWebhookConfigFile else { return nil }
        var rules = WebhookAuthorizerRules(kubeconfig: path)
        rules.version = authorizationWebhookVersion ?? "v1beta1"
        guard ["v1", "v1beta1"].contains(rules.version) else {
            throw ValidationError("--authorization-webhook-version is v1 or v1beta1")
        }
        rules.authorizedTTL = try Self.cacheTTL(
            authorizationWebhookCacheAuthorizedTtl, "--authorization-webhook-cache-authorized-ttl", rules.authorizedTTL)
        rules.unauthorizedTTL = try Self.cacheTTL(
            authorizationWebhookCacheUnauthorizedTtl, "--authorization-webhook-cache-unauthorized-ttl",
            rules.unauthorizedTTL)
        return rules
    }

    /// Parses a cache duration, or returns `defaultValue` without one. Zero yields nil, which disables the cache.
    private static func cacheTTL(_ text: String?, _ flag: String, _ defaultValue: Duration?) throws -> Duration? {
        guard let text else { return defaultValue }
        guard let time = WebhookAuthorizerRules.time(text), time >= .zero else {
            throw ValidationError("\(flag) must be a duration such as 5m, not \(text)")
        }
        return time == .zero ? nil : time
    }
}

/// Reading and reloading the configuration file and the webhooks' kubeconfigs.
extension AuthorizationArguments {
    private static func readSettings(_ path: String) throws -> AuthorizationSettings {
        do {
            return try AuthorizationSettings(file: try ConfigurationFile.read(path))
        } catch {
            throw ValidationError("--authorization-config \(path): \(error)")
        }
    }

    /// The webhooks' servers, by the path of their kubeconfig.
    private static func servers(_ settings: AuthorizationSettings) throws -> [String: AuthorizationServer] {
        var serversByKubeconfig: [String: AuthorizationServer] = [:]
        for rules in settings.webhooks where serversByKubeconfig[rules.kubeconfig] == nil {
            do { serversByKubeconfig[rules.kubeconfig] = try server(rules.kubeconfig) } catch {
                throw ValidationError("the kubeconfig \(rules.kubeconfig) of an authorization webhook: \(error)")
            }
        }
        return serversByKubeconfig
    }

    private static func server(_ path: String) throws -> AuthorizationServer {
        let server = try WebhookServer(kubeconfig: path)
        guard let tls = server.tls else { throw ValidationError("its server must be an https URL") }
        return AuthorizationServer(endpoint: server.endpoint, target: server.target, tls: tls, token: server.token)
    }

    /// Reads the file again when it changes. An invalid file is ignored.
    func watchConfigFiles(_ master: MasterNode, _ logger: Logger) {
        guard let path = authorizationConfig else { return }
        ConfigurationFile.watch([path], holding: "authorizers", logger) {
            let settings = try Self.readSettings(path)
            master.replaceAuthorizers(settings, servers: try Self.servers(settings))
        }
    }
}
