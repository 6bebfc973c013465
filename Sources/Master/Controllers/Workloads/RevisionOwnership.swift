// How a DaemonSet or a StatefulSet gets its ControllerRevisions: it adopts those that an earlier set left behind, and
// takes another name for a new revision when the name is in use.

import API

enum RevisionOwnership {
    /// The revisions without a controller that the set's selector matches.
    static func orphans(_ revisions: [JSON], for set: JSON) -> [JSON] {
        let selector = MatchSelector(set["spec", "selector"])
        return revisions.filter { $0.controllerReference == nil && selector.matches($0.labels) }
    }

    static func adoptions(
        _ orphans: [JSON], by set: JSON, _ resource: GroupVersionResource, _ kind: GroupVersionKind
    ) -> [Change] {
        [ControllerRefManager.confirmation(of: set, resource)]
            + orphans.map {
                .patch(
                    .controllerRevisions, Target($0), .strategic, ControllerRefManager.adoption(set, kind, uid: $0.uid))
            }
    }

    /// Handles a plan that failed because a revision of the wanted name exists; nil for any other result. If that
    /// revision has the same template and is the set's own or can be adopted, the cache will show it soon. Otherwise a
    /// raised `collisionCount` gives the next attempt another name.
    static func resolveCollision(
        _ result: ReconcileResult, of set: JSON, _ resource: GroupVersionResource, _ leader: ActingLeader
    ) async -> ReconcileResult? {
        guard let failure = result.failures.first, case .create(.controllerRevisions, let wanted) = failure.change,
            failure.error.isAlreadyExists
        else { return nil }
        do throws(StatusError) {
            let existing = try await leader.client.get(
                .controllerRevisions, namespace: wanted.namespace, name: wanted.name)
            let isOurs =
                existing.controllerReference?["uid"]?.string == set.uid || !orphans([existing], for: set).isEmpty
            if isOurs && existing["data"]?.comparableRevisionData == wanted["data"]?.comparableRevisionData {
                return ReconcileResult(requeueAfter: 20)
            }
        } catch {
            return result
        }
        var object = set
        object["status", "collisionCount"] = .int(set.number("status", "collisionCount") + 1)
        return await leader.perform([.updateStatus(resource, object)])
    }
}
