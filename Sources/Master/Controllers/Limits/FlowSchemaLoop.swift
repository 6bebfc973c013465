// A controller that sets each FlowSchema's condition `Dangling`, which says whether its priority level is missing.

import API

enum FlowSchemaPlan {
    /// Returns the FlowSchema with a correct `Dangling` condition, or nil if the condition is already correct.
    static func changed(_ schema: JSON, hasLevel: Bool, now: Int64) -> JSON? {
        let level = schema["spec", "priorityLevelConfiguration", "name"]?.string ?? ""
        let status = hasLevel ? "False" : "True"
        let conditions = schema["status", "conditions"]?.elements ?? []
        let old = conditions.first { $0["type"] == "Dangling" }
        if old?["status"]?.string == status { return nil }
        let suffix = hasLevel ? "and it exists" : "but there is no such object"
        let text = "This FlowSchema references the PriorityLevelConfiguration object named \(Go.quote(level)) \(suffix)"
        let condition: JSON = [
            "type": "Dangling", "status": .string(status), "lastTransitionTime": .string(Timestamp.seconds(now)),
            "reason": hasLevel ? "Found" : "NotFound", "message": .string(text)
        ]
        var changed = schema
        changed["status", "conditions"] = .array(conditions.filter { $0["type"] != "Dangling" } + [condition])
        return changed
    }
}

struct FlowSchemaLoop: ControllerArea {
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        self.caches = caches
        loop = Loop("flowschema-controller", setup, seed: { caches.flowSchemas.keys }) { key, leader in
            guard let schema = caches.flowSchemas.get(key) else { return ReconcileResult() }
            let level = schema["spec", "priorityLevelConfiguration", "name"]?.string ?? ""
            let hasLevel = caches.priorityLevels.get(level) != nil
            guard let changed = FlowSchemaPlan.changed(schema, hasLevel: hasLevel, now: leader.now()) else {
                return ReconcileResult()
            }
            return await leader.perform([.updateStatus(.flowSchemas, changed)])
        }
    }

    func registerHandlers() {
        caches.flowSchemas.onChange { [loop] key, _, new in if new != nil { loop.enqueue(key) } }
        caches.priorityLevels.onChange { [loop, caches] _, old, new in
            guard (old == nil) != (new == nil) else { return }
            for key in caches.flowSchemas.keys { loop.enqueue(key) }
        }
    }
}
