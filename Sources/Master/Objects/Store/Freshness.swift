// Decides how current a read must be, and gets a view of the store that is current enough: by ReadIndex, by waiting, or
// directly from memory. It starts no task: the answer comes in a callback, at once if memory is current enough.
import API
import KVCore
import KVReplica

/// The meaning of `resourceVersion` and `resourceVersionMatch`.
package enum Freshness: Sendable, Hashable {
    /// The read must include every write that was acknowledged before the request.
    case linearizable
    /// The state in memory, however old it is.
    case any
    case atLeast(Revision)
    /// The keys of the range as they were at the revision. The view may show other keys in a later state.
    case exactly(Revision, KeyRange)

    /// Parses the `resourceVersion` of a get; nil if it is not a number.
    package static func parse(_ version: String) -> Freshness? {
        switch version {
        case "": return .linearizable
        case "0": return .any
        default: return UInt64(version).flatMap { Int64(exactly: $0) }.map { .atLeast(Revision($0)) }
        }
    }

    /// Kubernetes' message for a resourceVersion that is not a number.
    package static func invalidVersionMessage(_ version: String) -> String {
        "resourceVersion: Invalid value: \(Go.quote(version)): strconv.ParseUint: parsing \(Go.quote(version)): "
            + "invalid syntax"
    }
}

/// A view, and whether it may be stale because this member does not serve.
package struct ReadView: Sendable {
    package var view: KVView
    package var isStale: Bool
}

extension ReplicatedStore {
    /// Gets a view with the requested freshness. `done` is called once, on any thread.
    package func read(_ freshness: Freshness, _ done: @escaping @Sendable (Result<ReadView, StatusError>) -> Void) {
        // A member is quarantined while its state is missing or wrong. A linearizable read has a barrier anyway.
        guard freshness != .linearizable, isQuarantined else { return readLocally(freshness, done) }
        // A quarantined member must not serve its own state. The barrier succeeds once the leader has sent a snapshot,
        // and fails if there is no leader.
        barrier { outcome in
            switch outcome {
            case .success: readLocally(freshness, done)
            case .failure(let error): done(.failure(StoreRefusal.status(error)))
            }
        }
    }

    /// Reads this member's state, after a ReadIndex if `freshness` requires one.
    private func readLocally(
        _ freshness: Freshness, _ done: @escaping @Sendable (Result<ReadView, StatusError>) -> Void
    ) {
        switch freshness {
        case .linearizable: afterBarrier(done) { .success(ReadView(view: view(), isStale: false)) }
        case .any: readAny(done)
        case .atLeast(let revision): readAtLeast(revision, done)
        case .exactly(let revision, let range): readExactly(revision, range, done)
        }
    }

    package func read(_ freshness: Freshness) async throws(StatusError) -> ReadView {
        let result: Result<ReadView, StatusError> = await withCheckedContinuation { continuation in
            read(freshness) { continuation.resume(returning: $0) }
        }
        return try result.get()
    }

    /// Does a ReadIndex, and then passes the result of `makeResult` to `done`.
    private func afterBarrier(
        _ done: @escaping @Sendable (Result<ReadView, StatusError>) -> Void,
        _ makeResult: @escaping @Sendable () -> Result<ReadView, StatusError>
    ) {
        barrier { outcome in
            switch outcome {
            case .success: done(makeResult())
            case .failure(let error): done(.failure(StoreRefusal.status(error)))
            }
        }
    }

    /// Reads from memory. Only a member that serves and lags far behind its leader catches up first.
    private func readAny(_ done: @escaping @Sendable (Result<ReadView, StatusError>) -> Void) {
        let isStale = outage != nil
        if isStale || !isBehind { return done(.success(ReadView(view: view(), isStale: isStale))) }
        afterBarrier(done) { .success(ReadView(view: view(), isStale: false)) }
    }

    private func readAtLeast(_ revision: Revision, _ done: @escaping @Sendable (Result<ReadView, StatusError>) -> Void)
    {
        let latest = view()
        if latest.revision >= revision { return done(.success(ReadView(view: latest, isStale: outage != nil))) }
        afterBarrier(done) {
            let latest = view()
            if latest.revision >= revision { return .success(ReadView(view: latest, isStale: false)) }
            return .failure(Status.resourceVersionTooLarge("\(revision)", current: "\(latest.revision)"))
        }
    }

    private func readExactly(
        _ revision: Revision, _ range: KeyRange, _ done: @escaping @Sendable (Result<ReadView, StatusError>) -> Void
    ) {
        readAtLeast(revision) { reached in
            guard case .success = reached else { return done(reached) }
            view(at: revision, range) { outcome in
                switch outcome {
                case .success(let view): done(.success(ReadView(view: view, isStale: false)))
                case .failure(let error): done(.failure(error.status(reading: revision)))
                }
            }
        }
    }
}

extension HistoryError {
    fileprivate func status(reading revision: Revision) -> StatusError {
        switch self {
        case .refused(.compacted(let oldest)): Status.expired(requested: "\(revision)", oldest: "\(oldest)")
        case .refused(.future(let current)): Status.resourceVersionTooLarge("\(revision)", current: "\(current)")
        case .unavailable(let reason):
            Status.tooManyRequests("resource version \(revision) cannot be read now: \(reason)", retryAfterSeconds: 1)
        }
    }
}
