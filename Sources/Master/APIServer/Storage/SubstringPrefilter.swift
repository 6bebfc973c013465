// A substring prefilter for selectors. If an object matches a selector, the required label or field occurs literally in
// its stored JSON. So objects without that substring are skipped unparsed, and only the others are parsed and checked.
import API
import KVCore
import Objects

/// A substring that occurs in every matching object.
struct SubstringPrefilter: Sendable {
    /// The maximum length of a pattern. A longer string gets no prefilter, and is checked by parsing the objects.
    private static let bytesMax = 1000
    private let pattern: [UInt8]
    /// The shift table of Horspool's search, indexed by the byte under the end of the pattern.
    private let shifts: [UInt16]
    /// Whether the pattern is one of the `StoredTerms`, which the objects' Bloom filters cover.
    private let isTerm: Bool

    /// Returns nil if the pattern is too long, or if JSON might escape one of the client's strings (`parts`) in it.
    private init?(_ pattern: String, from parts: [String], isTerm: Bool = false) {
        guard pattern.utf8.count <= Self.bytesMax, parts.allSatisfy({ $0.utf8.allSatisfy(Self.isNeverEscaped) }) else {
            return nil
        }
        self.pattern = Array(pattern.utf8)
        self.isTerm = isTerm
        var shifts = [UInt16](repeating: UInt16(self.pattern.count), count: 256)
        for (index, byte) in self.pattern.dropLast().enumerated() {
            shifts[Int(byte)] = UInt16(self.pattern.count - 1 - index)
        }
        self.shifts = shifts
    }

    /// The prefilter for a label that must exist or must have one value.
    init?(_ requirement: LabelSelector.Requirement) {
        let key = requirement.key
        switch requirement.op {
        case .equals, .doubleEquals, .in:
            guard requirement.values.count == 1 else { fallthrough }
            self.init("\"\(key)\":\"\(requirement.values[0])\"", from: [key, requirement.values[0]], isTerm: true)
        case .exists, .greater, .less: self.init("\"\(key)\":", from: [key])
        case .notEquals, .notIn, .notExists: return nil
        }
    }

    /// Fields of built-in kinds that are strings in every version of their kind, and have no default.
    private static let stringFields: Set<String> = [
        "spec.nodeName", "involvedObject.name", "involvedObject.uid", "regarding.name", "regarding.uid"
    ]

    /// The prefilter for a field that must have this value.
    init?(_ requirement: FieldSelector.Requirement, of resource: GroupVersionResource) {
        guard requirement.isEqual, !requirement.value.isEmpty, Self.stringFields.contains(requirement.field) else {
            return nil
        }
        let value = requirement.value
        if let name = StoredTerms.member(of: requirement.field, in: resource) {
            self.init("\"\(name)\":\"\(value)\"", from: [value], isTerm: true)
        } else {
            self.init("\"\(value)\"", from: [value])
        }
    }

    /// Adds the pattern to the Bloom filter of terms that a matching object must have, if objects index it.
    func add(to signature: inout Signature) { if isTerm { signature.insert(pattern) } }

    /// Whether this byte is certain to appear unescaped in the stored JSON.
    private static func isNeverEscaped(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"): true
        // The range is `-`, `.`, `/` and the digits.
        case UInt8(ascii: "-")...UInt8(ascii: "9"), UInt8(ascii: "_"): true
        default: false
        }
    }

    /// False only when the stored object cannot match.
    func mayOccur(in value: [UInt8]) -> Bool {
        // A compressed or encrypted value cannot be searched.
        guard StoredObject.isPlainText(value) else { return true }
        return value.withUnsafeBufferPointer { value in
            pattern.withUnsafeBufferPointer { pattern in
                shifts.withUnsafeBufferPointer { Self.contains(pattern, $0, in: value) }
            }
        }
    }

    private static func contains(
        _ pattern: UnsafeBufferPointer<UInt8>, _ shifts: UnsafeBufferPointer<UInt16>,
        in value: UnsafeBufferPointer<UInt8>
    ) -> Bool {
        let last = pattern.count - 1
        var end = last
        while end < value.count {
            var matched = 0
            while matched <= last, value[end - matched] == pattern[last - matched] { matched += 1 }
            if matched > last { return true }
            end += Int(shifts[Int(value[end])])
        }
        return false
    }
}
