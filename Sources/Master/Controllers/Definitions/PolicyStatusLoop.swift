// A controller that checks the expressions of each ValidatingAdmissionPolicy against the types of the objects that it
// matches, and writes the warnings into its status.

import API

enum PolicyStatusPlan {
    /// Returns the policy with a status for its current generation, or nil if the status is already up to date.
    static func changed(_ policy: JSON, warnings: (JSON) -> [JSON]) -> JSON? {
        let observed = policy["status", "observedGeneration"]?.int ?? 0
        if policy.generation <= observed { return nil }
        var changed = policy
        changed["status", "observedGeneration"] = .int(policy.generation)
        let expressionWarnings = warnings(policy)
        changed["status", "typeChecking"] =
            expressionWarnings.isEmpty ? [:] : ["expressionWarnings": .array(expressionWarnings)]
        return changed
    }
}

struct PolicyStatusLoop: ControllerArea {
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        self.caches = caches
        let checkTypes = setup.options.checkTypes
        loop = Loop("validatingadmissionpolicy-status-controller", setup, seed: { caches.policies.keys }) {
            key, leader in
            guard let checkTypes, let policy = caches.policies.get(key),
                let changed = PolicyStatusPlan.changed(policy, warnings: checkTypes)
            else { return ReconcileResult() }
            return await leader.perform([.updateStatus(.validatingAdmissionPolicies, changed)])
        }
    }

    func registerHandlers() {
        caches.policies.onChange { [loop] key, _, new in if new != nil { loop.enqueue(key) } }
    }
}
