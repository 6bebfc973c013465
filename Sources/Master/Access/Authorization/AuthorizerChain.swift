// A configured list of authorizers. The first one that allows or denies a request decides. The list can be replaced
// while requests are running.
import API
import Logging
import NIOCore
import NetHTTP
import Objects
import Synchronization

package final class AuthorizerChain: Sendable {
    /// An `AuthorizationSettings.Step` that is ready to run: a webhook has its client. `roles` is RBAC.
    package enum Step: Sendable {
        case node, roles, alwaysAllow, alwaysDeny
        case webhook(AuthorizationWebhook)
    }

    private let steps = Mutex<[Step]>([])
    private let metrics: AuthorizationMetrics
    private let group: any EventLoopGroup
    private let logger: Logger

    /// `servers` holds the webhooks' servers by the paths of their kubeconfigs.
    package init(
        _ settings: AuthorizationSettings, servers: [String: AuthorizationServer], metrics: MetricsRegistry,
        group: any EventLoopGroup, logger: Logger
    ) {
        self.metrics = AuthorizationMetrics(metrics)
        self.group = group
        self.logger = logger
        replace(settings, servers: servers)
    }

    /// Replaces the authorizers. Cached answers of the former webhooks are dropped.
    package func replace(_ settings: AuthorizationSettings, servers: [String: AuthorizationServer]) {
        let newSteps = settings.steps.map { step -> Step in
            switch step {
            case .node: return .node
            case .roles: return .roles
            case .alwaysAllow: return .alwaysAllow
            case .alwaysDeny: return .alwaysDeny
            case .webhook(let rules):
                // This cannot happen, because the kubeconfigs were validated when they were loaded. Allow nothing if it
                // does.
                guard let server = servers[rules.kubeconfig] else { return .alwaysDeny }
                return .webhook(AuthorizationWebhook(rules, server, metrics, group: group, logger: logger))
            }
        }
        steps.withLock { $0 = newSteps }
    }

    var current: [Step] { steps.withLock { $0 } }

    var hasWebhooks: Bool {
        current.contains { if case .webhook = $0 { true } else { false } }
    }
}

extension Authorizer {
    /// Asks the steps of a chain in order until one has an opinion. The caller has already handled system:masters.
    func authorize(
        _ request: RequestAttributes, _ steps: [AuthorizerChain.Step], _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        var reasons: [String] = []
        var failures: [String] = []
        for step in steps {
            var decision = decide(request, step, reader)
            if !decision.failure.isEmpty { failures.append(decision.failure) }
            if decision.outcome != .noOpinion {
                decision.failure = failures.joined(separator: ", ")
                return decision
            }
            if !decision.reason.isEmpty { reasons.append(decision.reason) }
        }
        return AuthorizationDecision(
            .noOpinion, reason: reasons.joined(separator: "\n"), failure: failures.joined(separator: ", "))
    }

    private func decide(
        _ request: RequestAttributes, _ step: AuthorizerChain.Step, _ reader: any ObjectReader
    ) -> AuthorizationDecision {
        switch step {
        case .node: nodes.authorize(request, reader: reader)
        case .roles: roles.authorize(request, reader: reader)
        case .alwaysAllow: AuthorizationDecision(.allowed)
        // As in Kubernetes, AlwaysDeny has no opinion, so a later authorizer may still allow the request.
        case .alwaysDeny: AuthorizationDecision(.noOpinion, reason: "Everything is forbidden.")
        case .webhook(let webhook): webhook.authorize(request)
        }
    }

    /// Lists a user's permissions in a namespace, with an error for each authorizer that cannot list its rules.
    package func rules(
        for user: UserInfo, namespace: String, reader: any ObjectReader
    ) -> (rules: [PolicyRule], errors: [String]) {
        guard let chain else { return roles.rules(for: user, namespace: namespace, reader: reader) }
        var (allRules, errors): ([PolicyRule], [String]) = ([], [])
        for step in chain.current {
            switch step {
            case .node where NodeAuthorizer.node(user) == nil, .alwaysDeny: break
            case .node: errors.append("node authorizer does not support user rule resolution")
            case .roles:
                let granted = roles.rules(for: user, namespace: namespace, reader: reader)
                allRules += granted.rules
                errors += granted.errors
            case .alwaysAllow:
                allRules.append(PolicyRule(verbs: ["*"], groups: ["*"], resources: ["*"]))
                allRules.append(PolicyRule(verbs: ["*"], urls: ["*"]))
            case .webhook: errors.append("webhook authorizer does not support user rule resolution")
            }
        }
        return (allRules, errors)
    }
}
