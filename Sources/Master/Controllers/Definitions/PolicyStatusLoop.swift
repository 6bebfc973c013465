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
        let found = warnings(policy)
        changed["status", "typeChecking"] = found.isEmpty ? [:] : ["expressionWarnings": .array(found)]
        return changed
    }
}

struct PolicyStatusLoop: ControllerArea {
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        self.caches = caches
        let check = setup.options.checkTypes
        loop = Loop("validatingadmissionpolicy-status-controller", setup, seed: { caches.policies.keys }) {
            key, session in
            guard let check, let policy = caches.policies.get(key),
                let changed = PolicyStatusPlan.changed(policy, warnings: check)
            else { return Performed() }
            return await session.perform([.updateStatus(.validatingAdmissionPolicies, changed)])
        }
    }

    func connect() {
        caches.policies.onChange { [loop] key, _, new in if new != nil { loop.enqueue(key) } }
    }
}
