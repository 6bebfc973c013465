// The subresource `pods/eviction`: one transaction deletes the pod and updates its PodDisruptionBudget.
import API
import KVCore
import Kinds
import Objects

extension ResourceStore {
    func planEviction(
        _ deletion: WriteCall, _ removal: Removal, _ view: KVView, now: Double
    ) throws(StatusError) -> WritePlan {
        let reader = reader(view)
        let pod = reader.get(.pods, namespace: deletion.namespace, name: deletion.name)
        // A pod that is missing or needs no disruption condition is deleted without consulting a budget.
        guard let pod, !PodEviction.isNotDisruptive(pod) else { return try planDelete(deletion, removal, view) }
        let budgets = reader.list(.podDisruptionBudgets, namespace: deletion.namespace)
        let budget = try EvictionBudget.budgetAfterEvicting(pod, budgets, now: now)
        var plan = try planDelete(deletion, removal, view) { PodEviction.marked($0, now: now) }
        guard let budget, var txn = plan.txn else { return plan }
        let key = StoreKey.object(.podDisruptionBudgets, namespace: budget.namespace, name: budget.name)
        txn.compares.append(.modRevision(of: key, is: view.get(key)?.modRevision ?? .zero))
        txn.success.append(.put(key, StoredObject.encode(budget)))
        plan.txn = txn
        return plan
    }
}
