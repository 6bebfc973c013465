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

    init(for document: JSON) { depth = document.depth }

    private static func tooLarge(_ problem: String) -> StatusError { Status.tooLarge("The JSON patch \(problem)") }

    /// Charges the members and elements that are visited to resolve `path`.
    mutating func chargeLookup(_ path: [String], in document: JSON) throws(StatusError) {
        var current: JSON? = document
        for key in path {
            switch current {
            case .object(let object): steps += object.count
            case .array(let values): steps += values.count
            default: return
            }
            // The key is a member name or an array index.
            current = current?.value(atPointer: [key])
        }
        guard steps <= Self.stepsMax else { throw Self.tooLarge("changes too much: limit is \(Self.stepsMax) steps") }
    }

    /// Charges the serialized size of a value that is copied.
    mutating func chargeCopy(_ value: JSON) throws(StatusError) {
        copiedBytes += value.approximateSize(atMost: Self.copiedBytesMax - copiedBytes + 1)
        guard copiedBytes <= Self.copiedBytesMax else {
            throw Self.tooLarge("copies too much: limit is \(Self.copiedBytesMax) bytes")
        }
    }

    /// Checks the depth limit for inserting `value` at a path with `level` keys.
    mutating func checkInsertDepth(_ value: JSON, at level: Int, in document: JSON) throws(StatusError) {
        let bound = level + value.depth
        try updateDepth(document) { _ in bound }
    }

    /// Checks the depth limit for moving or copying a value from a path with `sourceLevel` keys to one with `level`
    /// keys.
    mutating func checkMoveDepth(from sourceLevel: Int, to level: Int, in document: JSON) throws(StatusError) {
        try updateDepth(document) { $0 - sourceLevel + level }
    }

    /// Updates `depth` for one operation, and throws if the tree gets too deep. `bound` computes an upper bound of the
    /// new depth from the old one. After many moves that bound may be far too high, so the tree is measured again
    /// before the patch is refused.
    private mutating func updateDepth(_ document: JSON, _ bound: (Int) -> Int) throws(StatusError) {
        var newDepth = bound(depth)
        if newDepth > JSON.storedDepthMax {
            measurements += 1
            depth = document.depth
            newDepth = bound(depth)
            guard measurements <= Self.measurementsMax, newDepth <= JSON.storedDepthMax else {
                throw Self.tooLarge("nests too deep: limit is \(JSON.storedDepthMax)")
            }
        }
        depth = max(depth, newDepth)
    }
}

extension JSON {
    /// The nesting depth of arrays and objects; 0 for a scalar.
    package var depth: Int {
        var deepest: Int = 0
        switch self {
        case .array(let values): for value in values { deepest = max(deepest, value.depth) }
        case .object(let object): for member in object.members { deepest = max(deepest, member.value.depth) }
        default: return 0
        }
        return deepest + 1
    }

    /// The approximate serialized size. Counting stops at `limit`.
    package func approximateSize(atMost limit: Int) -> Int {
        // The small constants stand for quotes, brackets and separators. A number, Boolean or null counts as 4 bytes.
        var total = 2
        switch self {
        case .string(let text): total += text.utf8.count
        case .array(let values):
            for value in values where total < limit { total += 1 + value.approximateSize(atMost: limit - total) }
        case .object(let object):
            for member in object.members where total < limit {
                total += member.key.utf8.count + 4 + member.value.approximateSize(atMost: limit - total)
            }
        default: total += 2
        }
        return total
    }
}
