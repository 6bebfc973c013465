// Authenticates tokens of external OpenID Connect issuers: finds the issuer of a token, and caches the users of
// verified tokens. The issuers can be replaced while requests run.
import API
import Logging
import NIOCore
import Objects
import Synchronization

package final class OpenIDTokens: Sendable {
    private struct VerifiedToken {
        let issuer: OpenIDIssuer
        /// The generation of the issuer's keys that verified the token. The entry is ignored once the keys change.
        let generation: Int
        let user: UserInfo
        let expiresAt: Double
    }

    private struct State {
        var issuers: [OpenIDIssuer] = []
        var cache: [String: VerifiedToken] = [:]
    }

    private static let cacheSizeMax = 4096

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
            state.cache = [:]
        }
        for issuer in issuers where !old.contains(where: { $0 === issuer }) { issuer.refresh {} }
    }

    var isEmpty: Bool { state.withLock { $0.issuers.isEmpty } }

    private func issuer(of token: CompactToken) -> OpenIDIssuer? {
        let name = token.issuer
        return state.withLock { $0.issuers.first { $0.rules.url == name } }
    }

    /// Verifies a token; nil if it is not from an external issuer.
    func verify(_ text: String, now: Double) -> OpenIDIssuer.Outcome? {
        if let entry = state.withLock({ $0.cache[text] }), entry.generation == entry.issuer.generation {
            entry.issuer.refreshIfOld()
            return now <= entry.expiresAt
                ? .user(entry.user, expiresAt: entry.expiresAt) : .refused("oidc: verify token: oidc: token is expired")
        }
        guard let token = CompactToken(text), let issuer = issuer(of: token) else { return nil }
        let generation = issuer.generation
        let outcome = issuer.verify(token, now: now)
        if case .user(let user, let expiresAt) = outcome {
            let entry = VerifiedToken(issuer: issuer, generation: generation, user: user, expiresAt: expiresAt)
            state.withLock { state in
                // `replace` may have removed the issuer during the verification.
                guard state.issuers.contains(where: { $0 === issuer }) else { return }
                if state.cache.count >= Self.cacheSizeMax { state.cache = [:] }
                state.cache[text] = entry
            }
        }
        return outcome
    }

    /// Fetches the keys that a token needs. Calls `done` when the token should be checked again, at once if no fetch
    /// can help.
    func refresh(_ text: String, now: Double, _ done: @escaping @Sendable () -> Void) {
        guard !isEmpty, let token = CompactToken(text), let issuer = issuer(of: token) else { return done() }
        if !issuer.hasKeys { return issuer.refresh(done) }
        if case .unknownKey = issuer.verify(token, now: now) { return issuer.refresh(done) }
        done()
    }
}
