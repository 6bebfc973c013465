// Objects that fit a definition of the schema table, from a seed: members in any order, nulls, unknown members, and
// values at the edges of their types.
import API

struct ObjectGenerator {
    private let table: SchemaTable
    private var random: Mutator
    /// Members that the object may still get.
    private var budget = 120

    init(_ table: SchemaTable, seed: Int) {
        self.table = table
        random = Mutator(seed: UInt64(seed))
    }

    private static let words = [
        "", "a", "web", "12345678", "a \"quoted\" \\ word", "<&>", "\u{0}\u{1}\u{8}\u{C}\n\r\t\u{1F}\u{7F}", "/",
        "gr\u{FC}n", "\u{800}\u{2028}\u{2029}\u{D7FF}\u{FFFF}", "\u{10000}\u{1F600}\u{10FFFF}", "null", "\\u0041"
    ]
    private static let integers: [Int64] = [0, 1, -1, 127, 128, 16_384, 1 << 31, -(1 << 31), 1 << 53, .max, .min]
    private static let doubles: [JSON] = [0, 7, 0.5, -1.5e-9, 1e21, 9.3e18, .int(.max)]
    private static let times = [
        "2026-01-02T03:04:05Z", "1970-01-01T00:00:00Z", "0001-01-01T00:00:00Z", "9999-12-31T23:59:59.999999Z",
        "2024-02-29T12:00:00.000001+05:30"
    ]

    /// With the metadata that every stored object has.
    mutating func object(of resource: ResourceSchema) -> JSON {
        var object = table.type(of: resource.kind).map { message($0) } ?? [:]
        object["kind"] = .string(resource.kind.kind)
        object["apiVersion"] = .string(resource.kind.apiVersion)
        if object["metadata"]?.object == nil { object["metadata"] = [:] }
        object["metadata", "name"] = .string(word())
        return object
    }

    mutating func message(_ schema: TypeSchema) -> JSON {
        var members: [JSONObject.Member] = []
        let percent = pick([10, 50, 100])
        for field in schema.fields.shuffled(using: &random) where budget > 0 && chance(percent) {
            budget -= 1
            members.append(.init(key: field.name, value: chance(5) ? .null : value(field.type)))
        }
        if chance(10) { members.insert(.init(key: pick(["", "unknown"]), value: anything(depth: 0)), at: 0) }
        return .object(JSONObject(uniqueMembers: members))
    }

    private mutating func value(_ type: FieldType) -> JSON {
        switch type {
        case .string: return .string(word())
        case .int32, .int64: return .int(pick(Self.integers))
        case .bool: return .bool(chance(50))
        case .double: return pick(Self.doubles)
        case .quantity: return pick(["0", "500m", "1Gi", "12e6"])
        case .intOrString: return value(pick([.string, .int32]))
        case .time, .microTime: return .string(pick(Self.times))
        case .bytes:
            let count = pick([0, 1, 2, 3, 4, 200])
            return .string(Base64.encode((0..<count).map { _ in UInt8.random(in: 0...255, using: &random) }))
        case .raw, .open, .structural: return anything(depth: 0)
        case .reference(let id): return message(table.type(id))
        case .either(let id, .flag): return value(pick([.reference(id), .bool]))
        case .either(let id, .list): return value(pick([.reference(id), .list(.reference(id))]))
        case .either(let id, .strings): return value(pick([.reference(id), .list(.string)]))
        case .list(let element): return .array((0..<pick([0, 1, 1, 3])).map { _ in value(element) })
        case .map(let element): return map { $0.value(element) }
        }
    }

    private mutating func anything(depth: Int) -> JSON {
        switch Int.random(in: 0..<(depth < 3 ? 5 : 3), using: &random) {
        case 0: .null
        case 1, 2: value(pick([.string, .int64, .bool, .double]))
        case 3: .array((0..<pick([0, 2])).map { _ in anything(depth: depth + 1) })
        default: map { $0.anything(depth: depth + 1) }
        }
    }

    private mutating func map(_ element: (inout Self) -> JSON) -> JSON {
        var object = JSONObject()
        for _ in 0..<pick([0, 1, 3]) { object[word()] = .some(element(&self)) }
        return .object(object)
    }

    /// Some have a length at which its varint needs one more byte.
    private mutating func word() -> String {
        if chance(3) { return String(repeating: "x", count: pick([120, 127, 128, 128, 300, 300, 16_383, 16_384])) }
        return pick(Self.words) + (chance(30) ? pick(Self.words) : "")
    }

    private mutating func chance(_ percent: Int) -> Bool { Int.random(in: 0..<100, using: &random) < percent }

    private mutating func pick<Choice>(_ choices: [Choice]) -> Choice {
        choices[Int.random(in: choices.indices, using: &random)]
    }
}
