// The state on which a request was judged, and what the request may therefore read. A request that was judged on this
// master's own copy never sees anything newer, because its user may have lost the right in between.
import API
import KVCore
import KVReplica

package enum RequestState: Sendable {
    /// The request may read and write no object.
    case unjudged
    /// No majority has answered, and the request was judged on this revision.
    case local(Revision)
    case confirmed(ConfirmedState)

    /// Throws 503 unless the state is confirmed.
    package func requireConfirmed() throws(StatusError) -> ConfirmedState {
        guard case .confirmed(let state) = self else { throw StoreRefusal.status(.noLeader) }
        return state
    }

    /// The newest view that the request may see.
    package func newest(in store: any ReplicatedStore) throws(StatusError) -> ReadView {
        guard case .local(let revision) = self else {
            return ReadView(view: try requireConfirmed().view(), isStale: false)
        }
        let latest = store.view()
        // The master has caught up in this very moment, so the client's next attempt is judged on the new state.
        guard latest.revision == revision else { throw StoreRefusal.status(.noLeader) }
        return ReadView(view: latest, isStale: true)
    }

    /// Gets a view with the requested freshness. `done` is called once, on any thread.
    package func read(
        _ freshness: Freshness, from store: any ReplicatedStore,
        _ done: @escaping @Sendable (Result<ReadView, StatusError>) -> Void
    ) {
        switch (self, freshness) {
        case (.confirmed, .atLeast), (.confirmed, .exactly): return store.read(freshness, done)
        case (.local(let judged), .exactly(let wanted, _)) where wanted <= judged: return store.read(freshness, done)
        case (.confirmed, _): break
        case (.local, .any) where !store.isQuarantined: break
        case (.local(let judged), .atLeast(let wanted)) where wanted <= judged && !store.isQuarantined: break
        default: return done(.failure(StoreRefusal.status(.noLeader)))
        }
        do { done(.success(try newest(in: store))) } catch { done(.failure(error)) }
    }
}
