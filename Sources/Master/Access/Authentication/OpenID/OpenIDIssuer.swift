// Caches the signing keys of one OpenID Connect issuer. A token with an unknown key triggers one fetch, which all such
// requests wait for. After a failed fetch, requests fail without waiting for a while. So an unreachable issuer affects
// only its own tokens.
import API
import Logging
import NetPKI
import Objects
import Synchronization

final class OpenIDIssuer: Sendable {
    enum Outcome: Sendable {
        case user(UserInfo, expiresAt: Double)
        case refused(String)
        /// The token needs a key that is not known.
        case unknownKey
    }

    private struct State {
        /// The keys from the last successful fetch; nil before the first.
        var keys: [WebKey]?
        /// The error of the last fetch; nil if it succeeded.
        var failure: String?
        var lastAttemptAt = -Double.infinity
        var isFetching = false
        var waiters: [@Sendable () -> Void] = []
        /// Increases with each new set of keys.
        var generation = 0
    }

    /// The maximum number of requests that wait for one fetch; others are refused at once.
    static let waitersMax = 256
    /// The shortest time between two fetches in seconds, after a success and after a failure.
    static let fetchIntervalsMin = (success: 1.0, failure: 10.0)
    /// The age in seconds at which keys that are in use are fetched again, so that a withdrawn key becomes invalid.
    static let keyAgeMax = 3600.0
    /// The clock skew that is tolerated for a token's `nbf` (not before) time.
    static let leewaySeconds = 300.0

    let rules: IssuerRules
    private let keys: any KeySource
    private let logger: Logger
    private let state = Mutex(State())

    init(_ rules: IssuerRules, keys: any KeySource, logger: Logger) {
        self.rules = rules
        self.keys = keys
        self.logger = logger
    }

    var generation: Int { state.withLock { $0.generation } }

    /// Verifies a token with the cached keys, without I/O. After `unknownKey`, call `refresh` and verify again.
    func verify(_ token: CompactToken, now: Double) -> Outcome {
        let audiences = token.audiences
        if !rules.audiences.contains(where: audiences.contains) {
            return .refused("oidc: verify token: oidc: expected audience in \(rules.audiences) got \(audiences)")
        }
        guard let expiresAt = token.claims["exp"]?.double, now <= expiresAt else {
            return .refused("oidc: verify token: oidc: token is expired")
        }
        if let notBefore = token.claims["nbf"]?.double, now + Self.leewaySeconds < notBefore {
            return .refused("oidc: verify token: oidc: current time is before the nbf (not before) time")
        }
        guard let algorithm = token.algorithm, rules.algorithms.contains(algorithm) else {
            return .refused("oidc: verify token: oidc: id token signed with unsupported algorithm")
        }
        let (cachedKeys, failure) = state.withLock { ($0.keys, $0.failure) }
        guard let cachedKeys else {
            return failure.map { .refused("oidc: authenticator not initialized: \($0)") } ?? .unknownKey
        }
        let candidates = cachedKeys.filter { token.keyID.isEmpty || $0.id.isEmpty || $0.id == token.keyID }
        // A failure is final only if the token names its key and there was a key to try. Otherwise a fetch may help.
        guard candidates.contains(where: { $0.hasSigned(token, algorithm) }) else {
            return candidates.isEmpty || token.keyID.isEmpty
                ? .unknownKey
                : .refused("oidc: verify token: failed to verify signature: failed to verify id token signature")
        }
        do throws(TokenRejection) { return .user(try rules.claims.user(token.claims), expiresAt: expiresAt) } catch {
            return .refused(error.text)
        }
    }

    /// Fetches the keys, unless the last attempt was too recent. Calls `done` once: after the fetch, or at once if
    /// there is none to wait for.
    func refresh(_ done: @escaping @Sendable () -> Void) {
        let now = MonotonicTime.seconds()
        let (isWaiting, startsFetch) = state.withLock { state -> (Bool, Bool) in
            if state.isFetching {
                guard state.waiters.count < Self.waitersMax else { return (false, false) }
                state.waiters.append(done)
                return (true, false)
            }
            let interval = state.failure == nil ? Self.fetchIntervalsMin.success : Self.fetchIntervalsMin.failure
            guard now - state.lastAttemptAt >= interval else { return (false, false) }
            state.isFetching = true
            state.waiters = [done]
            return (true, true)
        }
        if !isWaiting { done() }
        if startsFetch { fetch() }
    }

    /// Refetches the keys in the background if they are older than `keyAgeMax`.
    func refreshIfOld() {
        let age = MonotonicTime.seconds() - state.withLock { $0.lastAttemptAt }
        if age > Self.keyAgeMax { refresh {} }
    }

    var hasKeys: Bool { state.withLock { $0.keys != nil } }

    private func fetch() {
        Task {
            let outcome: Result<[WebKey], KeySourceError>
            do throws(KeySourceError) { outcome = .success(try await keys.keys(of: rules)) } catch {
                outcome = .failure(error)
            }
            let waiters = state.withLock { state -> [@Sendable () -> Void] in
                defer { state.waiters = [] }
                state.isFetching = false
                state.lastAttemptAt = MonotonicTime.seconds()
                switch outcome {
                case .success(let keys):
                    (state.keys, state.failure) = (keys, nil)
                    state.generation += 1
                case .failure(let error): state.failure = error.text
                }
                return state.waiters
            }
            if case .failure(let error) = outcome {
                logger.warning(
                    "failed to fetch the signing keys of an OpenID Connect issuer",
                    metadata: ["issuer": "\(rules.url)", "error": "\(error.text)"])
            }
            for done in waiters { done() }
        }
    }
}
