// JSON Patch (RFC 6902) and JSON Merge Patch (RFC 7386). Upstream's deviations are kept where clients see them:
// `replace` of a missing member adds it. Errors are Status objects with upstream's messages. No I/O.

package enum Patch {
    /// The maximum number of operations in a patch; a longer one is refused with 413.
    package static let operationsMax = 10_000

    /// Applies a JSON Merge Patch (RFC 7386). Throws if the patch is not an object.
    package static func merge(_ patch: JSON, into object: JSON) throws(StatusError) -> JSON {
        guard case .object = patch else {
            let text =
                "error decoding patch: json: cannot unmarshal \(Go.jsonType(patch)) into Go value of type "
                + "map[string]interface {}"
            throw Status.badRequest(text)
        }
        return merged(patch, into: object)
    }

    private static func merged(_ patch: JSON, into target: JSON) -> JSON {
        guard case .object(let changes) = patch else { return patch }
        var result = MemberTable(target.object ?? [:])
        for change in changes {
            if change.value.isNull {
                result[change.key] = .none
            } else {
                result[change.key] = merged(change.value, into: result[change.key] ?? .null)
            }
        }
        return .object(result.object)
    }

    /// Applies a JSON Patch (RFC 6902). Unknown members of operations are reported in `warnings`.
    package static func json(_ patch: JSON, on object: JSON, warnings: inout [String]) throws(StatusError) -> JSON {
        // Go writes a list without elements as `null`.
        if patch.isNull { return object }
        guard case .array(let operations) = patch else {
            let text =
                "error decoding patch: json: cannot unmarshal \(Go.jsonType(patch)) into Go value of type "
                + "[]handlers.jsonPatchOp"
            throw Status.badRequest(text)
        }
        guard operations.count <= operationsMax else {
            throw Status.tooLarge(
                "The allowed maximum operations in a JSON patch is \(operationsMax), got \(operations.count)")
        }
        var result = object
        var budget = JSONPatchBudget(for: object)
        for (index, tree) in operations.enumerated() {
            warnings += unknownMembers(of: tree, at: index, room: Self.warningsMax - warnings.count)
            guard let operation = JSONPatchOperation(tree), try operation.apply(to: &result, &budget) else {
                throw Status.failure(
                    "Invalid", "the server rejected our request due to an error in our request", details: [:])
            }
        }
        return result
    }

    /// The maximum number of unknown members that are reported.
    private static let warningsMax = 100

    private static func unknownMembers(of operation: JSON, at index: Int, room: Int) -> [String] {
        guard room > 0, let members = operation.object?.members else { return [] }
        return members.lazy.map(\.key).filter { !["op", "path", "from", "value"].contains($0) }.prefix(room).map {
            "json patch unknown field \"[\(index)].\($0)\""
        }
    }
}

/// One operation of a JSON Patch.
struct JSONPatchOperation {
    private enum Kind {
        case add(JSON), replace(JSON), test(JSON), remove
        case move([String]), copy([String])
    }

    private let kind: Kind
    private let path: [String]

    init?(_ tree: JSON) {
        guard let path = tree["path"]?.string.flatMap(Self.pointer) else { return nil }
        self.path = path
        let value = tree["value"] ?? .null
        let from = tree["from"]?.string.flatMap(Self.pointer)
        switch (tree["op"]?.string, from) {
        case ("add", _): kind = .add(value)
        case ("replace", _): kind = .replace(value)
        case ("test", _): kind = .test(value)
        case ("remove", _): kind = .remove
        case ("move", let from?): kind = .move(from)
        case ("copy", let from?): kind = .copy(from)
        default: return nil
        }
    }

    /// Splits a JSON Pointer (RFC 6901) into keys; nil if it is malformed.
    private static func pointer(_ text: String) -> [String]? {
        if text.isEmpty { return [] }
        guard text.hasPrefix("/") else { return nil }
        return text.dropFirst().split(separator: "/", omittingEmptySubsequences: false).map {
            String($0.replacing("~1", with: "/").replacing("~0", with: "~"))
        }
    }

    /// Applies the operation. Returns false if it does not fit the tree; throws if the budget is exceeded.
    func apply(to tree: inout JSON, _ budget: inout JSONPatchBudget) throws(StatusError) -> Bool {
        try budget.walk(path, in: tree)
        switch kind {
        case .add(let value):
            try budget.place(value, at: path.count, in: tree)
            return tree.insert(value, at: path[...])
        case .replace(let value):
            try budget.place(value, at: path.count, in: tree)
            return tree.replace(value, at: path[...])
        case .test(let value): return (tree.at(path[...]) ?? .null) == value
        case .remove: return tree.remove(at: path[...])
        case .copy(let from):
            try budget.walk(from, in: tree)
            guard let value = tree.at(from[...]) else { return false }
            try budget.copy(value)
            try budget.move(from: from.count, to: path.count, in: tree)
            return tree.insert(value, at: path[...])
        case .move(let from):
            try budget.walk(from, in: tree)
            try budget.move(from: from.count, to: path.count, in: tree)
            guard !path.starts(with: from) || path.count == from.count, let value = tree.at(from[...]),
                tree.remove(at: from[...])
            else { return false }
            return tree.insert(value, at: path[...])
        }
    }
}

/// Reading and changing by JSON pointer.
extension JSON {
    func at(_ path: ArraySlice<String>) -> JSON? {
        var here = self
        for key in path {
            switch here {
            case .object(let object):
                guard let value = object[key] else { return nil }
                here = value
            case .array(let values):
                guard let index = Self.index(key, limit: values.count) else { return nil }
                here = values[index]
            default: return nil
            }
        }
        return here
    }

    /// Parses an array index below `limit`. A negative index counts from the end, as upstream's library allows.
    private static func index(_ key: String, limit: Int) -> Int? {
        guard let number = Int(key) else { return nil }
        let index = number < 0 ? number &+ limit : number
        return (0..<limit).contains(index) ? index : nil
    }

    /// Runs `change` on the container that holds the last key of `path`. Returns false if that container does not
    /// exist.
    private mutating func reach(_ path: ArraySlice<String>, _ change: (inout JSON, String) -> Bool) -> Bool {
        guard let first = path.first else { return false }
        if path.count == 1 { return change(&self, first) }
        switch self {
        case .object(var object):
            guard object[first] != nil else { return false }
            // Clearing `self` leaves a single reference to the storage, so that the change copies nothing.
            self = .null
            defer { self = .object(object) }
            return object.modify(first) { $0.reach(path.dropFirst(), change) }
        case .array(var values):
            guard let index = Self.index(first, limit: values.count) else { return false }
            self = .null
            defer { self = .array(values) }
            return values[index].reach(path.dropFirst(), change)
        default: return false
        }
    }

    fileprivate mutating func insert(_ value: JSON, at path: ArraySlice<String>) -> Bool {
        if path.isEmpty {
            self = value
            return true
        }
        return reach(path) { container, key in
            switch container {
            case .object:
                container[key] = value
                return true
            case .array(var values):
                guard let index = key == "-" ? values.count : Self.index(key, limit: values.count + 1) else {
                    return false
                }
                container = .null
                values.insert(value, at: index)
                container = .array(values)
                return true
            default: return false
            }
        }
    }

    fileprivate mutating func replace(_ value: JSON, at path: ArraySlice<String>) -> Bool {
        if path.isEmpty {
            self = value
            return true
        }
        return reach(path) { container, key in
            switch container {
            case .object:
                container[key] = value
                return true
            case .array(var values):
                guard let index = Self.index(key, limit: values.count) else { return false }
                container = .null
                values[index] = value
                container = .array(values)
                return true
            default: return false
            }
        }
    }

    fileprivate mutating func remove(at path: ArraySlice<String>) -> Bool {
        reach(path) { container, key in
            switch container {
            case .object(let object):
                guard object[key] != nil else { return false }
                container[key] = nil
                return true
            case .array(var values):
                guard let index = Self.index(key, limit: values.count) else { return false }
                container = .null
                values.remove(at: index)
                container = .array(values)
                return true
            default: return false
            }
        }
    }
}
