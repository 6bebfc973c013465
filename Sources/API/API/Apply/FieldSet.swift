// A set of field paths in an object. It is a tree whose steps are `f:name` for a field, `k:{...}` for an element of a
// keyed list and `v:...` for an element of a set. It does not depend on schemas or field managers.
//
// The set keeps the JSON form in which `managedFields` stores it (FieldsV1), with sorted steps. So a write parses and
// rebuilds only the branches that it changes.

package struct FieldSet: Sendable, Hashable {
    private typealias Entry = JSONObject.Member

    /// Whether this path itself is in the set, and not only paths below it.
    package let isMember: Bool
    /// The members of FieldsV1. A member with paths below it has "." first; one without is `{}`.
    private let entries: [Entry]
    private static let ownStep = "."

    package init(isMember: Bool = false) { self.init(isMember: isMember, entries: []) }

    private init(isMember: Bool, entries: [Entry]) {
        self.isMember = isMember
        self.entries = entries
    }

    /// The set below the step of an entry.
    private init(_ entry: Entry) {
        let entries = entry.value.object?.members ?? []
        self.init(isMember: entries.first.map { $0.key == Self.ownStep } ?? true, entries: entries)
    }

    /// A set of dotted paths of plain fields, such as `metadata.name`.
    package init(fields paths: [String]) {
        self = paths.reduce(FieldSet()) { set, path in
            set.union(path.split(separator: ".").reversed().reduce(.leaf) { $0.below("f:\($1)") })
        }
    }

    /// A path that is in the set and has no paths below it.
    package static let leaf = FieldSet(isMember: true)
    package var isEmpty: Bool { !isMember && entries.isEmpty }
    var hasChildren: Bool { !entries.isEmpty }
    private var childEntries: ArraySlice<Entry> { entries.dropFirst(isMember ? 1 : 0) }

    /// The sets below this path, sorted by step.
    package var children: [(step: String, set: FieldSet)] { childEntries.map { ($0.key, FieldSet($0)) } }

    package var fieldsV1: JSON { .object(JSONObject(uniqueMembers: entries)) }

    package subscript(step: String) -> FieldSet? {
        var rest = childEntries
        while !rest.isEmpty {
            let middle = rest.startIndex + rest.count / 2
            if rest[middle].key == step { return FieldSet(rest[middle]) }
            rest = step < rest[middle].key ? rest[..<middle] : rest[(middle + 1)...]
        }
        return nil
    }

    /// The same paths, each with `step` before it.
    func below(_ step: String) -> FieldSet {
        var builder = Builder()
        builder.add(self, at: step)
        return builder.finish()
    }

    /// Collects the children of one path, in any order.
    struct Builder {
        private let isMember: Bool
        private var entries: [JSONObject.Member] = []

        init(isMember: Bool = false, capacity: Int = 0) {
            self.isMember = isMember
            if capacity > 0 { entries.reserveCapacity(capacity + 1) }
        }

        /// An empty child changes nothing.
        mutating func add(_ child: FieldSet, at step: @autoclosure () -> String) {
            if !child.isEmpty { entries.append(.init(key: step(), value: child.fieldsV1)) }
        }

        /// A step that was added twice becomes a leaf: list elements with the same key can only be owned together.
        mutating func finish() -> FieldSet {
            if !FieldSet.isAscending(entries[...]) { sort() }
            if isMember && !entries.isEmpty { entries.insert(.init(key: FieldSet.ownStep, value: [:]), at: 0) }
            return FieldSet(isMember: isMember, entries: entries)
        }

        private mutating func sort() {
            entries.sort { $0.key < $1.key }
            var last = 0
            for index in entries.indices.dropFirst() {
                if entries[index].key == entries[last].key {
                    entries[last].value = [:]
                } else {
                    last += 1
                    entries.swapAt(last, index)
                }
            }
            entries.removeSubrange((last + 1)...)
        }
    }

    private static func isAscending(_ entries: ArraySlice<Entry>) -> Bool {
        entries.indices.dropFirst().allSatisfy { entries[$0 - 1].key < entries[$0].key }
    }
}

// Parsing.
extension FieldSet {
    /// Parses FieldsV1; nil if it is malformed.
    package init?(fieldsV1: JSON) {
        if let entries = fieldsV1.object?.members, entries.first?.key != Self.ownStep, Self.isCanonical(entries) {
            self.init(isMember: false, entries: entries)
        } else if let set = Self.sorting(fieldsV1, isRoot: true) {
            self = set
        } else {
            return nil
        }
    }

    private static func isCanonical(_ entries: [Entry]) -> Bool {
        var children = entries[...]
        if let first = entries.first, first.key == ownStep {
            guard entries.count > 1, first.value.object?.isEmpty == true else { return false }
            children = entries.dropFirst()
        }
        return isAscending(children)
            && children.allSatisfy { $0.key != ownStep && $0.value.object.map { isCanonical($0.members) } == true }
    }

    private static func sorting(_ json: JSON, isRoot: Bool) -> FieldSet? {
        guard case .object(let object) = json else { return nil }
        var builder = Builder(isMember: !isRoot && (object.isEmpty || object[ownStep] != nil))
        for member in object {
            guard let child = sorting(member.value, isRoot: false) else { return nil }
            if member.key != ownStep { builder.add(child, at: member.key) }
        }
        return builder.finish()
    }
}

// Operations on sets.
extension FieldSet {
    package func union(_ other: FieldSet) -> FieldSet {
        if other.isEmpty { return self }
        if isEmpty { return other }
        var builder = Builder(isMember: isMember || other.isMember, capacity: entries.count)
        for entry in childEntries { builder.add(FieldSet(entry).union(other[entry.key] ?? FieldSet()), at: entry.key) }
        for entry in other.childEntries where self[entry.key] == nil { builder.add(FieldSet(entry), at: entry.key) }
        return builder.finish()
    }

    package func subtracting(_ other: FieldSet) -> FieldSet {
        if other.isEmpty { return self }
        return mapChildren(isMember: isMember && !other.isMember) { step, child in
            other[step].map { child.subtracting($0) } ?? child
        }
    }

    package func intersection(_ other: FieldSet) -> FieldSet {
        mapChildren(isMember: isMember && other.isMember) { step, child in
            other[step].map { child.intersection($0) } ?? FieldSet()
        }
    }

    /// The set without the members of `other` and all paths below them.
    func removingSubtrees(_ other: FieldSet) -> FieldSet {
        if other.isMember { return FieldSet() }
        return mapChildren(isMember: isMember) { step, child in other[step].map { child.removingSubtrees($0) } ?? child
        }
    }

    /// The paths that lead to a member of `pattern` or lie below one. Its step `f:*` matches every step.
    func keepingSubtrees(_ pattern: FieldSet) -> FieldSet {
        if pattern.isMember { return self }
        return mapChildren(isMember: isMember) { step, child in
            (pattern[step] ?? pattern["f:*"]).map { child.keepingSubtrees($0) } ?? FieldSet()
        }
    }

    func mapChildren(isMember: Bool, _ transform: (String, FieldSet) -> FieldSet) -> FieldSet {
        var builder = Builder(isMember: isMember, capacity: entries.count)
        for entry in childEntries { builder.add(transform(entry.key, FieldSet(entry)), at: entry.key) }
        return builder.finish()
    }
}

// Text for messages.
extension FieldSet {
    /// The paths, such as `.spec.containers[name="c"].image`. The members of each level come before deeper paths.
    package var paths: [String] { (isMember ? [""] : []) + paths(below: "") }

    private func paths(below prefix: String) -> [String] {
        let named = children.map { (path: prefix + Self.text(of: $0.step), set: $0.set) }
        return named.filter(\.set.isMember).map(\.path) + named.flatMap { $0.set.paths(below: $0.path) }
    }

    /// The step without its prefix `f:`, `v:` or `k:`.
    static func payload(of step: String) -> String { String(decoding: step.utf8.dropFirst(2), as: UTF8.self) }

    /// Formats one step of a path for messages.
    static func text(of step: String) -> String {
        let payload = payload(of: step)
        switch step.first {
        case "f": return ".\(payload)"
        case "v": return "[=\(payload)]"
        case "k":
            do {
                let keys = try JSON.parse(payload).object?.map { "\($0.key)=\($0.value.text)" } ?? []
                return "[\(keys.joined(separator: ","))]"
            } catch { return "[\(payload)]" }
        default: return "[\(payload)]"
        }
    }
}
