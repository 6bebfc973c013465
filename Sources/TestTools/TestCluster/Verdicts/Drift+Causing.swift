// Deletes the object of a drift, and waits for the reaction.
import API

extension Drift {
    /// Deletes the object, and returns whether the reaction came before `isOver`; nil without such an object.
    func cause(_ client: any ObjectClient, note: (String) -> Void, until isOver: () -> Bool) async throws -> Bool? {
        func list() async throws -> [JSON] {
            try await insist("\(self) cannot be read") {
                try await client.list(resource, namespace: namespace, ListOptions()).items
            }
        }
        let before = try await list()
        guard let victim = self.victim(among: before) else { return nil }
        var isDeleted = false
        while true {
            if !isDeleted {
                do throws(StatusError) {
                    let options = DeleteOptions(gracePeriodSeconds: 0, uid: victim.uid)
                    note("the test deletes \(self)")
                    try await client.delete(resource, namespace: namespace, name: victim.name, options)
                    isDeleted = true
                } catch {
                    if error.isNotFound || error.isConflict { return nil }
                    // A webhook of the operator may refuse it, or be down.
                    note("the test cannot delete \(self): \(error)")
                }
            }
            try await Task.sleep(for: .milliseconds(isDeleted ? 200 : 1000))
            let isLast = isOver()
            if isAnswered(victim: victim, before: before, now: try await list()) { return true }
            if isLast { return false }
        }
    }
}
