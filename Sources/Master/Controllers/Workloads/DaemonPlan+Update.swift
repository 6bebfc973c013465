// The rolling update and the status of a DaemonSet.

import API

extension DaemonPlan {
    private var isRolling: Bool { daemonSet["spec", "updateStrategy", "type"]?.string != "OnDelete" }

    /// The resolved `maxUnavailable`: the number of nodes that may lack an available pod. It is raised to 1 if both it
    /// and `surge` are 0.
    private var unavailableMax: Int64 {
        let value = daemonSet["spec", "updateStrategy", "rollingUpdate", "maxUnavailable"] ?? 1
        let resolved = IntOrPercent.resolve(value, of: desired, roundUp: true)
        return resolved == 0 && surge == 0 ? 1 : resolved
    }

    mutating func rollingUpdate() {
        guard isRolling else { return }
        if surge > 0 { updateBySurge() } else { updateInPlace() }
    }

    /// Deletes outdated pods, which a later round replaces: all unavailable ones, and available ones as far as
    /// `maxUnavailable` allows. A node's `alive` pods are those that are neither finished nor terminating.
    private mutating func updateInPlace() {
        var unavailable: Int64 = 0
        var available: [PodView] = []
        var oldUnavailable: [PodView] = []
        for daemonNode in daemonNodes where daemonNode.shouldRun || !daemonNode.pods.isEmpty {
            let hasAvailablePod = daemonNode.alive.count == 1 && daemonNode.alive.contains(where: isAvailable)
            if !hasAvailablePod { unavailable += 1 }
            guard daemonNode.shouldContinueRunning else { continue }
            guard daemonNode.alive.count == 1, let pod = daemonNode.alive.first, !history.isCurrent(pod) else {
                continue
            }
            if hasAvailablePod { available.append(pod) } else { oldUnavailable.append(pod) }
        }
        delete(oldUnavailable + available.prefix(Int(clamping: max(0, unavailableMax - unavailable))))
    }

    /// Creates new pods next to the old ones, up to `maxSurge`; `syncPodsWithNodes` deletes the old pods later. An
    /// unavailable old pod gets its replacement regardless of that limit.
    private mutating func updateBySurge() {
        var surging: Int64 = 0
        var urgent: [String] = []
        var candidates: [String] = []
        for daemonNode in daemonNodes where daemonNode.shouldRun {
            let new = daemonNode.alive.first(where: history.isCurrent)
            guard let old = daemonNode.alive.first(where: { !history.isCurrent($0) }) else { continue }
            if let new {
                if !isAvailable(new) { surging += 1 }
            } else if isAvailable(old) {
                candidates.append(daemonNode.node.name)
            } else {
                urgent.append(daemonNode.node.name)
            }
        }
        create(on: urgent + candidates.prefix(Int(clamping: max(0, surge - surging))))
        deleteIrreplaceable()
    }

    /// Deletes outdated pods on nodes that take no new pod; available ones only while enough others are available.
    private mutating func deleteIrreplaceable() {
        let pods: [PodView] = daemonNodes.filter { !$0.shouldRun && $0.shouldContinueRunning && $0.alive.count == 1 }
            .flatMap { $0.alive }.filter { !history.isCurrent($0) }
        let spare: Int = daemonNodes.count { $0.alive.contains(where: isAvailable) } - Int(desired)
        delete(pods.filter { !isAvailable($0) } + pods.filter(isAvailable).prefix(max(0, spare)))
    }

    mutating func syncStatus() {
        var counts = DaemonCounts()
        var nextAvailableIn: Int64?
        for daemonNode in daemonNodes {
            guard daemonNode.shouldRun else {
                if !daemonNode.pods.isEmpty { counts.misscheduled += 1 }
                continue
            }
            // Only one pod per node is counted: the oldest, with scheduled pods preferred.
            guard let pod = daemonNode.pods.first else { continue }
            counts.scheduled += 1
            if pod.isReady { counts.ready += 1 }
            if history.isCurrent(pod) { counts.updated += 1 }
            if isAvailable(pod) {
                counts.available += 1
            } else if pod.isReady {
                nextAvailableIn = min(nextAvailableIn ?? Int64.max, pod.readySince &+ minReadySeconds &* 1000 &- now)
            }
        }
        let status = counts.status(desired, daemonSet)
        if status.withoutEmptyFields != (daemonSet["status"] ?? .null).withoutEmptyFields {
            var object = daemonSet
            object["status"] = status
            changes.append(.updateStatus(.daemonSets, object))
        }
        if let nextAvailableIn { changes.append(.requeue(milliseconds: max(1, nextAvailableIn))) }
    }
}

private struct DaemonCounts {
    var scheduled: Int64 = 0
    var misscheduled: Int64 = 0
    var ready: Int64 = 0
    var updated: Int64 = 0
    var available: Int64 = 0

    func status(_ desired: Int64, _ daemonSet: JSON) -> JSON {
        var status: JSON = [
            "currentNumberScheduled": .int(scheduled), "numberMisscheduled": .int(misscheduled),
            "desiredNumberScheduled": .int(desired), "numberReady": .int(ready),
            "observedGeneration": .int(daemonSet.generation)
        ]
        let optionalCounts = [
            ("updatedNumberScheduled", updated), ("numberAvailable", available),
            ("numberUnavailable", desired - available)
        ]
        for (key, count) in optionalCounts where count > 0 { status[key] = .int(count) }
        status["collisionCount"] = daemonSet["status", "collisionCount"]
        status["conditions"] = daemonSet["status", "conditions"]
        return status
    }
}
