// A builder that changes an object key by key. It searches a small object linearly and indexes a large one, so the
// total cost is linear in the number of members, whatever the keys are. Members keep their order. `object` is the
// result.

package struct MemberTable {
    /// Up to this many members, a linear search is cheaper than hashing.
    static let unindexedMembersMax = 16
    /// The number of linear searches before a large object is indexed, so that a patch of one label needs no index.
    static let searchesMax = 8

    private var members: [JSONObject.Member]
    /// The position of each key; valid once `isIndexed` is set.
    private var places: [String: Int] = [:]
    private var isIndexed = false
    private var searches = 0
    /// The positions of members that were removed after indexing.
    private var gaps: Set<Int> = []

    package init(_ object: JSONObject = JSONObject()) { members = object.members }

    /// The object with all changes.
    package var object: JSONObject {
        if gaps.isEmpty { return JSONObject(uniqueMembers: members) }
        return JSONObject(uniqueMembers: members.indices.filter { !gaps.contains($0) }.map { members[$0] })
    }

    private mutating func place(of key: String) -> Int? {
        if isIndexed { return places[key] }
        if members.count > Self.unindexedMembersMax {
            searches += 1
            if searches > Self.searchesMax {
                index()
                return places[key]
            }
        }
        return members.firstIndex { $0.key == key }
    }

    private mutating func index() {
        places.reserveCapacity(members.count)
        for (place, member) in members.enumerated() { places[member.key] = place }
        isIndexed = true
    }

    /// The value of `key`; assigning nil removes the member, assigning to an unknown key appends it.
    package subscript(key: String) -> JSON? {
        mutating get { place(of: key).map { members[$0].value } }
        set {
            switch (place(of: key), newValue) {
            case (let place?, let value?): members[place].value = value
            case (let place?, nil): remove(place)
            case (nil, let value?): append(JSONObject.Member(key: key, value: value))
            case (nil, nil): break
            }
        }
    }

    private mutating func append(_ member: JSONObject.Member) {
        if isIndexed { places[member.key] = members.count }
        members.append(member)
    }

    private mutating func remove(_ place: Int) {
        guard isIndexed else {
            members.remove(at: place)
            return
        }
        places[members[place].key] = nil
        members[place].value = .null
        gaps.insert(place)
    }
}

/// Finds the position of a value in a list: by linear search in a short list, by hashing in a long one.
package struct ValuePlaces {
    private var values: [JSON]
    private var places: [JSON: Int] = [:]
    private let isIndexed: Bool

    package init(_ values: [JSON]) {
        self.values = values
        isIndexed = values.count > MemberTable.unindexedMembersMax
        guard isIndexed else { return }
        places.reserveCapacity(values.count)
        for (place, value) in values.enumerated() where places[value] == nil { places[value] = place }
    }

    /// The position of the first equal value.
    package func first(_ value: JSON) -> Int? { isIndexed ? places[value] : values.firstIndex(of: value) }

    package func contains(_ value: JSON) -> Bool { first(value) != nil }
}
