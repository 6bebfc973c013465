// The parsed form of the message table in `EtcdForms.swift`, built once and then read-only. Fields refer to other
// messages by index, so that translation needs no lookup by name.

/// The fields of one message.
package struct MessageForm: Sendable {
    package enum Kind: Sendable {
        case bytes, string, bool, int64, uint64, uint32
        /// An enum with these value names.
        case choice([String])
        /// A message, by its index in the table.
        case message(Int)
    }
    package struct Field: Sendable {
        package var name: String
        package var number: UInt32
        package var kind: Kind
        package var isRepeated: Bool
        /// A `oneof` field: its presence is significant.
        var isAlternative: Bool
        /// The encoded name that precedes the value: `"name":`.
        var label: [UInt8]
    }
    package var name: String
    package fileprivate(set) var fields: [Field] = []
    /// Indexes into `fields` by field number; -1 if there is no such field.
    fileprivate var places: [Int] = []
    /// Indexes into `fields` by name, in both spellings: `range_end` and `rangeEnd`.
    fileprivate var names: [String: Int] = [:]

    func field(_ number: UInt32) -> Field? {
        guard number < places.count, places[Int(number)] >= 0 else { return nil }
        return fields[places[Int(number)]]
    }

    func field(_ name: String) -> Field? { names[name].map { fields[$0] } }

    fileprivate mutating func add(_ field: Field) {
        while places.count <= Int(field.number) { places.append(-1) }
        places[Int(field.number)] = fields.count
        names[field.name] = fields.count
        names[Self.jsonStyle(field.name)] = fields.count
        fields.append(field)
    }

    private static func jsonStyle(_ name: String) -> String {
        let parts = name.split(separator: "_")
        return parts.dropFirst().reduce(String(parts.first ?? "")) { $0 + $1.prefix(1).uppercased() + $1.dropFirst() }
    }
}

package struct FormTable: Sendable {
    package private(set) var messages: [MessageForm] = []
    private let places: [String: Int]

    /// Each line defines one message or enum: its name, then its fields or values.
    init(_ text: String, choices: String) {
        let rows = Self.rows(text)
        var places: [String: Int] = [:]
        for (place, row) in rows.enumerated() { places[row[0]] = place }
        self.places = places
        let names = Dictionary(uniqueKeysWithValues: Self.rows(choices).map { ($0[0], Array($0.dropFirst())) })
        messages = rows.map { row in
            var form = MessageForm(name: row[0])
            for word in row.dropFirst() { form.add(Self.field(word, places, names)) }
            return form
        }
    }

    private static func rows(_ text: String) -> [[String]] {
        text.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
    }

    /// Parses a field description such as `name=3:KeyValue*`.
    private static func field(
        _ word: String, _ places: [String: Int], _ choices: [String: [String]]
    ) -> MessageForm.Field {
        let parts = word.split { "=:*?".contains($0) }.map(String.init)
        guard parts.count == 3, let number = UInt32(parts[1]), let kind = kind(parts[2], places, choices) else {
            preconditionFailure("the table of messages has a wrong field: \(word)")
        }
        return MessageForm.Field(
            name: parts[0], number: number, kind: kind, isRepeated: word.hasSuffix("*"),
            isAlternative: word.hasSuffix("?"), label: Array("\"\(parts[0])\":".utf8))
    }

    private static func kind(
        _ name: String, _ places: [String: Int], _ choices: [String: [String]]
    ) -> MessageForm.Kind? {
        switch name {
        case "bytes": .bytes
        case "string": .string
        case "bool": .bool
        case "int64": .int64
        case "uint64": .uint64
        case "uint32": .uint32
        default: choices[name].map { .choice($0) } ?? places[name].map { .message($0) }
        }
    }

    func message(_ name: String) -> MessageForm { places[name].map { messages[$0] } ?? MessageForm(name: name) }
}
