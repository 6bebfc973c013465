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
        guard case .object(let changes) = patch else {
            // Unlike the RFC, upstream also drops the nulls of objects inside a list.
            return patch.array.map { .array($0.map { merged($0, into: .null) }) } ?? patch
        }
        // `MemberTable` edits an object by key. Assigning `.none` removes the member.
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
        // The budget limits the copied bytes, the nesting depth and the lookup work of the whole patch.
        var budget = JSONPatchBudget(for: object)
        for (index, entry) in operations.enumerated() {
            warnings += unknownMemberWarnings(of: entry, at: index, limit: Self.warningsMax - warnings.count)
            guard let operation = JSONPatchOperation(entry), try operation.apply(to: &result, &budget) else {
                throw Status.failure(
                    "Invalid", "the server rejected our request due to an error in our request", details: [:])
            }
        }
        return result
    }

    /// The maximum number of unknown members that are reported.
    private static let warningsMax = 100

    private static func unknownMemberWarnings(of operation: JSON, at index: Int, limit: Int) -> [String] {
        guard limit > 0, let members = operation.object?.members else { return [] }
        return members.lazy.map(\.key).filter { !["op", "path", "from", "value"].contains($0) }.prefix(limit).map {
            "json patch unknown field \"[\(index)].\($0)\""
        }
    }
}

/// One operation of a JSON Patch.
struct JSONPatchOperation {
    private enum Kind {
        case add(JSON), replace(JSON), test(JSON), remove
        /// The value is the operation's `from` path.
        case move([String]), copy([String])
    }

    private let kind: Kind
    private let path: [String]

    /// Parses an operation; nil if it is malformed.
    init?(_ json: JSON) {
        guard let path = json["path"]?.string.flatMap(Self.parsePointer) else { return nil }
        self.path = path
        let value = json["value"] ?? .null
        let from = json["from"]?.string.flatMap(Self.parsePointer)
        switch (json["op"]?.string, from) {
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
    private static func parsePointer(_ text: String) -> [String]? {
        if text.isEmpty { return [] }
        guard text.hasPrefix(bytes: "/") else { return nil }
        return text.split(byte: "/", omittingEmptySubsequences: false).dropFirst().map { (step: Substring) -> String in
            guard step.contains(byte: "~") else { return String(step) }
            return String(
                decoding: Array(step.utf8).replacing("~1".utf8, with: "/".utf8).replacing("~0".utf8, with: "~".utf8),
                as: UTF8.self)
        }
    }

    /// Applies the operation. Returns false if it does not fit the tree; throws if the budget is exceeded.
    func apply(to document: inout JSON, _ budget: inout JSONPatchBudget) throws(StatusError) -> Bool {
        try budget.chargeLookup(path, in: document)
        switch kind {
        case .add(let value):
            try budget.checkInsertDepth(value, at: path.count, in: document)
            return document.insert(value, at: path[...])
        case .replace(let value):
            try budget.checkInsertDepth(value, at: path.count, in: document)
            return document.replace(value, at: path[...])
        case .test(let value):
            if let found = document.value(atPointer: path[...]) { return found == value }
            // A missing member equals null, but its object must exist.
            return value.isNull && document.value(atPointer: path.dropLast())?.object != nil
        case .remove: return document.remove(at: path[...])
        case .copy(let from):
            try budget.chargeLookup(from, in: document)
            guard let value = document.value(atPointer: from[...]) else { return false }
            try budget.chargeCopy(value)
            try budget.checkMoveDepth(from: from.count, to: path.count, in: document)
            return document.insert(value, at: path[...])
        case .move(let from):
            try budget.chargeLookup(from, in: document)
            try budget.checkMoveDepth(from: from.count, to: path.count, in: document)
            let movesIntoItself = path.starts(with: from) && path.count != from.count
            guard !movesIntoItself, let value = document.value(atPointer: from[...]), document.remove(at: from[...])
            else { return false }
            return document.insert(value, at: path[...])
        }
    }
}

/// Reading and changing by JSON pointer.
extension JSON {
    func value(atPointer path: ArraySlice<String>) -> JSON? {
        var current = self
        for key in path {
            switch current {
            case .object(let object):
                guard let value = object[key] else { return nil }
                current = value
            case .array(let values):
                guard let index = Self.arrayIndex(key, limit: values.count) else { return nil }
                current = values[index]
            default: return nil
            }
        }
        return current
    }

    /// Parses an array index below `limit`. A negative index counts from the end, as upstream's library allows.
    private static func arrayIndex(_ key: String, limit: Int) -> Int? {
        guard let number = Int(key) else { return nil }
        let index = number < 0 ? number &+ limit : number
        return (0..<limit).contains(index) ? index : nil
    }

    /// Runs `change` on the container that holds the last key of `path`. Returns false if that container does not
    /// exist.
    private mutating func modifyParent(_ path: ArraySlice<String>, _ change: (inout JSON, String) -> Bool) -> Bool {
        guard let first = path.first else { return false }
        if path.count == 1 { return change(&self, first) }
        switch self {
        case .object(var object):
            guard object[first] != nil else { return false }
            // Clearing `self` leaves a single reference to the storage, so that the change copies nothing.
            self = .null
            defer { self = .object(object) }
            return object.modify(first) { $0.modifyParent(path.dropFirst(), change) }
        case .array(var values):
            guard let index = Self.arrayIndex(first, limit: values.count) else { return false }
            self = .null
            defer { self = .array(values) }
            return values[index].modifyParent(path.dropFirst(), change)
        default: return false
        }
    }

    /// Like `replace` and `remove`, returns false if the path does not exist. The key `-` appends to an array.
    fileprivate mutating func insert(_ value: JSON, at path: ArraySlice<String>) -> Bool {
        if path.isEmpty {
            self = value
            return true
        }
        return modifyParent(path) { container, key in
            switch container {
            case .object:
                container[key] = value
                return true
            case .array(var values):
                guard let index = key == "-" ? values.count : Self.arrayIndex(key, limit: values.count + 1) else {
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
        return modifyParent(path) { container, key in
            switch container {
            case .object:
                container[key] = value
                return true
            case .array(var values):
                guard let index = Self.arrayIndex(key, limit: values.count) else { return false }
                container = .null
                values[index] = value
                container = .array(values)
                return true
            default: return false
            }
        }
    }

    fileprivate mutating func remove(at path: ArraySlice<String>) -> Bool {
        modifyParent(path) { container, key in
            switch container {
            case .object(let object):
                guard object[key] != nil else { return false }
                container[key] = nil
                return true
            case .array(var values):
                guard let index = Self.arrayIndex(key, limit: values.count) else { return false }
                container = .null
                values.remove(at: index)
                container = .array(values)
                return true
            default: return false
            }
        }
    }
}
