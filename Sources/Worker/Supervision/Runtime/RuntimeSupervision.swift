// Decides what the worker does about its own containerd, from what it last saw of it. Only a containerd that gives no
// answer at all is killed, and each kill doubles the time that the next one gets, so that a slow machine comes to rest.
// No I/O: the time is an argument.

package struct RuntimeSupervision: Sendable {
    /// What one look at containerd has shown.
    package enum Sight: Sendable, Equatable {
        /// There is no process.
        case absent
        /// There is a process, but it has not answered.
        case silent
        /// It answers with an error, as it does while it loads its containers.
        case refusing
        case lacksSandboxImage
        case well
    }

    package enum Step: Sendable, Equatable {
        case wait
        case start
        case kill(afterSilence: Duration)
        case importSandboxImage
    }

    /// The silence after which containerd is killed. The node has turned NotReady by then.
    package static let patienceMin: Duration = .seconds(35)
    package static let patienceMax: Duration = .seconds(35 * 16)
    /// The patience returns to its minimum after this long without a kill or a silence.
    package static let calmMin: Duration = .seconds(1800)
    /// One look counts for at most this much silence. In a longer gap the worker stood still too.
    static let lookGapMax: Duration = .seconds(3)
    /// The pause before a start or an import is repeated that has not helped.
    package static let retryDelay: Duration = .seconds(10)

    private var patience: Duration = Self.patienceMin
    /// The present silence, and the last look that confirmed it.
    private var silence: (length: Duration, at: Duration)?
    private var lastSilentAt: Duration = .zero
    private var nextStartAt: Duration = .zero
    private var nextImportAt: Duration = .zero

    package init() {}

    /// `now` is the time on a monotonic clock, and not negative.
    package mutating func step(after sight: Sight, now: Duration) -> Step {
        if sight != .silent { silence = nil }
        switch sight {
        case .silent: return stepInSilence(now)
        case .refusing: return .wait
        case .absent:
            guard now >= nextStartAt else { return .wait }
            nextStartAt = now + Self.retryDelay
            return .start
        case .lacksSandboxImage:
            guard now >= nextImportAt else { return .wait }
            nextImportAt = now + Self.retryDelay
            return .importSandboxImage
        case .well:
            (nextStartAt, nextImportAt) = (.zero, .zero)
            if now - lastSilentAt >= Self.calmMin { patience = Self.patienceMin }
            return .wait
        }
    }

    private mutating func stepInSilence(_ now: Duration) -> Step {
        let length: Duration = silence.map { $0.length + min(now - $0.at, Self.lookGapMax) } ?? .zero
        silence = (length: length, at: now)
        lastSilentAt = now
        guard length >= patience else { return .wait }
        silence = nil
        patience = min(patience * 2, Self.patienceMax)
        return .kill(afterSilence: length)
    }
}
