// Limits the cost of one JSON Patch. A few operations can copy a value into itself until the result has gigabytes, nest
// it too deeply to be parsed again, or search a large list ten thousand times. Upstream limits only the bytes that
// `copy` adds; this also limits depth and work. Each application of a patch has its own budget.

struct JSONPatchBudget {
    /// The maximum number of bytes that `copy` operations may add, as in upstream.
    static let copiedBytesMax = 3 << 20
    /// The maximum number of members and elements that all operations may visit while resolving their paths.
    static let stepsMax = 50_000_000
    /// How often the depth of the whole tree may be measured.
    static let measurementsMax = 64

    private var copiedBytes = 0
    private var steps = 0
    private var measurements = 0
    /// An upper bound of the tree's depth.
    private var depth: Int

    init(for tree: JSON) { depth = tree.depth }

    private static func refusal(_ what: String) -> StatusError { Status.tooLarge("The JSON patch \(what)") }

    /// Charges the members and elements that are visited to resolve `path`.
    mutating func walk(_ path: [String], in tree: JSON) throws(StatusError) {
        var here: JSON? = tree
        for key in path {
            switch here {
            case .object(let object): steps += object.count
            case .array(let values): steps += values.count
            default: return
            }
            here = here?.at([key])
        }
        guard steps <= Self.stepsMax else { throw Self.refusal("changes too much: limit is \(Self.stepsMax) steps") }
    }

    /// Charges the serialized size of a value that is copied.
    mutating func copy(_ value: JSON) throws(StatusError) {
        copiedBytes += value.textBytes(atMost: Self.copiedBytesMax - copiedBytes + 1)
        guard copiedBytes <= Self.copiedBytesMax else {
            throw Self.refusal("copies too much: limit is \(Self.copiedBytesMax) bytes")
        }
    }

    /// Checks the depth limit for inserting `value` at a path with `level` keys.
    mutating func place(_ value: JSON, at level: Int, in tree: JSON) throws(StatusError) {
        let bound = level + value.depth
        try raise(tree) { _ in bound }
    }

    /// Checks the depth limit for moving or copying a value from a path with `from` keys to one with `level` keys.
    mutating func move(from: Int, to level: Int, in tree: JSON) throws(StatusError) {
        try raise(tree) { $0 - from + level }
    }

    /// Updates `depth` for one operation, and throws if the tree gets too deep. `bound` computes an upper bound of the
    /// new depth from the old one. After many moves that bound may be far too high, so the tree is measured again
    /// before the patch is refused.
    private mutating func raise(_ tree: JSON, _ bound: (Int) -> Int) throws(StatusError) {
        var next = bound(depth)
        if next > JSON.depthMax {
            measurements += 1
            depth = tree.depth
            next = bound(depth)
            guard measurements <= Self.measurementsMax, next <= JSON.depthMax else {
                throw Self.refusal("nests too deep: limit is \(JSON.depthMax)")
            }
        }
        depth = max(depth, next)
    }
}

extension JSON {
    /// The nesting depth of arrays and objects; 0 for a scalar.
    var depth: Int {
        switch self {
        case .array(let values): 1 + (values.lazy.map(\.depth).max() ?? 0)
        case .object(let object): 1 + (object.members.lazy.map(\.value.depth).max() ?? 0)
        default: 0
        }
    }

    /// The approximate serialized size. Counting stops at `limit`.
    func textBytes(atMost limit: Int) -> Int {
        var total = 2
        switch self {
        case .string(let text): total += text.utf8.count
        case .array(let values):
            for value in values where total < limit { total += 1 + value.textBytes(atMost: limit - total) }
        case .object(let object):
            for member in object.members where total < limit {
                total += member.key.utf8.count + 4 + member.value.textBytes(atMost: limit - total)
            }
        default: total += 2
        }
        return total
    }
}
