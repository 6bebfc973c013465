// The parsed form of the message table in `EtcdSchema.swift`, built once and then read-only. Fields refer to other
// messages by index, so that translation needs no lookup by name.

/// The fields of one message.
package struct MessageDescriptor: Sendable {
    package enum Kind: Sendable {
        case bytes, string, bool, int64, uint64, uint32
        /// An enum with these value names.
        case enumeration([String])
        /// A message, by its index in the table.
        case message(Int)
    }
    package struct Field: Sendable {
        package var name: String
        package var number: UInt32
        package var kind: Kind
        package var isRepeated: Bool
        /// A `oneof` field: its presence is significant.
        var isOneof: Bool
        /// The encoded name that precedes the value: `"name":`.
        var label: [UInt8]
    }
    package var name: String
    package fileprivate(set) var fields: [Field] = []
    /// Indexes into `fields` by field number; -1 if there is no such field.
    fileprivate var indexByNumber: [Int] = []
    /// Indexes into `fields` by name, in both spellings: `range_end` and `rangeEnd`.
    fileprivate var indexByName: [String: Int] = [:]

    func field(_ number: UInt32) -> Field? {
        guard number < indexByNumber.count, indexByNumber[Int(number)] >= 0 else { return nil }
        return fields[indexByNumber[Int(number)]]
    }

    func field(_ name: String) -> Field? { indexByName[name].map { fields[$0] } }

    fileprivate mutating func add(_ field: Field) {
        while indexByNumber.count <= Int(field.number) { indexByNumber.append(-1) }
        indexByNumber[Int(field.number)] = fields.count
        indexByName[field.name] = fields.count
        indexByName[Self.camelCase(field.name)] = fields.count
        fields.append(field)
    }

    private static func camelCase(_ name: String) -> String {
        let parts = name.split(separator: "_")
        return parts.dropFirst().reduce(String(parts.first ?? "")) { $0 + $1.prefix(1).uppercased() + $1.dropFirst() }
    }
}

/// The descriptors of all messages. It converts messages between JSON and protobuf.
package struct MessageTable: Sendable {
    package private(set) var messages: [MessageDescriptor] = []
    private let messageIndexes: [String: Int]

    /// Parses the tables of messages and of enums. Each line has a name, and then the fields or values.
    init(_ text: String, enums: String) {
        let rows = Self.rows(text)
        var messageIndexes: [String: Int] = [:]
        for (index, row) in rows.enumerated() { messageIndexes[row[0]] = index }
        self.messageIndexes = messageIndexes
        let enumValues = Dictionary(uniqueKeysWithValues: Self.rows(enums).map { ($0[0], Array($0.dropFirst())) })
        messages = rows.map { row in
            var descriptor = MessageDescriptor(name: row[0])
            for word in row.dropFirst() { descriptor.add(Self.field(word, messageIndexes, enumValues)) }
            return descriptor
        }
    }

    private static func rows(_ text: String) -> [[String]] {
        text.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
    }

    /// Parses a field description such as `name=3:KeyValue*`. A final `*` marks a repeated field, and `?` a `oneof`.
    private static func field(
        _ word: String, _ messageIndexes: [String: Int], _ enums: [String: [String]]
    ) -> MessageDescriptor.Field {
        let parts = word.split { "=:*?".contains($0) }.map(String.init)
        guard parts.count == 3, let number = UInt32(parts[1]), let kind = kind(parts[2], messageIndexes, enums) else {
            preconditionFailure("the table of messages has a wrong field: \(word)")
        }
        return MessageDescriptor.Field(
            name: parts[0], number: number, kind: kind, isRepeated: word.hasSuffix("*"),
            isOneof: word.hasSuffix("?"), label: Array("\"\(parts[0])\":".utf8))
    }

    private static func kind(
        _ name: String, _ messageIndexes: [String: Int], _ enums: [String: [String]]
    ) -> MessageDescriptor.Kind? {
        switch name {
        case "bytes": .bytes
        case "string": .string
        case "bool": .bool
        case "int64": .int64
        case "uint64": .uint64
        case "uint32": .uint32
        default: enums[name].map { .enumeration($0) } ?? messageIndexes[name].map { .message($0) }
        }
    }

    /// The message with this name. One that is not listed has no fields.
    func message(_ name: String) -> MessageDescriptor {
        messageIndexes[name].map { messages[$0] } ?? MessageDescriptor(name: name)
    }
}
