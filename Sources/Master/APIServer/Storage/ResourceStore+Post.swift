// Handles POST to action subresources: binding, eviction, and those that `Policy` implements (tokens, reviews).
import API
import Admission
import KVCore
import Kinds
import Objects

extension ResourceStore {
    /// The answer to a POST to a subresource of `call.name`.
    func post(_ call: WriteCall, subresource: String, _ object: JSON) async throws(StatusError) -> WriteOutcome {
        switch (call.gvr.group, call.gvr.resource, subresource) {
        case ("", "pods", "binding"): return try await bind(call, object)
        case ("", "pods", "eviction"): return try await evict(call, object)
        default:
            try Self.checkNamespace(object, call.namespace)
            return try await postVirtual(call, object)
        }
    }

    /// Answers reviews and token requests from memory.
    func postVirtual(_ call: WriteCall, _ object: JSON) async throws(StatusError) -> WriteOutcome {
        await policy.reviews.prepare(call.attributes, object, now: now())
        // `commit` repeats the closure as webhooks respond.
        return try await commit(call) { (view) throws(StatusError) in
            let reader = reader(view)
            // The ServiceAccount of a token request; nil for a review.
            let parent: JSON? =
                call.subresource.isEmpty ? nil : reader.get(call.gvr, namespace: call.namespace, name: call.name)
            let (unique, duplicates) = OwnerReferences.unique(object, verb: "create")
            let (posted, notes) = try admitPosted(call, .create, unique, view)
            let warnings: [String] = call.warnings + duplicates + notes.warnings
            let answer: JSON?
            do throws(StatusError) {
                answer = try policy.reviews.create(
                    call.attributes, posted, parent: parent, reader: reader, now: call.consultation.now(now))
            } catch {
                var refusal: StatusError = error
                refusal.warnings = warnings
                throw refusal
            }
            guard let answer else { throw Status.methodNotAllowed() }
            let all: [String] = warnings + TokenRequests.warnings(posted, answer: answer)
            return .answer(WriteOutcome(object: answer, warnings: all, isCreated: true), notes.annotations)
        }
    }

    private func bind(_ call: WriteCall, _ binding: JSON) async throws(StatusError) -> WriteOutcome {
        if !binding.name.isEmpty && binding.name != call.name {
            throw Status.badRequest("name in URL does not match name in Binding object")
        }
        let now = now()
        let outcome = try await commit(call) { (view) throws(StatusError) in
            let (posted, notes) = try admitPosted(call, .create, binding, view)
            try PodBinding.checkTarget(of: posted, name: call.name)
            guard let kv = view.get(call.key),
                let pod = StoredObject(kv.value, revision: kv.modRevision)?.tree(call.resource)
            else { throw Status.notFound(call.gvr, call.name) }
            let node = reader(view).get(.nodes, namespace: nil, name: posted["target", "name"]?.string ?? "")
            let bound = try PodBinding.bound(pod, by: posted, node: node, now: now)
            var plan = try planUpdate(call, old: pod, kv: kv, bound, view)
            plan.annotations += notes.annotations
            return plan
        }
        if !call.isDryRun { journal.record(.bind, outcome.object, call) }
        return WriteOutcome(object: Status.created(), isCreated: true)
    }

    /// Evicts a pod: deletes it if its PodDisruptionBudget allows that. The same transaction records the reason in the
    /// pod's conditions.
    private func evict(_ call: WriteCall, _ eviction: JSON) async throws(StatusError) -> WriteOutcome {
        if !eviction.name.isEmpty && eviction.name != call.name {
            throw Status.badRequest("name in URL does not match name in Eviction object")
        }
        var removal = try Removal(eviction["deleteOptions"] ?? [:])
        removal.isDryRun = removal.isDryRun || call.isDryRun
        var deletion = call
        deletion.subresource = ""
        deletion.isDryRun = removal.isDryRun
        let (deleteCall, deleteOptions, now) = (deletion, removal, now())
        let marked: WriteOutcome = try await commit(call) { (view) throws(StatusError) in
            let notes = try admitPosted(call, .create, eviction, view).notes
            var plan = try planEviction(deleteCall, deleteOptions, view, now: now)
            plan.annotations += notes.annotations
            plan.outcome.warnings += notes.warnings
            return plan
        }
        _ = try await completeRemoval(deleteCall, marked)
        var outcome = WriteOutcome(object: Status.created(), isCreated: true)
        outcome.warnings = call.warnings + marked.warnings
        return outcome
    }
}
