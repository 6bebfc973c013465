// The rolling update and the status of a DaemonSet.

import API

extension DaemonPlan {
    private var isRolling: Bool { daemons["spec", "updateStrategy", "type"]?.string != "OnDelete" }

    /// The resolved `maxUnavailable`: the number of nodes that may lack an available pod. It is raised to 1 if both it
    /// and `surge` are 0.
    private var unavailableMax: Int64 {
        let value = daemons["spec", "updateStrategy", "rollingUpdate", "maxUnavailable"] ?? 1
        let resolved = Portion.resolve(value, of: desired, roundUp: true)
        return resolved == 0 && surge == 0 ? 1 : resolved
    }

    mutating func update() {
        guard isRolling else { return }
        if surge > 0 { updateBySurge() } else { updateInPlace() }
    }

    private mutating func updateInPlace() {
        var unavailable: Int64 = 0
        var available: [PodView] = []
        var broken: [PodView] = []
        for place in places where place.runs {
            let isUp = place.alive.contains(where: isAvailable)
            if !isUp { unavailable += 1 }
            guard place.alive.count == 1, let pod = place.alive.first, !history.isCurrent(pod) else { continue }
            if isUp { available.append(pod) } else { broken.append(pod) }
        }
        delete(broken + available.prefix(Int(clamping: max(0, unavailableMax - unavailable))))
    }

    /// Creates new pods next to the old ones, up to `maxSurge`; `manage` deletes the old pods later. An unavailable old
    /// pod gets its replacement regardless of that limit.
    private mutating func updateBySurge() {
        var surging: Int64 = 0
        var urgent: [String] = []
        var candidates: [String] = []
        for place in places where place.runs {
            let new = place.alive.first(where: history.isCurrent)
            guard let old = place.alive.first(where: { !history.isCurrent($0) }) else { continue }
            if let new {
                if !isAvailable(new) { surging += 1 }
            } else if isAvailable(old) {
                candidates.append(place.node.name)
            } else {
                urgent.append(place.node.name)
            }
        }
        create(on: urgent + candidates.prefix(Int(clamping: max(0, surge - surging))))
    }

    mutating func status() {
        var counts = DaemonCounts()
        var soonest: Int64?
        for place in places {
            guard place.runs else {
                if !place.pods.isEmpty { counts.misplaced += 1 }
                continue
            }
            guard let pod = place.pods.first else { continue }
            counts.scheduled += 1
            if pod.isReady { counts.ready += 1 }
            if history.isCurrent(pod) { counts.updated += 1 }
            if isAvailable(pod) {
                counts.available += 1
            } else if pod.isReady {
                soonest = min(soonest ?? Int64.max, pod.readySince &+ minReadySeconds &* 1000 &- now)
            }
        }
        let status = counts.status(desired, daemons)
        if status.essential != (daemons["status"] ?? .null).essential {
            var object = daemons
            object["status"] = status
            changes.append(.updateStatus(.daemonSets, object))
        }
        if let soonest { changes.append(.again(milliseconds: max(1, soonest))) }
    }
}

private struct DaemonCounts {
    var scheduled: Int64 = 0
    var misplaced: Int64 = 0
    var ready: Int64 = 0
    var updated: Int64 = 0
    var available: Int64 = 0

    func status(_ desired: Int64, _ daemons: JSON) -> JSON {
        var status: JSON = [
            "currentNumberScheduled": .int(scheduled), "numberMisscheduled": .int(misplaced),
            "desiredNumberScheduled": .int(desired), "numberReady": .int(ready),
            "observedGeneration": .int(daemons.generation)
        ]
        let optional = [
            ("updatedNumberScheduled", updated), ("numberAvailable", available),
            ("numberUnavailable", desired - available)
        ]
        for (key, count) in optional where count > 0 { status[key] = .int(count) }
        status["collisionCount"] = daemons["status", "collisionCount"]
        status["conditions"] = daemons["status", "conditions"]
        return status
    }
}
