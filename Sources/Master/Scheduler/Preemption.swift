// Preemption: finds the lower-priority pods that must be deleted so that a pod fits, and the node where that does the
// least harm. It only plans; the caller deletes the victims, and the pod waits until they are gone. A search owns a
// copy of its inputs, so it can run concurrently with scheduling.

import API

/// Pods to delete so that a pod of higher priority fits on a node.
package struct Preemption: Sendable, Hashable {
    package var node: String
    /// The pods to preempt, by key (`namespace/name`) and uid.
    package var victims: [Victim]

    package struct Victim: Sendable, Hashable {
        package var key: String
        package var uid: String

        package init(key: String, uid: String) {
            self.key = key
            self.uid = uid
        }
    }

    package init(node: String, victims: [Victim]) {
        self.node = node
        self.victims = victims
    }
}

/// The search for preemption victims for a pod that fits no node.
package struct PreemptionSearch: Sendable {
    /// The search stops at this many nodes on which preemption helps, or at a tenth of all nodes if that is more. It
    /// goes on while each of them breaks a budget.
    static let candidatesMin = 100
    /// The words in the refusal of a pod for which no victims were searched. Such a pod keeps its nomination.
    static let notEligible: String = "not eligible due to"

    /// The pod that needs a node, and the filters' state for it.
    private let cycle: SchedulingCycle
    /// The reason why each node was refused. `slot` is the node's index in `slots`.
    private let refusals: [(slot: Int, refusal: Refusal)]
    /// All nodes with their pods; empty unless `hasLowerPriorityPods`.
    private let slots: [NodeState]
    /// The node that an earlier preemption nominated for the pod, if any.
    private let nominatedNode: NodeState?
    /// Whether any node has a pod of lower priority.
    private let hasLowerPriorityPods: Bool
    private let budgets: [String: SchedulingBudget]

    /// The victims on one node, and how many of them break a PodDisruptionBudget.
    private struct Candidate {
        var node: String
        var victims: [SchedulingPod] = []
        var violations: Int64 = 0
    }

    init(_ cycle: SchedulingCycle, _ snapshot: Snapshot, _ refusals: [(slot: Int, refusal: Refusal)]) {
        self.cycle = cycle
        self.refusals = refusals
        budgets = snapshot.budgets
        hasLowerPriorityPods = snapshot.hasPods(below: cycle.pod.priority)
        // Keep the slots only if they are needed: a second reference forces a copy when the snapshot next changes.
        slots = hasLowerPriorityPods ? snapshot.slots : []
        nominatedNode = snapshot.node(cycle.pod.nominatedNodeName)
    }

    /// Whether `run` may have to search nodes for victims, which is too slow to do under the scheduler's lock.
    var isExpensive: Bool { hasLowerPriorityPods && cycle.pod.mayPreempt }

    /// Always returns `.refuse`, because the pod cannot be bound yet. It includes a preemption if one helps.
    package func run() -> Decision {
        guard !refusals.isEmpty else {
            return .refuse(message: "no nodes available to schedule pods", preemption: nil)
        }
        let message = Decider.summary(refusals.flatMap(\.refusal.reasons), nodes: refusals.count)
        func refuse(_ reason: String) -> Decision {
            .refuse(message: "\(message) \(claimsMessage), preemption: \(reason)", preemption: nil)
        }
        guard cycle.pod.mayPreempt else { return refuse("\(Self.notEligible) preemptionPolicy=Never.") }
        if isWaitingForVictims { return refuse("\(Self.notEligible) a terminating pod on the nominated node.") }
        if hasLowerPriorityPods, let (node, victims) = cheapestPreemption() {
            // The replacement's successor would take the room again.
            guard victims.allSatisfy({ $0.priority < cycle.pod.priority }) else {
                return refuse("waits for the end of a replacement on \(node).")
            }
            let preemption = Preemption(node: node, victims: victims.map { .init(key: $0.key, uid: $0.uid) })
            return .refuse(message: message, preemption: preemption)
        }
        let reasons = refusals.map {
            $0.refusal.isUnresolvable
                ? "Preemption is not helpful for scheduling" : "No preemption victims found for incoming pod"
        }
        return refuse(Decider.summary(reasons, nodes: refusals.count))
    }

    /// The part of the failure message that reports on deallocating ResourceClaims, which kube-scheduler tries before
    /// preemption.
    private var claimsMessage: String {
        // `devices` is nil for a pod without ResourceClaims.
        guard let devices = cycle.devices else { return "no new claims to deallocate" }
        return devices.claimToDeallocate == nil ? "still not schedulable" : "deallocation of ResourceClaim completed"
    }

    /// Whether victims of an earlier preemption are still terminating on the nominated node, and that helps the pod.
    private var isWaitingForVictims: Bool {
        guard let nominatedNode, hasLowerPriorityPods,
            !refusals.contains(where: {
                $0.refusal.isUnresolvable && slots[$0.slot].view.name == nominatedNode.view.name
            })
        else { return false }
        return nominatedNode.pods.values.contains { $0.isPreempted && $0.priority < cycle.pod.priority }
    }

    /// The keys of the pods that Kubernetes would not have. They give way before any other pod, at no cost.
    private var additions: Set<String> {
        let replacements: [SchedulingPod] = slots.flatMap { $0.pods.values.filter { !$0.originals.isEmpty } }
        func find(_ key: String) -> SchedulingPod? { slots.lazy.compactMap { $0.pods[key] }.first }
        return Set(replacements.filter { $0.isAddition(among: find) }.map(\.key))
    }

    /// Returns the preemption with the lowest cost among the candidate nodes; nil if none helps.
    private func cheapestPreemption() -> (node: String, victims: [SchedulingPod])? {
        let additions: Set<String> = additions
        var best: (candidate: Candidate, cost: [Int64])?
        var found = 0
        let candidatesMax = max(Self.candidatesMin, refusals.count / 10)
        let budgets = Dictionary(grouping: budgets.values, by: \.namespace)
        // An unresolvable refusal, such as a taint, remains even if pods are removed.
        for (slot, refusal) in refusals where !refusal.isUnresolvable {
            if found >= candidatesMax && best?.candidate.violations == 0 { break }
            guard
                slots[slot].pods.values.contains(where: {
                    $0.priority < cycle.pod.priority || additions.contains($0.key)
                }),
                let candidate = candidate(on: slots[slot], budgets, additions)
            else { continue }
            found += 1
            let cost = [candidate.violations] + Self.cost(candidate.victims.filter { !additions.contains($0.key) })
            if let best, !cost.lexicographicallyPrecedes(best.cost) { continue }
            best = (candidate, cost)
        }
        return best.map { ($0.candidate.node, $0.candidate.victims) }
    }

    /// Removes all lower-priority pods, then adds back as many as still fit: first those that would break a budget,
    /// then the most important, and the additions last. The others are the victims. Returns nil if removing pods does not help.
    private func candidate(
        on node: NodeState, _ budgets: [String: [SchedulingBudget]], _ additions: Set<String>
    ) -> Candidate? {
        var trial = node
        var cycle = cycle
        // Sort by descending priority, and older pods first within a priority.
        let lowerPriorityPods = node.pods.values.filter {
            $0.priority < cycle.pod.priority && !additions.contains($0.key)
        }
        .sorted { ($0.priority, $1.createdAt, $0.key) > ($1.priority, $0.createdAt, $1.key) }
        let added: [SchedulingPod] = additions.sorted().compactMap { node.pods[$0] }
        for victim in lowerPriorityPods + added {
            trial.remove(victim.key)
            cycle.change(victim, on: node.view, by: -1)
        }
        guard cycle.refusal(of: trial) == nil else { return nil }
        var result = Candidate(node: node.view.name)
        let violating = SchedulingBudget.violating(lowerPriorityPods, budgets)
        let protectedPods = lowerPriorityPods.filter { violating.contains($0.key) }
        for candidate in protectedPods + lowerPriorityPods.filter({ !violating.contains($0.key) }) + added {
            trial.add(candidate)
            cycle.change(candidate, on: node.view, by: 1)
            if cycle.refusal(of: trial) == nil { continue }
            trial.remove(candidate.key)
            cycle.change(candidate, on: node.view, by: -1)
            result.victims.append(candidate)
            if violating.contains(candidate.key) { result.violations += 1 }
        }
        return result.victims.isEmpty ? nil : result
    }

    /// The cost of a preemption, lowest first: the victims' highest priority, then the sum of their priorities, then
    /// their number, then how long the most important ones have run.
    private static func cost(_ victims: [SchedulingPod]) -> [Int64] {
        let highest = victims.map(\.priority).max() ?? .min
        // Add 2^31 to make every priority non-negative, so that an additional victim never lowers the sum.
        let sum = victims.reduce(Int64(0)) { $0 &+ $1.priority &+ (1 << 31) }
        let creationTimes = victims.filter { $0.priority == highest }.compactMap {
            Timestamp.milliseconds($0.createdAt)
        }
        return [highest, sum, Int64(victims.count), -(creationTimes.min() ?? 0)]
    }
}
