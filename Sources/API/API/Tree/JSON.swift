// The JSON tree that represents every Kubernetes object: an enum with ordered members and cheap copies.
// JSONParser.swift parses it and JSONWriter.swift writes it. It must never lose information that a client sent:
// integers keep 64 bits, and members keep their order.

/// A JSON value.
package enum JSON: Sendable, Hashable {
    case null
    case bool(Bool)
    case int(Int64)
    case double(Double)
    case string(String)
    case array([JSON])
    case object(JSONObject)
}

/// The members of a JSON object, in the order in which they were given; keys are unique.
package struct JSONObject: Sendable {
    /// One name and its value.
    package struct Member: Sendable, Hashable {
        package var key: String
        package var value: JSON

        package init(key: String, value: JSON) {
            self.key = key
            self.value = value
        }
    }

    package private(set) var members: [Member]

    package init() { members = [] }

    /// Members as given; the caller guarantees that keys are unique.
    package init(uniqueMembers: [Member]) { members = uniqueMembers }

    package var count: Int { members.count }
    package var isEmpty: Bool { members.isEmpty }
    package var keys: [String] { members.map(\.key) }

    package func index(of key: String) -> Int? {
        // Comparing two different strings is a call into the runtime; most keys differ in length.
        let count = key.utf8.count
        return members.firstIndex { $0.key.utf8.count == count && $0.key == key }
    }

    /// The value of `key`; assigning `nil` removes the member, assigning to an unknown key appends it.
    package subscript(key: String) -> JSON? {
        get { index(of: key).map { members[$0].value } }
        set {
            switch (index(of: key), newValue) {
            case (let i?, let value?): members[i].value = value
            case (let i?, nil): members.remove(at: i)
            case (nil, let value?): members.append(Member(key: key, value: value))
            case (nil, nil): break
            }
        }
    }

    /// Appends a member without checking for a duplicate key. Call `keepLastOfEachKey` before the object is read.
    mutating func appendUnchecked(_ member: Member) { members.append(member) }

    /// Removes duplicate keys. Each key keeps its last value and its first position.
    mutating func keepLastOfEachKey() {
        // `MemberTable` builds an object key by key, and hashes the keys once there are many.
        if members.count <= MemberTable.unindexedMembersMax, !hasDuplicateKey { return }
        let all = members
        var table = MemberTable()
        for member in all { table[member.key] = member.value }
        self = table.object
    }

    /// Compares all pairs of keys, so it is only for small objects.
    private var hasDuplicateKey: Bool {
        for right in members.indices.dropFirst() {
            for left in 0..<right where members[left].key == members[right].key { return true }
        }
        return false
    }

    /// Changes one member in place, without a copy of its value.
    package mutating func modify<R>(
        _ key: String, default defaultValue: JSON = .null, _ body: (inout JSON) throws -> R
    )
        rethrows -> R
    {
        let i =
            index(of: key)
            ?? {
                members.append(Member(key: key, value: defaultValue))
                return members.count - 1
            }()
        return try body(&members[i].value)
    }
}

extension JSONObject: Hashable {
    /// Equality ignores the order of members, as JSON does. Each value is compared only once; otherwise the cost would
    /// double with each level of nesting.
    package static func == (left: JSONObject, right: JSONObject) -> Bool {
        guard left.count == right.count else { return false }
        for index in left.members.indices {
            guard left.members[index].key == right.members[index].key else {
                return haveSameMembers(left.members[index...], right.members[index...])
            }
            if left.members[index].value != right.members[index].value { return false }
        }
        return true
    }

    private static func haveSameMembers(_ left: ArraySlice<Member>, _ right: ArraySlice<Member>) -> Bool {
        var others = MemberTable(JSONObject(uniqueMembers: Array(right)))
        return left.allSatisfy { others[$0.key] == $0.value }
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(count)
        // A sum does not depend on the order of the members, as equality requires.
        var sum = 0
        for member in members { sum &+= member.hashValue }
        hasher.combine(sum)
    }
}

extension JSONObject: Sequence {
    package func makeIterator() -> IndexingIterator<[Member]> { members.makeIterator() }
}

extension JSONObject: ExpressibleByDictionaryLiteral {
    package init(dictionaryLiteral elements: (String, JSON)...) {
        self.init(uniqueMembers: elements.map { Member(key: $0.0, value: $0.1) })
    }
}

extension JSON: ExpressibleByStringLiteral, ExpressibleByIntegerLiteral, ExpressibleByBooleanLiteral,
    ExpressibleByArrayLiteral,
    ExpressibleByDictionaryLiteral, ExpressibleByNilLiteral, ExpressibleByFloatLiteral
{
    package init(stringLiteral value: String) { self = .string(value) }
    package init(integerLiteral value: Int64) { self = .int(value) }
    package init(booleanLiteral value: Bool) { self = .bool(value) }
    package init(floatLiteral value: Double) { self = .double(value) }
    /// `nil` is JSON's `null` where a `JSON` is expected. Where a `JSON?` is expected, it still means "absent".
    package init(nilLiteral: ()) { self = .null }
    package init(arrayLiteral elements: JSON...) { self = .array(elements) }
    package init(dictionaryLiteral elements: (String, JSON)...) {
        self = .object(JSONObject(uniqueMembers: elements.map { .init(key: $0.0, value: $0.1) }))
    }
}
