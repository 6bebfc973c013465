// A set of field paths in an object, as `managedFields` stores it (FieldsV1). It is a tree whose steps are `f:name` for
// a field, `k:{...}` for an element of a keyed list and `v:...` for an element of a set. It does not depend on schemas
// or field managers.

package struct FieldSet: Sendable, Hashable {
    /// Whether this path itself is in the set, and not only paths below it.
    package var isMember: Bool
    package private(set) var children: [String: FieldSet] = [:]

    package init(isMember: Bool = false) { self.isMember = isMember }

    /// A path that is in the set and has no paths below it.
    package static let leaf = FieldSet(isMember: true)
    package var isEmpty: Bool { !isMember && children.isEmpty }

    /// Parses FieldsV1; nil if it is malformed.
    package init?(fieldsV1: JSON) {
        guard case .object(let object) = fieldsV1 else { return nil }
        isMember = false
        for member in object {
            guard let child = FieldSet(fieldsV1: member.value) else { return nil }
            // The key "." marks the path itself as a member, next to its children.
            if member.key == "." {
                isMember = true
            } else {
                // FieldsV1 writes a member without children as `{}`.
                children[member.key] = child.isEmpty ? .leaf : child
            }
        }
    }

    package var fieldsV1: JSON {
        var members: [JSONObject.Member] = []
        if isMember && !children.isEmpty { members.append(.init(key: ".", value: [:])) }
        for (step, child) in children.sorted(by: { $0.key < $1.key }) {
            members.append(.init(key: step, value: child.fieldsV1))
        }
        return .object(JSONObject(uniqueMembers: members))
    }

    package subscript(step: String) -> FieldSet? { children[step] }

    /// Adds the paths of `child` below `step`. An empty child changes nothing.
    package mutating func add(_ child: FieldSet, at step: String) {
        if !child.isEmpty { children[step] = children[step].map { $0.union(child) } ?? child }
    }

    package mutating func remove(_ step: String) { children[step] = nil }

    package func union(_ other: FieldSet) -> FieldSet {
        var result = self
        result.isMember = isMember || other.isMember
        for (step, child) in other.children { result.add(child, at: step) }
        return result
    }

    package func subtracting(_ other: FieldSet) -> FieldSet {
        var result = FieldSet(isMember: isMember && !other.isMember)
        for (step, child) in children { result.add(other[step].map { child.subtracting($0) } ?? child, at: step) }
        return result
    }

    package func intersection(_ other: FieldSet) -> FieldSet {
        var result = FieldSet(isMember: isMember && other.isMember)
        for (step, child) in children {
            if let otherChild = other[step] { result.add(child.intersection(otherChild), at: step) }
        }
        return result
    }

    /// The paths in order, formatted for messages: `.spec.containers[name="c"].image`.
    package var paths: [String] { paths(below: "") }

    private func paths(below prefix: String) -> [String] {
        let ownPath = isMember ? [prefix] : []
        return ownPath
            + children.sorted { $0.key < $1.key }.flatMap { $0.value.paths(below: prefix + Self.text(of: $0.key)) }
    }

    /// Formats one step of a path for messages.
    static func text(of step: String) -> String {
        // Drops the prefix `f:`, `v:` or `k:`.
        let payload = String(step.dropFirst(2))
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
