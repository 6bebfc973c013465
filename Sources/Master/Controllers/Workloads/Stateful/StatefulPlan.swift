// The StatefulSet controller's logic. Each pod has an ordinal, which gives it a stable name and storage. Pods start in
// order, each ready before the next, or in parallel. The cost depends on the existing pods, not on the requested
// number. No I/O: the time is an argument.

import API

/// A pod of a StatefulSet and its ordinal.
struct StatefulPod: Sendable {
    let pod: PodView
    let ordinal: Int64

    /// Returns nil unless the pod's name has the form `<set>-<ordinal>`.
    init?(_ pod: PodView, of set: String) {
        let prefix = "\(set)-"
        guard pod.name.hasPrefix(prefix) else { return nil }
        let digits = pod.name.dropFirst(prefix.count)
        let asciiDigits = UInt8(ascii: "0")...UInt8(ascii: "9")
        guard !digits.isEmpty, digits.utf8.allSatisfy({ asciiDigits.contains($0) }), let ordinal = Int32(digits) else {
            return nil
        }
        self.pod = pod
        self.ordinal = Int64(ordinal)
    }

    /// The name of the ControllerRevision from which the pod was created.
    var revision: String { pod.labels[StatefulHistory.revisionLabel] ?? "" }
}

/// The changes for one stateful set.
package struct StatefulPlan: Sendable {
    package static let kind = GroupVersionKind("apps", "v1", "StatefulSet")
    static let nameLabel = "statefulset.kubernetes.io/pod-name"
    static let indexLabel = "apps.kubernetes.io/pod-index"
    /// The maximum number of pods to create or delete in one round.
    static let burstMax = 500

    let set: JSON
    let now: Int64
    let history: StatefulHistory
    let claims: StatefulClaims
    /// The pods whose ordinal is in the desired range, sorted by ordinal. `condemned` holds the pods outside that
    /// range.
    private(set) var replicas: [StatefulPod] = []
    private(set) var condemned: [StatefulPod] = []
    /// The ordinals that should have a pod.
    let range: Range<Int64>
    var changes: [Change] = []
    /// The number of outdated pods that the rolling update deletes in this round.
    var deletedCurrent: Int64 = 0

    /// `pods` and `revisions` are the StatefulSet's own objects and the orphans that it might adopt. `claim` looks up a
    /// PersistentVolumeClaim by name.
    package static func changes(
        _ set: JSON, pods: [PodView], revisions: [JSON], now: Int64,
        claim: @escaping @Sendable (String) -> JSON? = { _ in nil }
    ) -> [Change] {
        let selector = MatchSelector(set["spec", "selector"])
        guard selector.requirements?.isEmpty == false else { return [] }
        let ownership = ControllerRefManager(owner: set, resource: .statefulSets, kind: kind, selector: selector)
        let members = pods.filter { $0.owner != nil || StatefulPod($0, of: set.name) != nil }
        let ownershipChanges = ownership.changes(members)
        let history = StatefulHistory(set, revisions)
        let revisionChanges = set.isBeingDeleted ? [] : history.changes()
        // Settle ownership and revisions first, and leave the pods to the next round.
        guard ownershipChanges.isEmpty && revisionChanges.isEmpty, let update = history.update,
            let current = history.current
        else {
            return ownershipChanges + revisionChanges
        }
        var plan = StatefulPlan(set, members.filter(ownership.ownsOrAdopts), history, StatefulClaims(set, claim), now)
        if !set.isBeingDeleted { plan.run(current, update) }
        let status = plan.status(current, update)
        return status.requeues + plan.changes + status.changes
            + (set.isBeingDeleted ? [] : history.surplus(plan.all.map(\.pod)))
    }

    private init(_ set: JSON, _ pods: [PodView], _ history: StatefulHistory, _ claims: StatefulClaims, _ now: Int64) {
        self.set = set
        self.history = history
        self.claims = claims
        self.now = now
        let start = set.number("spec", "ordinals", "start")
        range = start..<(start + max(0, set.number("spec", "replicas", or: 1)))
        for pod in pods.compactMap({ StatefulPod($0, of: set.name) }).sorted(by: { $0.ordinal < $1.ordinal }) {
            if range.contains(pod.ordinal) { replicas.append(pod) } else { condemned.append(pod) }
        }
    }

    var all: [StatefulPod] { replicas + condemned }
    var isOrdered: Bool { self.set["spec", "podManagementPolicy"] != "Parallel" }
    var minReadySeconds: Int64 { self.set.number("spec", "minReadySeconds") }

    /// Stricter than `PodView.isReady`, which is only the Ready condition.
    func isReady(_ pod: PodView) -> Bool { pod.phase == "Running" && pod.isReady }
    /// Whether the pod has been ready for `minReadySeconds` and is not terminating.
    func isAvailable(_ pod: PodView) -> Bool { pod.isAvailable(minReadySeconds, now: now) && !pod.isBeingDeleted }

    /// Here and below, `current` and `update` are ControllerRevisions: the one that the pods had before the rolling
    /// update, and the one with the set's present template.
    private mutating func run(_ current: JSON, _ update: JSON) {
        // `Retain` takes effect even while an ordered set waits for a pod: a broken set is the one that gets deleted.
        for member in all {
            changes += claims.releases(member.ordinal, member.pod, isCondemned: !range.contains(member.ordinal))
        }
        guard syncReplicas(current, update) else { return }
        for member in condemned { changes += claims.adoptions(member.ordinal, member.pod, isCondemned: true) }
        guard deleteCondemned() else { return }
        self.update(to: update.name)
    }

    // Pods that the set should have.

    /// Creates the missing pods and repairs the existing ones. Returns false if an ordered StatefulSet must wait for a
    /// pod before it does anything else.
    private mutating func syncReplicas(_ current: JSON, _ update: JSON) -> Bool {
        let earlier: [Change] = exchange(&changes, with: [])
        var lists: [(index: Int64, changes: [Change])] = []
        defer { changes = earlier + (isOrdered ? lists.flatMap { $0.changes } : Self.batches(lists)) }
        var next = range.lowerBound
        var created = 0
        for member in replicas.map(Optional.some) + [nil] {
            while next < member?.ordinal ?? range.upperBound && created < Self.burstMax {
                create(next, current, update)
                lists.append((next - range.lowerBound, exchange(&changes, with: [])))
                if isOrdered { return false }
                created += 1
                next += 1
            }
            guard let member else { break }
            next = member.ordinal + 1
            let isSettled: Bool = syncPod(member)
            lists.append((member.ordinal - range.lowerBound, exchange(&changes, with: [])))
            if !isSettled && isOrdered { return false }
        }
        return true
    }

    /// Groups the pods of a parallel set by 1, 2, 4 and so on. A refused pod holds back only the later groups.
    private static func batches(_ lists: [(index: Int64, changes: [Change])]) -> [Change] {
        Dictionary(grouping: lists.filter { !$0.changes.isEmpty }) { ($0.index + 1).leadingZeroBitCount }
            .sorted { $0.key > $1.key }.map { .apart($0.value.map { $0.changes }) }
    }

    /// Deletes a finished pod, or repairs the labels and claims of a live one. Returns false if an ordered
    /// StatefulSet must wait for the pod.
    private mutating func syncPod(_ member: StatefulPod) -> Bool {
        let pod = member.pod
        if pod.isFinished {
            if !pod.isBeingDeleted { delete(member) }
            return false
        }
        if pod.phase == "Pending", let missing = claims.missing(member.ordinal) { createClaims(missing, pod.name) }
        if isOrdered && !(isReady(pod) && isAvailable(pod)) { return false }
        if pod.labels[Self.nameLabel] != pod.name {
            let labels: JSON = [
                Self.nameLabel: .string(pod.name), Self.indexLabel: .string(String(member.ordinal))
            ]
            let patch: JSON = ["metadata": ["labels": labels, "uid": .string(pod.uid)]]
            changes += [.patch(.pods, Target(pod), .strategic, patch), event("Update", pod.name)]
        }
        changes += claims.adoptions(member.ordinal, pod, isCondemned: false)
        return true
    }

    func event(_ verb: String, _ pod: String) -> Change {
        .event(set, "Successful\(verb)", "\(verb) Pod \(pod) in StatefulSet \(set.name) successful")
    }

    private mutating func createClaims(_ missing: [JSON], _ pod: String) {
        for claim in missing {
            let text = "Create Claim \(claim.name) Pod \(pod) in StatefulSet \(set.name) success"
            changes += [.create(StatefulClaims.resource, claim), .event(set, "SuccessfulCreate", text)]
        }
    }

    private mutating func create(_ ordinal: Int64, _ current: JSON, _ update: JSON) {
        let name = "\(set.name)-\(ordinal)"
        // Wait while a claim is being deleted, because the new pod would lose its volume.
        guard let missing = claims.missing(ordinal) else { return changes.append(.requeue(milliseconds: 1000)) }
        createClaims(missing, name)
        let isBelowPartition = ordinal < range.lowerBound + partition
        changes += [.create(.pods, pod(name, ordinal, isBelowPartition ? current : update)), event("Create", name)]
        changes += claims.adoptions(ordinal, nil, isCondemned: false)
    }

    /// The partition of the rolling update: this many pods, from the lowest ordinal, keep the current revision.
    private var partition: Int64 {
        let strategy = set["spec", "updateStrategy"]
        guard let rolling = strategy?["rollingUpdate"], !rolling.isNull else {
            // Without `rollingUpdate`, Kubernetes recreates the pods that are not updated yet with the current
            // revision.
            return strategy?["type"] == "RollingUpdate" ? set.number("status", "currentReplicas") : 0
        }
        return rolling.number("partition")
    }

    private func pod(_ name: String, _ ordinal: Int64, _ revision: JSON) -> JSON {
        var owner = set
        owner["spec", "template"] = StatefulHistory.template(revision)
        var pod = PodTemplate.pod(of: owner, Self.kind)
        pod["metadata", "name"] = .string(name)
        pod["metadata", "labels", StatefulHistory.revisionLabel] = .string(revision.name)
        pod["metadata", "labels", Self.nameLabel] = .string(name)
        pod["metadata", "labels", Self.indexLabel] = .string(String(ordinal))
        pod["spec", "hostname"] = .string(name)
        pod["spec", "subdomain"] = set["spec", "serviceName"]
        let volumes = claims.volumes(ordinal)
        let names = Set(volumes.map { $0["name"] })
        let others = (pod["spec", "volumes"]?.elements ?? []).filter { !names.contains($0["name"]) }
        if !volumes.isEmpty { pod["spec", "volumes"] = .array(volumes + others) }
        return pod
    }

    private mutating func delete(_ member: StatefulPod) {
        changes += [
            .delete(.pods, Target(member.pod), DeleteOptions(uid: member.pod.uid)), event("Delete", member.pod.name)
        ]
    }

    /// Deletes the surplus pods, the highest ordinal first. Returns false if an ordered StatefulSet still has any, so
    /// that the rolling update must wait.
    private mutating func deleteCondemned() -> Bool {
        guard isOrdered else {
            for member in condemned.reversed().prefix(Self.burstMax) where !member.pod.isBeingDeleted { delete(member) }
            return true
        }
        guard let last = condemned.last else { return true }
        // The pod with the highest ordinal is deleted if it is available, or if it is the only surplus pod that is
        // unavailable.
        let firstUnavailable = condemned.first { !isAvailable($0.pod) }
        if last.pod.isBeingDeleted { return false }
        if (isAvailable(last.pod) && isReady(last.pod)) || firstUnavailable?.ordinal == last.ordinal { delete(last) }
        return false
    }

    /// Performs the rolling update: deletes outdated pods, the highest ordinal first, so that they are recreated with
    /// `revision`. Without `maxUnavailable`, it handles one pod at a time.
    private mutating func update(to revision: String) {
        let strategy = set["spec", "updateStrategy"]
        guard strategy?["type"] != "OnDelete" else { return }
        let lowest = range.lowerBound + (strategy?["rollingUpdate"]?.number("partition") ?? 0)
        let unavailableCount = range.count - replicas.count(where: { isAvailable($0.pod) })
        var budget = 1
        if let maxUnavailable = strategy?["rollingUpdate"]?["maxUnavailable"], !maxUnavailable.isNull {
            let allowed = IntOrPercent.resolve(maxUnavailable, of: Int64(range.count), roundUp: false)
            budget = Int(clamping: max(1, allowed)) - unavailableCount
        }
        let isOneAtATime = strategy?["rollingUpdate"]?["maxUnavailable"] == nil
        var expected = range.upperBound
        for member in replicas.reversed() where member.ordinal >= lowest {
            // An unready pod already counts against the budget. It must go, or a corrected template never reaches it.
            let isFree = !isOneAtATime && !member.pod.isReady
            guard budget > 0 || isFree else { continue }
            // A gap in the ordinals is a pod that has yet to be created, so wait for it.
            if isOneAtATime && member.ordinal != expected - 1 { return }
            expected = member.ordinal
            if member.revision != revision && !member.pod.isBeingDeleted {
                delete(member)
                // The deletion does not happen if the creation of a missing pod is refused.
                if replicas.count == range.count { deletedCurrent += 1 }
                if !isFree { budget -= 1 }
            } else if isOneAtATime && !isAvailable(member.pod) {
                return
            }
        }
    }
}
