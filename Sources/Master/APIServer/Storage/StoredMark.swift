// A substring prefilter for selectors. If an object matches a selector, the required label or field occurs literally in
// its stored JSON. So objects without that substring are skipped unparsed, and only the others are parsed and checked.
import API
import KVCore
import Objects

/// A substring that occurs in every matching object.
struct StoredMark: Sendable {
    /// The maximum length of a mark. A longer string gets no mark, and is checked by parsing the objects.
    private static let bytesMax = 1000
    private let text: [UInt8]
    /// The shift table of Horspool's search, indexed by the byte under the end of the pattern.
    private let steps: [UInt16]
    /// Whether the text is one of the `StoredTerms`, which the objects' Bloom filters cover.
    private let isTerm: Bool

    private init?(_ text: String, made parts: [String], isTerm: Bool = false) {
        guard text.utf8.count <= Self.bytesMax, parts.allSatisfy({ $0.utf8.allSatisfy(Self.isWrittenAsItIs) }) else {
            return nil
        }
        self.text = Array(text.utf8)
        self.isTerm = isTerm
        var steps = [UInt16](repeating: UInt16(self.text.count), count: 256)
        for (place, byte) in self.text.dropLast().enumerated() {
            steps[Int(byte)] = UInt16(self.text.count - 1 - place)
        }
        self.steps = steps
    }

    /// The mark for a label that must exist or must have one value.
    init?(_ requirement: LabelSelector.Requirement) {
        let key = requirement.key
        switch requirement.op {
        case .equals, .doubleEquals, .in:
            guard requirement.values.count == 1 else { fallthrough }
            self.init("\"\(key)\":\"\(requirement.values[0])\"", made: [key, requirement.values[0]], isTerm: true)
        case .exists, .greater, .less: self.init("\"\(key)\":", made: [key])
        case .notEquals, .notIn, .notExists: return nil
        }
    }

    /// Fields of built-in kinds that are strings in every version of their kind, and have no default.
    private static let textFields: Set<String> = [
        "spec.nodeName", "involvedObject.name", "involvedObject.uid", "regarding.name", "regarding.uid"
    ]

    /// The mark for a field that must have this value.
    init?(_ requirement: FieldSelector.Requirement, of resource: GroupVersionResource) {
        guard requirement.isEqual, !requirement.value.isEmpty, Self.textFields.contains(requirement.field) else {
            return nil
        }
        let value = requirement.value
        if let name = StoredTerms.member(of: requirement.field, in: resource) {
            self.init("\"\(name)\":\"\(value)\"", made: [value], isTerm: true)
        } else {
            self.init("\"\(value)\"", made: [value])
        }
    }

    func add(to signature: inout Signature) { if isTerm { signature.insert(text) } }

    /// Whether this byte is certain to appear unescaped in the stored JSON.
    private static func isWrittenAsItIs(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"): true
        case UInt8(ascii: "-")...UInt8(ascii: "9"), UInt8(ascii: "_"): true
        default: false
        }
    }

    /// False only when the stored object cannot match.
    func mayStand(in value: [UInt8]) -> Bool {
        guard StoredObject.isPlainText(value) else { return true }
        return value.withUnsafeBufferPointer { value in
            text.withUnsafeBufferPointer { text in
                steps.withUnsafeBufferPointer { Self.find(text, $0, in: value) }
            }
        }
    }

    private static func find(
        _ text: UnsafeBufferPointer<UInt8>, _ steps: UnsafeBufferPointer<UInt16>, in value: UnsafeBufferPointer<UInt8>
    ) -> Bool {
        let last = text.count - 1
        var end = last
        while end < value.count {
            var back = 0
            while back <= last, value[end - back] == text[last - back] { back += 1 }
            if back > last { return true }
            end += Int(steps[Int(value[end])])
        }
        return false
    }
}
