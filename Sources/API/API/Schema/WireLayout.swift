// The fields of protobuf messages as flat tables at fixed addresses. The JSON reader finds a field by the bytes of its
// name, without a String, a lock or a reference count. A definition is compiled on first use, with all definitions that
// it refers to. A table must never change after `WireLayouts.layout` has returned it.
import Glibc
import Synchronization

/// The fields of one message, in the order in which they are written. It is valid as long as its `SchemaTable` lives.
struct WireLayout {
    /// Sets of fields are 64-bit masks. A message with more fields has no table, and `isComplete` is false.
    static let fieldsMax = 64
    fileprivate static let bucketCount = 256

    fileprivate(set) var fields: UnsafeMutableBufferPointer<WireField> = .init(start: nil, count: 0)
    /// Whether the table describes all fields that have a number.
    fileprivate(set) var isComplete = false
    /// A hash table of field names with open addressing. Each bucket holds a field's index plus one, or 0 if it is
    /// empty.
    fileprivate let buckets: UnsafeMutablePointer<UInt8>

    /// The index of the field with a name.
    @inline(__always)
    func index(of name: UnsafePointer<UInt8>, count: Int) -> Int? {
        guard count > 0 else { return nil }
        var bucket = Self.hash(name, count)
        while buckets[Int(bucket)] != 0 {
            let index = Int(buckets[Int(bucket)]) &- 1
            if fields[index].nameBytes == count, memcmp(fields[index].name, name, count) == 0 { return index }
            bucket &+= 1
        }
        return nil
    }

    /// A cheap hash of the length and the first, last and middle bytes. Its 8 bits are the index of a bucket.
    @inline(__always)
    fileprivate static func hash(_ name: UnsafePointer<UInt8>, _ count: Int) -> UInt8 {
        UInt8(truncatingIfNeeded: count) &* 29 &+ name[0] &* 11 &+ name[count &- 1] &* 5 &+ name[count >> 1]
    }
}

/// One field of a `WireLayout`.
struct WireField {
    enum Shape: UInt8 { case single, list, map, mapOfLists }

    /// The type of the field's value or, for a list or map, of its elements.
    enum Value: UInt8 {
        case string, integer, bool, double, quantity, intOrString, time, bytes, raw
        /// A nested message. The last three are the unions in CRD schemas: a message, or else a boolean, a list of
        /// messages or a list of strings.
        case message, messageOrFlag, messageOrList, messageOrStrings
        /// A type without a protobuf form.
        case other
    }

    /// An embedded message whose fields JSON shows inline.
    struct Group {
        /// The field number of the embedded message; 0 if the field is in no group at this level.
        var number: UInt32 = 0
        /// The mask of all fields in the group.
        var fields: UInt64 = 0
    }

    /// The maximum nesting of groups; a message with deeper ones has no table.
    static let groupLevelsMax = 2

    let name: UnsafeMutablePointer<UInt8>
    let nameBytes: Int
    let number: UInt32
    let shape: Shape
    let value: Value
    /// The layout of the field's value, if that is a message.
    let layout: UnsafePointer<WireLayout>?
    /// The embedded message that contains this field, if any. `inner` is a further one inside it.
    fileprivate(set) var outer = Group()
    fileprivate(set) var inner = Group()

    func group(atLevel level: Int) -> Group { level == 0 ? outer : level == 1 ? inner : Group() }
}

/// Owns the memory of the compiled layouts.
final class WireLayouts: Sendable {
    /// The memory is written only under the lock, before the first reader gets the address.
    private struct Compiled: @unchecked Sendable {
        let layout: UnsafeMutablePointer<WireLayout>
    }

    private let compiled = Mutex<[TypeID: Compiled]>([:])

    deinit {
        for entry in compiled.withLock({ Array($0.values) }) {
            for field in entry.layout.pointee.fields { field.name.deallocate() }
            entry.layout.pointee.fields.deallocate()
            entry.layout.pointee.buckets.deallocate()
            entry.layout.deallocate()
        }
    }

    func layout(_ id: TypeID, _ table: SchemaTable) -> UnsafePointer<WireLayout> {
        UnsafePointer(compiled.withLock { Self.compile(id, table, &$0) }.layout)
    }

    private static func compile(_ id: TypeID, _ table: SchemaTable, _ all: inout [TypeID: Compiled]) -> Compiled {
        if let existing = all[id] { return existing }
        let buckets = UnsafeMutablePointer<UInt8>.allocate(capacity: WireLayout.bucketCount)
        buckets.initialize(repeating: 0, count: WireLayout.bucketCount)
        let entry = Compiled(layout: .allocate(capacity: 1))
        entry.layout.initialize(to: WireLayout(buckets: buckets))
        // Registered before its fields are compiled, because a definition may refer to itself.
        all[id] = entry
        // `protoPath` is the field's number, preceded by those of the embedded messages around it. It is empty for a
        // field without a protobuf form.
        let sorted = table.type(id).fields.filter { !$0.protoPath.isEmpty }
            .sorted { $0.protoPath.lexicographicallyPrecedes($1.protoPath) }
        guard sorted.count <= WireLayout.fieldsMax,
            sorted.allSatisfy({ $0.protoPath.count <= WireField.groupLevelsMax + 1 && !$0.name.isEmpty })
        else { return entry }
        let fields = UnsafeMutableBufferPointer<WireField>.allocate(capacity: sorted.count)
        for (index, schema) in sorted.enumerated() {
            var wireField = makeField(schema) { UnsafePointer(compile($0, table, &all).layout) }
            wireField.outer = group(of: schema, level: 0, among: sorted)
            wireField.inner = group(of: schema, level: 1, among: sorted)
            fields.initializeElement(at: index, to: wireField)
            var bucket = WireLayout.hash(wireField.name, wireField.nameBytes)
            while buckets[Int(bucket)] != 0 { bucket &+= 1 }
            buckets[Int(bucket)] = UInt8(index + 1)
        }
        entry.layout.pointee.fields = fields
        entry.layout.pointee.isComplete = true
        return entry
    }

    private static func makeField(_ schema: FieldSchema, _ resolve: (TypeID) -> UnsafePointer<WireLayout>) -> WireField
    {
        let (shape, element): (WireField.Shape, FieldType) =
            switch schema.type {
            case .list(let element): (.list, element)
            case .map(.list(let element)): (.mapOfLists, element)
            case .map(let element): (.map, element)
            default: (.single, schema.type)
            }
        let layout: UnsafePointer<WireLayout>? =
            switch element {
            case .reference(let id), .either(let id, _): resolve(id)
            default: nil
            }
        let bytes = Array(schema.name.utf8)
        let name = UnsafeMutablePointer<UInt8>.allocate(capacity: bytes.count)
        name.initialize(from: bytes, count: bytes.count)
        return WireField(
            name: name, nameBytes: bytes.count, number: schema.protoPath.last ?? 0, shape: shape,
            value: wireValue(element), layout: layout)
    }

    private static func wireValue(_ type: FieldType) -> WireField.Value {
        switch type {
        case .string: .string
        case .int32, .int64: .integer
        case .bool: .bool
        case .double: .double
        case .quantity: .quantity
        case .intOrString: .intOrString
        case .time, .microTime: .time
        case .bytes: .bytes
        case .raw: .raw
        case .reference: .message
        case .either(_, .flag): .messageOrFlag
        case .either(_, .list): .messageOrList
        case .either(_, .strings): .messageOrStrings
        case .structural, .open, .list, .map: .other
        }
    }

    /// The embedded message that contains `field` at this level, where 0 is the outermost.
    private static func group(of field: FieldSchema, level: Int, among all: [FieldSchema]) -> WireField.Group {
        guard field.protoPath.count > level + 1 else { return WireField.Group() }
        let members = all.indices.filter { all[$0].protoPath.starts(with: field.protoPath[...level]) }
        return WireField.Group(number: field.protoPath[level], fields: members.reduce(0) { $0 | 1 << UInt64($1) })
    }
}
