// Groups pods that have the same labels and affinity, such as the replicas of a ReplicaSet. Affinity and spread checks
// run once per group, so their cost depends on the number of workloads, not of pods.

import API

/// The properties of a pod that selectors and other pods' affinity can match.
struct PodProfile: Sendable, Hashable {
    private let namespace: String
    private let labels: [String: String]
    private let isBeingDeleted: Bool
    /// A hash of the pod's `spec.affinity`; 0 if the pod has no pod affinity or anti-affinity.
    private let affinityHash: Int
    /// The hash of all other properties, computed once because profiles are looked up often.
    private let hash: Int

    init(_ namespace: String, _ labels: [String: String], isBeingDeleted: Bool, affinity: JSON?) {
        self.namespace = namespace
        self.labels = labels
        self.isBeingDeleted = isBeingDeleted
        affinityHash = affinity?.hashValue ?? 0
        var hasher = Hasher()
        hasher.combine(namespace)
        hasher.combine(labels)
        hasher.combine(isBeingDeleted)
        hasher.combine(affinityHash)
        hash = hasher.finalize()
    }

    static func == (left: PodProfile, right: PodProfile) -> Bool {
        left.hash == right.hash && left.affinityHash == right.affinityHash
            && left.isBeingDeleted == right.isBeingDeleted
            && left.namespace == right.namespace && left.labels == right.labels
    }

    func hash(into hasher: inout Hasher) { hasher.combine(hash) }
}

/// Equivalent pods, and the nodes that they are on.
struct PodGroup: Sendable {
    /// Any one of the group's pods.
    var sample: SchedulingPod
    /// The number of the group's pods, by node slot.
    var podCountBySlot: [Int: Int] = [:]
}

/// All pod groups, indexed by profile, by namespace and by whether they have pod affinity.
struct PodGroups: Sendable {
    private var indexByProfile: [PodProfile: Int] = [:]
    /// The groups. An element is nil after its last pod was removed, and its index is then in `freeIndexes`.
    private var groups: [PodGroup?] = []
    private var freeIndexes: [Int] = []
    private var byNamespace: [String: Set<Int>] = [:]
    /// The indexes of the groups whose pods have pod affinity or anti-affinity.
    private var groupsWithAffinity: Set<Int> = []

    var hasAnyWithAffinity: Bool { !groupsWithAffinity.isEmpty }

    /// Counts a pod on a node. `slot` is the node's index in the `Snapshot`.
    mutating func add(_ pod: SchedulingPod, in slot: Int) {
        let i = indexByProfile[pod.profile] ?? allocate(pod)
        groups[i]?.podCountBySlot[slot, default: 0] += 1
    }

    mutating func remove(_ pod: SchedulingPod, from slot: Int) {
        guard let i = indexByProfile[pod.profile], let count = groups[i]?.podCountBySlot[slot] else { return }
        groups[i]?.podCountBySlot[slot] = count > 1 ? count - 1 : nil
        guard groups[i]?.podCountBySlot.isEmpty == true else { return }
        groups[i] = nil
        freeIndexes.append(i)
        indexByProfile[pod.profile] = nil
        groupsWithAffinity.remove(i)
        byNamespace[pod.namespace]?.remove(i)
        if byNamespace[pod.namespace]?.isEmpty == true { byNamespace[pod.namespace] = nil }
    }

    /// Creates an empty group for the pod's profile and returns its index.
    private mutating func allocate(_ pod: SchedulingPod) -> Int {
        let i = freeIndexes.popLast() ?? groups.count
        if i == groups.count { groups.append(nil) }
        groups[i] = PodGroup(sample: pod)
        indexByProfile[pod.profile] = i
        byNamespace[pod.namespace, default: []].insert(i)
        if pod.constraints?.hasPodAffinity == true { groupsWithAffinity.insert(i) }
        return i
    }

    func forEachWithAffinity(_ body: (PodGroup) -> Void) {
        for i in groupsWithAffinity { if let group = groups[i] { body(group) } }
    }

    /// Calls `body` for the groups in the given namespaces, or in all if that is nil.
    func forEach(in namespaces: Set<String>?, _ body: (PodGroup) -> Void) {
        guard let namespaces else {
            for case let group? in groups { body(group) }
            return
        }
        for namespace in namespaces {
            for i in byNamespace[namespace] ?? [] { if let group = groups[i] { body(group) } }
        }
    }
}
