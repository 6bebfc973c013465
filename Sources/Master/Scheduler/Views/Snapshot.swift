// The scheduler's snapshot of the cluster: nodes and their pods, including pods whose binding is in flight. It
// maintains the indexes that every decision needs: each node's free resources, groups of equivalent pods, the pods of
// each controller, and the nodes that have each image.

/// All nodes, and the node of each pod.
package struct Snapshot: Sendable {
    /// The nodes by slot. A node never changes its slot. Slots that are free, or whose node is not known yet, are not
    /// in `order`.
    package private(set) var slots: [NodeState] = []
    /// The resources of each slot, as plain numbers.
    private(set) var rooms: [NodeRoom] = []
    /// Slots of the known nodes by name, so that equal clusters give equal decisions.
    private(set) var order: [Int] = []
    package var namespaceLabels: [String: [String: String]] = [:]
    package var book = VolumeBook()
    package var devices = DeviceBook()
    /// The slot of each node, by name.
    private var index: [String: Int] = [:]
    private var free: [Int] = []
    /// The slot of each pod, by pod key.
    private var places: [String: Int] = [:]
    private(set) var groups = PodGroups()
    /// The number of a controller's living pods, by the controller's uid and the slot.
    private(set) var siblings: [String: [Int: Int64]] = [:]
    /// The size of an image in bytes, by the image's name and the slot.
    private(set) var images: [String: [Int: Int64]] = [:]
    private var priorities: [Int64: Int] = [:]
    private var zones: [String: Int] = [:]

    package init() {}

    package func node(_ name: String) -> NodeState? { slot(of: name).map { slots[$0] } }

    /// The slot of a known node.
    func slot(of name: String) -> Int? { index[name].flatMap { slots[$0].isKnown ? $0 : nil } }

    /// Whether any node has a pod of lower priority.
    func hasPods(below priority: Int64) -> Bool { priorities.keys.contains { $0 < priority } }

    /// Adds or updates a node. Returns its previous state, and whether anything that matters for scheduling changed.
    @discardableResult
    package mutating func set(_ view: SchedulingNode) -> (old: SchedulingNode?, isChanged: Bool) {
        let i = index[view.name] ?? allocate(view.name)
        let old = slots[i].isKnown ? slots[i].view : nil
        guard old != view else { return (old, false) }
        if old?.images != view.images { replaceImages(of: i, old?.images ?? [:], view.images) }
        slots[i].view = view
        slots[i].isKnown = true
        refresh(i)
        if old == nil { order.insert(i, at: position(of: view.name)) }
        return (old, true)
    }

    /// The node is gone; pods that still name it are remembered.
    package mutating func removeNode(_ name: String) {
        guard let i = slot(of: name) else { return }
        order.remove(at: position(of: name))
        replaceImages(of: i, slots[i].view.images, [:])
        slots[i].view = SchedulingNode(name: name)
        slots[i].isKnown = false
        refresh(i)
        release(i)
    }

    /// Puts a pod on a node, taking it from where it was.
    package mutating func put(_ pod: SchedulingPod, on node: String) {
        remove(pod.key)
        let i = index[node] ?? allocate(node)
        places[pod.key] = i
        groups.add(pod, in: i)
        slots[i].add(pod)
        rooms[i].account(pod, times: 1)
        priorities[pod.priority, default: 0] += 1
        count(pod, in: i, by: 1)
    }

    /// Takes a pod away; returns it, and the slot where it was.
    @discardableResult
    package mutating func remove(_ key: String) -> (pod: SchedulingPod, slot: Int)? {
        guard let i = places.removeValue(forKey: key), let pod = slots[i].remove(key) else { return nil }
        groups.remove(pod, from: i)
        rooms[i].account(pod, times: -1)
        priorities[pod.priority, default: 1] -= 1
        if priorities[pod.priority] == 0 { priorities[pod.priority] = nil }
        count(pod, in: i, by: -1)
        release(i)
        return (pod, i)
    }

    /// The pod on a node with this key.
    func pod(_ key: String) -> SchedulingPod? { places[key].flatMap { slots[$0].pods[key] } }

    /// Keeps room for a pod that waits for victims to end; true when the node is known.
    @discardableResult
    mutating func nominate(_ pod: SchedulingPod, for node: String) -> Bool {
        guard let i = slot(of: node) else { return false }
        slots[i].nominees.removeAll { $0.key == pod.key }
        slots[i].nominees.append(pod)
        refresh(i)
        return true
    }

    mutating func withdraw(_ key: String, from node: String) {
        guard let i = index[node] else { return }
        slots[i].nominees.removeAll { $0.key == key }
        refresh(i)
    }
}

// Bookkeeping.
extension Snapshot {
    /// The index that a node name has, or would have, in `order`.
    private func position(of name: String) -> Int {
        var low = 0
        var high = order.count
        while low < high {
            let middle = (low + high) / 2
            if slots[order[middle]].view.name < name { low = middle + 1 } else { high = middle }
        }
        return low
    }

    private mutating func allocate(_ name: String) -> Int {
        let state = NodeState(view: SchedulingNode(name: name))
        let i: Int
        if let last = free.popLast() {
            i = last
            slots[i] = state
            rooms[i] = NodeRoom()
        } else {
            i = slots.count
            slots.append(state)
            rooms.append(NodeRoom())
        }
        index[name] = i
        return i
    }

    /// Frees the slot of an unknown node once no pod is on it.
    private mutating func release(_ i: Int) {
        guard !slots[i].isKnown, slots[i].pods.isEmpty, index.removeValue(forKey: slots[i].view.name) != nil else {
            return
        }
        slots[i] = NodeState(view: SchedulingNode(name: ""))
        free.append(i)
    }

    /// Stores the resources that the node offers now; the resources in use stay counted.
    private mutating func refresh(_ i: Int) {
        let zone = slots[i].view.labels["topology.kubernetes.io/zone"].map { name -> Int in
            if let known = zones[name] { return known }
            zones[name] = zones.count
            return zones.count - 1
        }
        rooms[i].offer(slots[i], zone: zone ?? -1)
    }

    private mutating func count(_ pod: SchedulingPod, in i: Int, by sign: Int64) {
        if !pod.claims.isEmpty { book.count(pod, by: Int(sign)) }
        guard !pod.controllerUID.isEmpty, !pod.isBeingDeleted else { return }
        let count = (siblings[pod.controllerUID]?[i] ?? 0) + sign
        siblings[pod.controllerUID, default: [:]][i] = count == 0 ? nil : count
        if siblings[pod.controllerUID]?.isEmpty == true { siblings[pod.controllerUID] = nil }
    }

    private mutating func replaceImages(of i: Int, _ old: [String: Int64], _ new: [String: Int64]) {
        for name in old.keys where new[name] == nil {
            images[name]?[i] = nil
            if images[name]?.isEmpty == true { images[name] = nil }
        }
        for (name, bytes) in new where old[name] != bytes { images[name, default: [:]][i] = bytes }
    }
}
