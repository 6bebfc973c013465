// Parses many documents that resemble each other, such as the pods of one ReplicaSet. A value whose text equals the one
// at the same place in the previous document is not parsed again: both trees share it. This saves most allocations when
// a cache is filled from a long list.
import Glibc

extension JSON {
    /// Parses documents that follow each other in `bytes`; `ends` has the offset after each one. An invalid document
    /// gives nil. The documents must have no duplicate keys, which holds for everything that `write` produces.
    package static func parseSimilar(_ bytes: UnsafeRawBufferPointer, ends: [Int]) -> [JSON?] {
        guard let base = bytes.baseAddress else { return ends.map { _ in nil } }
        var parser = JSONParser(base.assumingMemoryBound(to: UInt8.self), bytes.count)
        var recent = RecentValues()
        var trees: [JSON?] = []
        trees.reserveCapacity(ends.count)
        for (start, end) in zip([0] + ends, ends) {
            let text = UnsafeRawBufferPointer(rebasing: bytes[start..<end])
            (parser.position, parser.depth) = (start, 0)
            if ends.count >= RecentValues.documentsMin, let tree = parser.parseCompactDocument(&recent),
                parser.position == end
            {
                trees.append(tree)
            } else {
                do { trees.append(try parse(text)) } catch { trees.append(nil) }
            }
        }
        return trees
    }
}

/// The value that was last parsed at each place. A place is a hash of the positions that lead to a key or value.
private struct RecentValues {
    /// Fewer documents are parsed faster without the table.
    static let documentsMin = 8
    private static let slotBits: UInt64 = 10

    struct Entry {
        var start = 0
        /// The length of the text; 0 in an unused entry.
        var count = 0
        /// Reusing a value only at its own depth keeps the limit on nesting.
        var depth = 0
        var value = JSON.null
    }

    lazy var entries = [Entry](repeating: Entry(), count: 1 << Self.slotBits)

    static func slot(of place: UInt64) -> Int { Int(truncatingIfNeeded: place >> (64 - slotBits)) }

    /// The place of a container's first child, or of the sibling after `place`.
    static func firstChild(of place: UInt64) -> UInt64 { sibling(after: ~place) }
    static func sibling(after place: UInt64) -> UInt64 { (place ^ place >> 29 &+ 1) &* 0x9E37_79B9_7F4A_7C15 }
}

extension JSONParser {
    /// Nil if the document is invalid or has spaces between its tokens.
    fileprivate mutating func parseCompactDocument(_ recent: inout RecentValues) -> JSON? {
        do { return try parseValue(at: 0, &recent.entries) } catch { return nil }
    }

    private mutating func parseValue(at place: UInt64, _ recent: inout [RecentValues.Entry]) throws(JSONError) -> JSON {
        let (start, slot) = (position, RecentValues.slot(of: place))
        let length = recent[slot].count
        if length > 0, length <= count - start, recent[slot].depth == depth,
            memcmp(bytes + recent[slot].start, bytes + start, length) == 0
        {
            position += length
            return recent[slot].value
        }
        let value: JSON
        switch start < count ? bytes[start] : 0 {
        case UInt8(ascii: "{"): value = try parseObject(at: place, &recent)
        case UInt8(ascii: "["): value = try parseArray(at: place, &recent)
        case UInt8(ascii: "\""): value = try parseValue()
        // A number is not remembered, because its text may be the beginning of another number.
        default: return try parseValue()
        }
        recent[slot] = RecentValues.Entry(start: start, count: position - start, depth: depth, value: value)
        return value
    }

    private mutating func parseObject(at parent: UInt64, _ recent: inout [RecentValues.Entry]) throws(JSONError) -> JSON
    {
        try enter()
        let base = members.count
        var place = RecentValues.firstChild(of: parent)
        while !isAt("}") {
            if members.count > base { try skip(",") }
            guard case .string(let key) = try parseValue(at: place, &recent) else { throw unexpected("in a key") }
            try skip(":")
            place = RecentValues.sibling(after: place)
            members.append(JSONObject.Member(key: key, value: try parseValue(at: place, &recent)))
            place = RecentValues.sibling(after: place)
        }
        leave()
        return .object(JSONObject(uniqueMembers: members.take(from: base)))
    }

    private mutating func parseArray(at parent: UInt64, _ recent: inout [RecentValues.Entry]) throws(JSONError) -> JSON
    {
        try enter()
        let base = elements.count
        var place = RecentValues.firstChild(of: parent)
        while !isAt("]") {
            if elements.count > base { try skip(",") }
            elements.append(try parseValue(at: place, &recent))
            place = RecentValues.sibling(after: place)
        }
        leave()
        return .array(elements.take(from: base))
    }

    private func isAt(_ character: Unicode.Scalar) -> Bool {
        position < count && bytes[position] == UInt8(ascii: character)
    }

    private mutating func skip(_ character: Unicode.Scalar) throws(JSONError) {
        guard isAt(character) else { throw unexpected("between values") }
        position += 1
    }
}
