// CEL string functions: `trim`, `split`, `substring`, `format` and others. Positions count characters, not bytes.
//
// An overload lists the function's name, cel-go's overload ID, the parameter types, the result type and the body.
// `.member` makes a method, whose first parameter is the receiver. In a body, `$0` is the `Frame`, the state of the
// evaluation, and `$1` and `$2` are the call's arguments. In a `.variadic` body, `$1` is the array of all arguments,
// beginning with the receiver.
//
// `frame.budget` limits the elementary steps of an evaluation, independently of its cost. `.interrupted` is the error
// for exceeding it, and also for a result larger than `CELLimits.resultMax`.

enum StringLibrary {
    static let overloads: [Overload] = [positionOverloads, transformOverloads, splitAndJoinOverloads, formatOverloads]
        .flatMap { $0 }

    private static let formatOverloads: [Overload] = [
        Overload(
            "strings.quote", "strings_quote", [.string], .string, costFormula: .quote,
            .unary { _, text in
                .string(quote(try string(text)))
            }),
        .member(
            "format", "string_format", [.string, .list(.dynamic)], .string, costFormula: .format,
            .binary { _, text, list in
                guard case .list(let arguments) = list else { throw CELFailure.noSuchOverload }
                return .string(try StringFormat.format(try string(text), try arguments.allElements()))
            })
    ]

    static func string(_ value: CELValue) throws(CELFailure) -> String {
        guard case .string(let text) = value else { throw .noSuchOverload }
        return text
    }

    private static func int(_ value: CELValue) throws(CELFailure) -> Int {
        guard case .int(let number) = value else { throw .noSuchOverload }
        return Int(number)
    }

    /// The characters of a text. Each byte counts as a step of the evaluation.
    private static func scalars(_ value: CELValue, _ frame: inout Frame) throws(CELFailure) -> [Unicode.Scalar] {
        let text = try string(value)
        try frame.budget.consume(text.utf8.count)
        return Array(text.unicodeScalars)
    }

    private static func stringValue(_ scalars: some Sequence<Unicode.Scalar>) -> CELValue {
        var view = String.UnicodeScalarView()
        view.append(contentsOf: scalars)
        return .string(String(view))
    }

    private static func outOfRange(_ index: Int) -> CELFailure { CELFailure("index out of range: \(index)") }

    private static let positionOverloads: [Overload] = [
        .member(
            "charAt", "string_char_at_int", [.string, .int], .string,
            .binary { frame, text, index in
                let scalars = try scalars(text, &frame)
                let index = try int(index)
                guard (0...scalars.count).contains(index) else { throw outOfRange(index) }
                return Self.stringValue(scalars[index...].prefix(1))
            }),
        .member(
            "indexOf", "string_index_of_string", [.string, .string], .int, costFormula: .traversal,
            .binary {
                .int(Int64(try indexOf($1, $2, from: 0, &$0)))
            }),
        .member(
            "indexOf", "string_index_of_string_int", [.string, .string, .int], .int, costFormula: .traversal,
            .variadic {
                // `text.indexOf(part, start)`
                .int(Int64(try indexOf($1[0], $1[1], from: try int($1[2]), &$0)))
            }),
        .member(
            "lastIndexOf", "string_last_index_of_string", [.string, .string], .int, costFormula: .traversal,
            .binary {
                .int(Int64(try lastIndexOf($1, $2, from: nil, &$0)))
            }),
        .member(
            "lastIndexOf", "string_last_index_of_string_int", [.string, .string, .int], .int, costFormula: .traversal,
            .variadic {
                // `text.lastIndexOf(part, start)`
                .int(Int64(try lastIndexOf($1[0], $1[1], from: try int($1[2]), &$0)))
            }),
        .member(
            "substring", "string_substring_int", [.string, .int], .string,
            costFormula: .stringScan(passes: 1, keepsSize: true),
            .binary {
                frame, text, start in
                let scalars = try scalars(text, &frame)
                let start = try int(start)
                guard (0...scalars.count).contains(start) else { throw outOfRange(start) }
                return Self.stringValue(scalars[start...])
            }),
        .member(
            "substring", "string_substring_int_int", [.string, .int, .int], .string,
            costFormula: .stringScan(passes: 1, keepsSize: true),
            .variadic { frame, arguments in
                let scalars = try scalars(arguments[0], &frame)
                let (start, end) = (try int(arguments[1]), try int(arguments[2]))
                if start > end { throw CELFailure("invalid substring range. start: \(start), end: \(end)") }
                for index in [start, end] where !(0...scalars.count).contains(index) { throw outOfRange(index) }
                return Self.stringValue(scalars[start..<end])
            })
    ]

    /// The position of the first `part` that begins at or after `start`; -1 if there is none.
    private static func indexOf(
        _ text: CELValue, _ part: CELValue, from start: Int, _ frame: inout Frame
    ) throws(CELFailure) -> Int {
        let needle = try scalars(part, &frame)
        if needle.isEmpty { return start }
        if start < 0 { throw outOfRange(start) }
        let scalars = try scalars(text, &frame)
        guard start < scalars.count, needle.count <= scalars.count else { return -1 }
        guard let offset = StringSearch.offset(of: needle, in: scalars[start...]) else { return -1 }
        return start + offset
    }

    /// The position of the last `part` that begins at or before `start`; -1 if there is none. A nil `start` searches
    /// the whole text.
    private static func lastIndexOf(
        _ text: CELValue, _ part: CELValue, from start: Int?, _ frame: inout Frame
    ) throws(CELFailure) -> Int {
        let needle = try scalars(part, &frame)
        let scalars = try scalars(text, &frame)
        if needle.isEmpty { return start ?? scalars.count }
        let lastStart = start ?? max(0, scalars.count - 1)
        if lastStart < 0 { throw outOfRange(lastStart) }
        guard lastStart < scalars.count, needle.count <= scalars.count else { return -1 }
        let end = min(lastStart + needle.count, scalars.count)
        let backwards = scalars[..<end].reversed()
        guard let offset = StringSearch.offset(of: Array(needle.reversed()), in: backwards) else { return -1 }
        return end - offset - needle.count
    }

    private static func transformOverload(
        _ function: String, _ id: String, _ body: @escaping @Sendable (String) -> String
    ) -> Overload {
        .member(
            function, id, [.string], .string, costFormula: .stringScan(passes: 1, keepsSize: true),
            .unary { _, text in
                .string(body(try string(text)))
            })
    }

    private static func mapBytes(_ text: String, _ change: (UInt8) -> UInt8) -> String {
        String(decoding: text.utf8.map(change), as: UTF8.self)
    }

    /// The bit in which the lowercase and uppercase forms of an ASCII letter differ.
    private static let asciiCaseBit: UInt8 = 0x20

    private static let transformOverloads: [Overload] = [
        transformOverload("lowerAscii", "string_lower_ascii") {
            mapBytes($0) { $0.isASCIIUppercase ? $0 | asciiCaseBit : $0 }
        },
        transformOverload("upperAscii", "string_upper_ascii") {
            mapBytes($0) { $0.isASCIILowercase ? $0 & ~asciiCaseBit : $0 }
        },
        transformOverload("trim", "string_trim") { text in
            let isSpace = { (scalar: Unicode.Scalar) in scalar.properties.isWhitespace }
            let rest = text.unicodeScalars.drop(while: isSpace)
            guard let last = rest.lastIndex(where: { !isSpace($0) }) else { return "" }
            return String(Substring(rest[...last]))
        },
        .member(
            "replace", "string_replace_string_string", [.string, .string, .string], .string, costFormula: .replace,
            .variadic {
                // `text.replace(old, new)`; the next overload adds a limit.
                .string(try replace($1, limit: -1, &$0))
            }),
        .member(
            "replace", "string_replace_string_string_int", [.string, .string, .string, .int], .string,
            costFormula: .replace,
            .variadic { .string(try replace($1, limit: try int($1[3]), &$0)) })
    ]

    /// Replaces at most `limit` occurrences; a negative limit means all. It splits at the old text and joins with the
    /// new.
    private static func replace(
        _ arguments: [CELValue], limit: Int, _ frame: inout Frame
    ) throws(CELFailure) -> String {
        let (text, old, new) = (try string(arguments[0]), try string(arguments[1]), try string(arguments[2]))
        // `Int.max` wraps around to a negative number, which also means no limit.
        let pieceLimit = limit < 0 ? -1 : limit &+ 1
        let pieces = try split(text, old, limit: pieceLimit, &frame)
        // An empty search string matches before each character and at the end.
        let parts = old.isEmpty && limit != 0 ? splitAtEmptyMatches(text, limit) : pieces
        let length = text.utf8.count + parts.count * new.utf8.count
        if length > CELLimits.resultMax { throw .interrupted }
        try frame.budget.consume(length)
        return parts.joined(separator: new)
    }

    /// Splits a string at the first `limit` matches of the empty string, or at all of them if `limit` is negative.
    private static func splitAtEmptyMatches(_ text: String, _ limit: Int) -> [String] {
        var parts = [""]
        for scalar in text.unicodeScalars {
            if limit < 0 || parts.count <= limit {
                parts.append(String(scalar))
            } else {
                parts[parts.count - 1].unicodeScalars.append(scalar)
            }
        }
        if limit < 0 || parts.count <= limit { parts.append("") }
        return parts
    }

    /// Go's `SplitN`: returns at most `limit` pieces; 0 gives none, a negative limit means no limit.
    static func split(
        _ text: String, _ separator: String, limit: Int, _ frame: inout Frame
    ) throws(CELFailure) -> [String] {
        if limit == 0 { return [] }
        try frame.budget.consume(text.utf8.count)
        let partsMax = limit < 0 ? Int.max : limit
        if separator.isEmpty {
            let scalars = Array(text.unicodeScalars)
            if scalars.count <= partsMax { return scalars.map { String($0) } }
            guard case .string(let rest) = Self.stringValue(scalars[(partsMax - 1)...]) else { return [] }
            return scalars.prefix(partsMax - 1).map { String($0) } + [rest]
        }
        var parts: [String] = []
        let bytes = Array(text.utf8)
        var start = 0
        while parts.count < partsMax - 1, let position = StringSearch.first(separator, in: text, from: start) {
            parts.append(String(decoding: bytes[start..<position], as: UTF8.self))
            start = position + separator.utf8.count
        }
        return parts + [String(decoding: bytes[start...], as: UTF8.self)]
    }

    private static func listOfStrings(_ parts: [String]) -> CELValue { .list(.values(parts.map(CELValue.string))) }

    private static let splitAndJoinOverloads: [Overload] = [
        .member(
            "split", "string_split_string", [.string, .string], .list(.string), costFormula: .split,
            .binary {
                listOfStrings(try split(try string($1), try string($2), limit: -1, &$0))
            }),
        .member(
            "split", "string_split_string_int", [.string, .string, .int], .list(.string), costFormula: .split,
            .variadic {
                // `text.split(separator, limit)`
                listOfStrings(try split(try string($1[0]), try string($1[1]), limit: try int($1[2]), &$0))
            }),
        .member("join", "list_join", [.list(.string)], .string, costFormula: .join, .unary { try join($1, "", &$0) }),
        .member(
            "join", "list_join_string", [.list(.string), .string], .string, costFormula: .join,
            .binary {
                try join($1, try string($2), &$0)
            })
    ]

    private static func join(
        _ list: CELValue, _ separator: String, _ frame: inout Frame
    ) throws(CELFailure) -> CELValue {
        guard case .list(let list) = list else { throw .noSuchOverload }
        var joined = ""
        for index in 0..<list.count {
            let element = try list.element(index)
            guard case .string(let text) = element else {
                throw CELFailure("join: invalid input: \(element.plainText)")
            }
            if index > 0 { joined += separator }
            joined += text
            if joined.utf8.count > CELLimits.resultMax { throw .interrupted }
        }
        try frame.budget.consume(joined.utf8.count)
        return .string(joined)
    }

    private static func quote(_ text: String) -> String {
        let escapes: [Unicode.Scalar: String] = [
            "\u{07}": "\\a", "\u{08}": "\\b", "\u{0C}": "\\f", "\n": "\\n", "\r": "\\r", "\t": "\\t", "\u{0B}": "\\v",
            "\\": "\\\\", "\"": "\\\""
        ]
        return "\"" + text.unicodeScalars.map { escapes[$0] ?? String($0) }.joined() + "\""
    }
}
