// Plans `tern undelete`: selects the objects that are missing now and that no controller will recreate, and orders them
// so that owners come first. The command then creates them one by one. No I/O.
import API

package struct RevivalPlan: Sendable {
    package struct Step: Hashable, Sendable {
        package var past: PastObject
        /// The references to owners that still exist or are also restored. Restored owners appear with their former
        /// UIDs.
        package var owners: [JSON]
        package var note: String?

        /// The object to create. `renewed` maps the former uids of restored objects to their new ones. References to
        /// owners that do not exist are left out.
        package func object(_ renewed: [String: String], present: Set<String>) -> JSON {
            var object = past.fresh
            let owners = owners.compactMap { owner -> JSON? in
                let uid = owner["uid"]?.string ?? ""
                guard let now = renewed[uid] ?? (present.contains(uid) ? uid : nil) else { return nil }
                var owner = owner
                owner["uid"] = .string(now)
                return owner
            }
            if !owners.isEmpty { object["metadata", "ownerReferences"] = .array(owners) }
            return object
        }
    }

    package struct Left: Hashable, Sendable {
        package var key: String
        package var why: String
    }

    package private(set) var steps: [Step] = []
    package private(set) var left: [Left] = []
    /// The uids of the objects that exist now.
    package let present: Set<String>

    /// `present` has the uids of the objects that exist now, by key.
    package init(_ wanted: [PastObject], present: [String: String]) {
        self.present = Set(present.values)
        var uids = Set(wanted.map(\.tree.uid)).union(present.values)
        // Objects that are not restored cannot be owners of restored ones.
        for past in wanted where past.reasonToLeave != nil { uids.remove(past.tree.uid) }
        var selecting: Set<String> = []
        for past in wanted where past.resource == .services && past.tree["spec", "selector"]?.object != nil {
            selecting.insert("\(past.tree.namespace)/\(past.tree.name)")
        }
        for past in wanted.sorted(by: { ($0.rank, $0.key) < ($1.rank, $1.key) }) {
            if let why = Self.reason(past, present, uids, selecting) {
                left.append(Left(key: past.key, why: why))
                continue
            }
            let owners = past.tree.ownerReferences.filter { uids.contains($0["uid"]?.string ?? "") }
            let lost = past.tree.ownerReferences.count - owners.count
            steps.append(
                Step(past: past, owners: owners, note: Self.note(past, lostOwners: lost)))
        }
        orderByOwners()
    }

    private static func reason(
        _ past: PastObject, _ present: [String: String], _ uids: Set<String>, _ selecting: Set<String>
    ) -> String? {
        if present[past.key] != nil { return "it exists" }
        if let why = past.reasonToLeave { return why }
        if past.resource == .endpoints, selecting.contains("\(past.tree.namespace)/\(past.tree.name)") {
            return "its Service makes it anew"
        }
        guard let controller = past.tree.controllerReference, uids.contains(controller["uid"]?.string ?? "") else {
            return nil
        }
        return "\(controller["kind"]?.string ?? "") \(controller["name"]?.string ?? "") makes it anew"
    }

    private static func note(_ past: PastObject, lostOwners: Int) -> String? {
        if past.resource.resource == "persistentvolumeclaims", past.tree["spec", "volumeName"] != nil {
            return "with a new volume: the data on the earlier one are not brought back"
        }
        return lostOwners > 0 ? "without its owner, which is gone" : nil
    }

    /// Sorts the steps so that owners come before their dependents, and otherwise keeps the order. Ownership cycles,
    /// which the API allows, are tolerated.
    private mutating func orderByOwners() {
        var place: [String: Int] = [:]
        for (index, step) in steps.enumerated() { place[step.past.tree.uid] = index }
        var order: [Int] = []
        var isSeen = [Bool](repeating: false, count: steps.count)
        for start in steps.indices {
            var open: [Int] = isSeen[start] ? [] : [start]
            // Do a depth-first search: mark an object before visiting its owners, and append it after them.
            while let index = open.last {
                isSeen[index] = true
                var next: Int?
                for owner in steps[index].owners where next == nil {
                    if let found = place[owner["uid"]?.string ?? ""], !isSeen[found] { next = found }
                }
                if let next {
                    open.append(next)
                } else {
                    order.append(index)
                    open.removeLast()
                }
            }
        }
        steps = order.map { steps[$0] }
    }
}
