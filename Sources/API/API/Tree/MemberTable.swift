// A builder that changes an object key by key. It searches a small object linearly and indexes a large one, so the
// total cost is linear in the number of members, whatever the keys are. Members keep their order. `object` is the
// result.

package struct MemberTable {
    /// Up to this many members, a linear search is cheaper than hashing.
    static let unindexedMembersMax = 16
    /// The number of linear searches before a large object is indexed, so that a patch of one label needs no index.
    static let linearSearchesMax = 8

    private var members: [JSONObject.Member]
    /// The position of each key; valid once `isIndexed` is set.
    private var positions: [String: Int] = [:]
    private var isIndexed = false
    private var linearSearchCount = 0
    /// The positions of members that were removed after indexing.
    private var removedPositions: Set<Int> = []

    package init(_ object: JSONObject = JSONObject()) { members = object.members }

    /// The object with all changes.
    package var object: JSONObject {
        if removedPositions.isEmpty { return JSONObject(uniqueMembers: members) }
        return JSONObject(uniqueMembers: members.indices.filter { !removedPositions.contains($0) }.map { members[$0] })
    }

    private mutating func position(of key: String) -> Int? {
        if isIndexed { return positions[key] }
        if members.count > Self.unindexedMembersMax {
            linearSearchCount += 1
            if linearSearchCount > Self.linearSearchesMax {
                buildIndex()
                return positions[key]
            }
        }
        return members.firstIndex { $0.key == key }
    }

    private mutating func buildIndex() {
        positions.reserveCapacity(members.count)
        for (index, member) in members.enumerated() { positions[member.key] = index }
        isIndexed = true
    }

    /// The value of `key`; assigning nil removes the member, assigning to an unknown key appends it.
    package subscript(key: String) -> JSON? {
        mutating get { position(of: key).map { members[$0].value } }
        set {
            switch (position(of: key), newValue) {
            case (let index?, let value?): members[index].value = value
            case (let index?, nil): remove(index)
            case (nil, let value?): append(JSONObject.Member(key: key, value: value))
            case (nil, nil): break
            }
        }
    }

    private mutating func append(_ member: JSONObject.Member) {
        if isIndexed { positions[member.key] = members.count }
        members.append(member)
    }

    /// Once indexed, a member is only marked as removed, so that the positions of the others stay valid.
    private mutating func remove(_ index: Int) {
        guard isIndexed else {
            members.remove(at: index)
            return
        }
        positions[members[index].key] = nil
        members[index].value = .null
        removedPositions.insert(index)
    }
}

/// Finds the position of a value in a list: by linear search in a short list, by hashing in a long one.
package struct ValueIndex {
    private var values: [JSON]
    private var positions: [JSON: Int] = [:]
    private let isIndexed: Bool

    package init(_ values: [JSON]) {
        self.values = values
        isIndexed = values.count > MemberTable.unindexedMembersMax
        guard isIndexed else { return }
        positions.reserveCapacity(values.count)
        for (index, value) in values.enumerated() where positions[value] == nil { positions[value] = index }
    }

    /// The position of the first equal value.
    package func firstIndex(of value: JSON) -> Int? { isIndexed ? positions[value] : values.firstIndex(of: value) }

    package func contains(_ value: JSON) -> Bool { firstIndex(of: value) != nil }
}
