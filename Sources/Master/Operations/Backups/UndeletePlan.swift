// Plans `tern undelete`: selects the objects that are missing now and that no controller will recreate, and orders them
// so that owners come first. The command then creates them one by one. No I/O.
import API

package struct UndeletePlan: Sendable {
    /// One object to restore.
    package struct Step: Hashable, Sendable {
        /// The object as it was before its deletion.
        package var past: DeletedObject
        /// The references to owners that still exist or are also restored. Restored owners appear with their former
        /// UIDs.
        package var owners: [JSON]
        /// A caveat to show to the user.
        package var note: String?

        /// The object to create. `newUIDs` maps the former uids of restored objects to their new ones. References to
        /// owners that do not exist are left out.
        /// `present` has the uids of the objects that exist now.
        package func object(_ newUIDs: [String: String], present: Set<String>) -> JSON {
            var object = past.objectToCreate
            let owners = owners.compactMap { owner -> JSON? in
                let uid = owner["uid"]?.string ?? ""
                guard let currentUID = newUIDs[uid] ?? (present.contains(uid) ? uid : nil) else { return nil }
                var owner = owner
                owner["uid"] = .string(currentUID)
                return owner
            }
            if !owners.isEmpty { object["metadata", "ownerReferences"] = .array(owners) }
            return object
        }
    }

    /// An object that is not restored, with the reason.
    package struct Skipped: Hashable, Sendable {
        package var key: String
        package var why: String
    }

    package private(set) var steps: [Step] = []
    package private(set) var skipped: [Skipped] = []
    /// The uids of the objects that exist now.
    package let present: Set<String>

    /// `present` has the uids of the objects that exist now, by key.
    package init(_ requested: [DeletedObject], present: [String: String]) {
        self.present = Set(present.values)
        var availableOwners = Set(requested.map(\.tree.uid)).union(present.values)
        // Objects that are not restored cannot be owners of restored ones.
        for past in requested where past.skipReason != nil { availableOwners.remove(past.tree.uid) }
        var servicesWithSelector: Set<String> = []
        for past in requested where past.resource == .services && past.tree["spec", "selector"]?.object != nil {
            servicesWithSelector.insert("\(past.tree.namespace)/\(past.tree.name)")
        }
        for past in requested.sorted(by: { ($0.creationOrder, $0.key) < ($1.creationOrder, $1.key) }) {
            if let why = Self.reasonToSkip(past, present, availableOwners, servicesWithSelector) {
                skipped.append(Skipped(key: past.key, why: why))
                continue
            }
            let owners = past.tree.ownerReferences.filter { availableOwners.contains($0["uid"]?.string ?? "") }
            let lostOwnerCount = past.tree.ownerReferences.count - owners.count
            steps.append(
                Step(past: past, owners: owners, note: Self.note(past, lostOwners: lostOwnerCount)))
        }
        orderByOwners()
    }

    /// The reason why an object is not restored; nil if it is. `availableOwners` has the uids of the objects that exist
    /// or were requested.
    private static func reasonToSkip(
        _ past: DeletedObject, _ present: [String: String], _ availableOwners: Set<String>,
        _ servicesWithSelector: Set<String>
    ) -> String? {
        if present[past.key] != nil { return "it exists" }
        if let why = past.skipReason { return why }
        if past.resource == .endpoints, servicesWithSelector.contains("\(past.tree.namespace)/\(past.tree.name)") {
            return "its Service makes it anew"
        }
        if past.holdsData { return nil }
        guard let controller = past.tree.controllerReference, availableOwners.contains(controller["uid"]?.string ?? "")
        else {
            return nil
        }
        return "\(controller["kind"]?.string ?? "") \(controller["name"]?.string ?? "") makes it anew"
    }

    private static func note(_ past: DeletedObject, lostOwners: Int) -> String? {
        lostOwners > 0 ? "without its owner, which is gone" : nil
    }

    /// Sorts the steps so that owners come before their dependents, and otherwise keeps the order. Ownership cycles,
    /// which the API allows, are tolerated. A claim with data stays ahead of its owners, and gets them afterwards.
    private mutating func orderByOwners() {
        var indexByUID: [String: Int] = [:]
        for (index, step) in steps.enumerated() { indexByUID[step.past.tree.uid] = index }
        var order: [Int] = []
        var isSeen = [Bool](repeating: false, count: steps.count)
        for start in steps.indices {
            var stack: [Int] = isSeen[start] ? [] : [start]
            // Do a depth-first search: mark an object before visiting its owners, and append it after them.
            while let index = stack.last {
                isSeen[index] = true
                var next: Int?
                for owner in steps[index].owners where next == nil && !steps[index].past.holdsData {
                    if let ownerIndex = indexByUID[owner["uid"]?.string ?? ""], !isSeen[ownerIndex] {
                        next = ownerIndex
                    }
                }
                if let next {
                    stack.append(next)
                } else {
                    order.append(index)
                    stack.removeLast()
                }
            }
        }
        steps = order.map { steps[$0] }
    }
}
