// Lets a create wait briefly for an object that a controller is about to create. For example, a pod in a brand-new
// namespace needs the ServiceAccount `default`. After the wait the create proceeds in any case, and admission decides.
import API
import Admission
import KVCore
import Objects

extension ResourceStore {
    /// How long a create waits for the objects that it needs; as long as kube-apiserver waits for a ServiceAccount.
    static let dependencyTimeout = Duration.seconds(2)

    func waitForDependencies(_ call: WriteCall, _ object: JSON) async {
        let write = WriteRequest(
            operation: .create, attributes: call.attributes, kind: call.resource.kind, object: object, old: nil,
            isDryRun: call.isDryRun, now: now())
        let view = call.state.view()
        // `awaited` returns the store key of the missing object, if there is one.
        guard let key = policy.admission.awaited(write, reader: reader(view)),
            view.get(StoreKey.object(.namespaces, namespace: nil, name: call.attributes.namespace)) != nil
        else { return }
        await waitForChange(of: key, after: view.revision, within: Self.dependencyTimeout)
    }

    /// Returns with the first change of a key, when the store ends the watch, or after `limit`.
    func waitForChange(of key: Key, after revision: Revision, within limit: Duration) async {
        let (changes, continuation) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let watch = store.watch(KeyRange(key), after: revision) { delivery in
            if case .progress = delivery { return }
            continuation.yield()
            continuation.finish()
        }
        let timer = Task {
            do { try await Task.sleep(for: limit) } catch { return }
            continuation.finish()
        }
        for await _ in changes { break }
        timer.cancel()
        store.cancel(watch)
    }
}
