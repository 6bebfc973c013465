// Computes the replicas of each ReplicaSet of a Deployment: for rolling updates, for the strategy Recreate, and for
// proportional scaling during a rollout.

import API

extension DeploymentPlan {
    mutating func recordScalingEvent(_ name: String, from before: Int64, to after: Int64) {
        let direction = after > before ? "up" : "down"
        events.append(
            .event(
                deployment, "ScalingReplicaSet", "Scaled \(direction) replica set \(name) from \(before) to \(after)"))
    }

    /// Sets a ReplicaSet's replicas and its `desired-replicas` and `max-replicas` annotations. Returns whether the
    /// replica count changed.
    @discardableResult
    private mutating func scale(_ draft: inout ReplicaSetDraft, to count: Int64) -> Bool {
        let before = draft.object
        let replicas = draft.replicas
        annotateCounts(&draft)
        draft.object["spec", "replicas"] = .int(count)
        if replicas != count { recordScalingEvent(draft.name, from: replicas, to: count) }
        return before != draft.object && replicas != count
    }

    /// Scales `new`, the working copy of the ReplicaSet with the current template. `old` holds the others, the oldest
    /// first, and `all` holds both. `replicas` on its own is the Deployment's `spec.replicas`.
    private mutating func scaleNew(to count: Int64) -> Bool {
        guard var draft = new else { return false }
        let changed = scale(&draft, to: count)
        new = draft
        return changed
    }

    @discardableResult
    private mutating func scaleOld(_ i: Int, to count: Int64) -> Bool {
        var draft = old[i]
        let changed = scale(&draft, to: count)
        old[i] = draft
        return changed
    }

    /// The replicas that the new set may have now.
    func newSetReplicas() -> Int64 {
        guard isRolling else { return replicas }
        let newReplicas = new?.replicas ?? 0
        let total = all.reduce(Int64(0)) { $0 + $1.replicas }
        let room = replicas + rolloutLimits.surge - total
        return room <= 0 ? newReplicas : newReplicas + min(room, max(0, replicas - newReplicas))
    }

    /// Takes one step of a rolling update: scales the new ReplicaSet up or, if that is not possible, the old ones down.
    mutating func stepRollingUpdate() {
        syncRevision(mayCreate: true)
        // A set without an `original` is created in this round, and already has its initial size.
        if new?.original == nil { return }
        let newReplicas = new?.replicas ?? 0
        // A set that keeps its size keeps `max-replicas` too, which a later scaling takes for the old total.
        let wanted: Int64 = newReplicas > replicas ? replicas : newSetReplicas()
        if wanted != newReplicas && scaleNew(to: wanted) { return }
        if scaleDownOldSets() { return }
        if isComplete(statusCounts()) { pruneOldSets() }
    }

    /// Scales the old sets down as far as `maxUnavailable` allows. Returns whether any of them changed.
    private mutating func scaleDownOldSets() -> Bool {
        guard old.contains(where: { $0.replicas > 0 }) else { return false }
        let total = all.reduce(Int64(0)) { $0 + $1.replicas }
        let minAvailable = replicas - rolloutLimits.unavailable
        let newUnavailable = (new?.replicas ?? 0) - (new.map(healthy) ?? 0)
        let removable = total - minAvailable - newUnavailable
        guard removable > 0 else { return false }
        let cleaned = scaleDownUnhealthy(removable)
        return scaleDownAvailable(minAvailable) || cleaned > 0
    }

    /// The available pods that Kubernetes would have too. The set's status also counts a lost pod's replacement, for
    /// which no healthy pod may go.
    private func healthy(_ draft: ReplicaSetDraft) -> Int64 {
        let active: [PodView] = (podsBySet[draft.object.uid] ?? []).filter(\.isActive)
        let originals: [PodView] = ReplicaLineage.originals(among: active)
        return originals.count == active.count
            ? draft.available : min(draft.available, Int64(originals.count(where: \.isReady)))
    }

    /// Unhealthy pods of old ReplicaSets are removed first.
    /// Removes at most `removable` replicas, and returns how many it removed.
    private mutating func scaleDownUnhealthy(_ removable: Int64) -> Int64 {
        var dropped: Int64 = 0
        for i in old.indices where dropped < removable && old[i].replicas > healthy(old[i]) {
            let count = min(removable - dropped, old[i].replicas - healthy(old[i]))
            scaleOld(i, to: old[i].replicas - count)
            dropped += count
        }
        return dropped
    }

    /// Scales the old sets down while more than `minAvailable` pods are available. Returns whether any of them changed.
    private mutating func scaleDownAvailable(_ minAvailable: Int64) -> Bool {
        var removable = all.reduce(Int64(0)) { $0 + min(healthy($1), $1.replicas) } - minAvailable
        var changed = false
        for i in old.indices where removable > 0 && old[i].replicas > 0 {
            let count = min(old[i].replicas, removable)
            if scaleOld(i, to: old[i].replicas - count) { changed = true }
            removable -= count
        }
        return changed
    }

    /// Takes one step of the Recreate strategy: scales the old ReplicaSets to zero, waits for their pods to end, and
    /// then scales the new ReplicaSet up.
    mutating func stepRecreate() {
        syncRevision(mayCreate: false)
        var changed = false
        for i in old.indices where old[i].replicas > 0 && scaleOld(i, to: 0) { changed = true }
        if changed || hasRunningOldPods { return }
        syncRevision(mayCreate: true)
        if new?.original != nil && (new?.replicas ?? 0) != replicas && scaleNew(to: replicas) { return }
        if isComplete(statusCounts()) { pruneOldSets() }
    }

    private var hasRunningOldPods: Bool {
        old.contains { draft in
            draft.statusReplicas > 0 || (podsBySet[draft.object.uid] ?? []).contains { !$0.isFinished }
        }
    }

    /// Applies a change of `spec.replicas` without advancing a rollout. During a rolling update, the ReplicaSets are
    /// scaled proportionally.
    mutating func scaleAll() {
        if let name = activeOrLatest() {
            // An outdated `desired-replicas` on a set with replicas would make every round look like a scaling.
            let isDone = all.contains {
                $0.name == name && $0.replicas == replicas
                    && (replicas == 0 || $0.object.annotations[Revision.desired] == "\(replicas)")
            }
            if isDone { return }
            if name == new?.name { _ = scaleNew(to: replicas) }
            if let i = old.firstIndex(where: { $0.name == name }) { scaleOld(i, to: replicas) }
            return
        }
        if let new, isSaturated(new) {
            for i in old.indices where old[i].replicas > 0 { scaleOld(i, to: 0) }
            return
        }
        if isRolling { scaleInProportion() }
    }

    /// The name of the only ReplicaSet that has replicas, or of the newest if none has any. Nil if several have
    /// replicas.
    private func activeOrLatest() -> String? {
        let active = all.filter { $0.replicas > 0 }
        if active.count == 1 { return active[0].name }
        guard active.isEmpty else { return nil }
        return new?.name ?? old.max { ($0.revision, $0.name) < ($1.revision, $1.name) }?.name
    }

    /// Whether the set has all of the Deployment's replicas, and all are available.
    private func isSaturated(_ draft: ReplicaSetDraft) -> Bool {
        Int64(draft.object.annotations[Revision.desired] ?? "") == replicas && draft.replicas == replicas
            && draft.available == replicas
    }

    /// Divides the change of the total size among the sets that have replicas. `toAdd` is negative in a scale-down.
    private mutating func scaleInProportion() {
        let active = all.filter { $0.replicas > 0 }
        let total = active.reduce(Int64(0)) { $0 + $1.replicas }
        let toAdd = (replicas > 0 ? replicas + rolloutLimits.surge : 0) - total
        // Larger sets come first. Ties go to the newer set in a scale-up, and to the older one in a scale-down; `age`
        // grows with the creation time.
        let ordered = active.sorted { left, right in
            if left.replicas != right.replicas { return left.replicas > right.replicas }
            return toAdd > 0 ? left.age > right.age : left.age < right.age
        }
        var added: Int64 = 0
        var targets: [(name: String, count: Int64)] = ordered.map { draft in
            let part = toAdd == 0 ? 0 : share(of: draft, toAdd, added)
            added += part
            return (draft.name, draft.replicas + part)
        }
        // The first set takes the remainder from rounding.
        if !targets.isEmpty { targets[0].count = max(0, targets[0].count + toAdd - added) }
        for (name, count) in targets {
            if name == new?.name { _ = scaleNew(to: count) }
            if let i = old.firstIndex(where: { $0.name == name }) { scaleOld(i, to: count) }
        }
    }

    /// A ReplicaSet's share of the added or removed replicas, in proportion to its size and limited by what remains.
    /// `toAdd` is the change for all sets together, and `added` the part that other sets have taken.
    private func share(of draft: ReplicaSetDraft, _ toAdd: Int64, _ added: Int64) -> Int64 {
        let allowed = toAdd - added
        guard draft.replicas != 0, allowed != 0 else { return 0 }
        let fraction: Int64
        if replicas == 0 {
            fraction = -draft.replicas
        } else {
            let maxReplicas =
                Int64(draft.object.annotations[Revision.maxReplicas] ?? "") ?? deployment.number("status", "replicas")
            let size = Double(draft.replicas) * Double(replicas + rolloutLimits.surge) / Double(max(1, maxReplicas))
            // The comparison keeps the conversion to an integer from overflowing.
            fraction = (size < 1e15 ? Int64(size.rounded()) : replicas) - draft.replicas
        }
        return toAdd > 0 ? min(fraction, allowed) : max(fraction, allowed)
    }
}
