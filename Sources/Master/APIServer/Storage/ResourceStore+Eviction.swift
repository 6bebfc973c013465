// The subresource `pods/eviction`: one transaction deletes the pod and updates its PodDisruptionBudget.
import API
import KVCore
import Kinds
import Objects

extension ResourceStore {
    /// Plans an eviction, or throws 429 if the pod's budget forbids it. `deletion` is the call that deletes the pod,
    /// and `removal` has its DeleteOptions.
    func planEviction(
        _ deletion: WriteCall, _ removal: Removal, _ view: KVView, now: Double
    ) throws(StatusError) -> WritePlan {
        let reader = reader(view)
        let pod = reader.get(.pods, namespace: deletion.namespace, name: deletion.name)
        // No budget applies to a pod that is missing, never ran, has ended or is being deleted already.
        var budget: JSON?
        if let pod, !PodEviction.isNotDisruptive(pod) {
            let budgets = reader.list(.podDisruptionBudgets, namespace: deletion.namespace)
            budget = try EvictionBudget.budgetAfterEvicting(pod, budgets, now: now)
        }
        // `marked` adds the condition `DisruptionTarget` to the pod.
        var plan = try planDelete(deletion, removal, view) { PodEviction.marked($0, now: now) }
        // `budget` is nil if none needs an update, and `txn` if nothing is written, as in a dry run.
        guard let budget, var txn = plan.txn else { return plan }
        let key = StoreKey.object(.podDisruptionBudgets, namespace: budget.namespace, name: budget.name)
        txn.compares.append(.modRevision(of: key, is: view.get(key)?.modRevision ?? .zero))
        txn.success.append(.put(key, StoredObject.encode(budget)))
        plan.txn = txn
        return plan
    }
}
