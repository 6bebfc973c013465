// Authenticates tokens of external OpenID Connect issuers: finds the issuer of a token, and caches the users of
// verified tokens. The issuers can be replaced while requests run.
import API
import Logging
import NIOCore
import Objects
import Synchronization

package final class OpenIDTokens: Sendable {
    private struct Known {
        let issuer: OpenIDIssuer
        let generation: Int
        let user: UserInfo
        let until: Double
    }

    private struct State {
        var issuers: [OpenIDIssuer] = []
        var known: [String: Known] = [:]
    }

    private static let knownMax = 4096

    private let keys: any KeySource
    private let logger: Logger
    private let state = Mutex(State())

    package init(
        _ issuers: [IssuerRules], proxy: OutboundProxy = OutboundProxy(), group: any EventLoopGroup, logger: Logger
    ) {
        keys = HTTPKeySource(proxy: proxy, group: group, logger: logger)
        self.logger = logger
        replace(issuers)
    }

    /// Replaces the issuers. An issuer with unchanged settings keeps its keys, and the keys of a new issuer are fetched
    /// at once.
    package func replace(_ rules: [IssuerRules]) {
        let old = state.withLock { $0.issuers }
        let issuers = rules.map { rules in
            old.first { $0.rules.source == rules.source } ?? OpenIDIssuer(rules, keys: keys, logger: logger)
        }
        state.withLock { state in
            state.issuers = issuers
            state.known = [:]
        }
        for issuer in issuers where !old.contains(where: { $0 === issuer }) { issuer.refresh {} }
    }

    var isEmpty: Bool { state.withLock { $0.issuers.isEmpty } }

    private func issuer(of token: CompactToken) -> OpenIDIssuer? {
        let name = token.issuer
        return state.withLock { $0.issuers.first { $0.rules.url == name } }
    }

    /// Verifies a token; nil if it is not from an external issuer.
    func judge(_ text: String, now: Double) -> OpenIDIssuer.Outcome? {
        if let known = state.withLock({ $0.known[text] }), known.generation == known.issuer.generation {
            known.issuer.refreshIfOld()
            return now <= known.until
                ? .user(known.user, until: known.until) : .refused("oidc: verify token: oidc: token is expired")
        }
        guard let token = CompactToken(text), let issuer = issuer(of: token) else { return nil }
        let generation = issuer.generation
        let outcome = issuer.judge(token, now: now)
        if case .user(let user, let until) = outcome {
            let known = Known(issuer: issuer, generation: generation, user: user, until: until)
            state.withLock { state in
                if state.known.count >= Self.knownMax { state.known = [:] }
                state.known[text] = known
            }
        }
        return outcome
    }

    /// Fetches the keys that a token needs. Calls `done` when the token should be checked again, at once if no fetch
    /// can help.
    func refresh(_ text: String, now: Double, _ done: @escaping @Sendable () -> Void) {
        guard !isEmpty, let token = CompactToken(text), let issuer = issuer(of: token) else { return done() }
        if !issuer.hasKeys { return issuer.refresh(done) }
        if case .unknownKey = issuer.judge(token, now: now) { return issuer.refresh(done) }
        done()
    }
}
