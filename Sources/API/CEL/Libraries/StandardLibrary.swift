// CEL's standard functions and operators.

enum StandardLibrary {
    private static let a = CELType.parameter(0)
    private static let b = CELType.parameter(1)

    static let overloads: [Overload] = [logic, arithmetic, orders, containers, sizes, texts, conversions].flatMap { $0 }

    private static func operation(
        _ function: String, _ id: String, _ parameters: [CELType], _ result: CELType, price: Price = .unit
    ) -> Overload {
        Overload(function, id, parameters, result, price: price, .planned)
    }

    private static let logic: [Overload] = [
        operation(Operator.conditional, "conditional", [.bool, a, a], a),
        operation(Operator.and, "logical_and", [.bool, .bool], .bool),
        operation(Operator.or, "logical_or", [.bool, .bool], .bool),
        operation(Operator.not, "logical_not", [.bool], .bool),
        operation(Operator.notStrictlyFalse, "not_strictly_false", [.bool], .bool),
        operation(Operator.equals, "equals", [a, a], .bool),
        operation(Operator.notEquals, "not_equals", [a, a], .bool)
    ]

    private static let arithmetic: [Overload] = {
        let names: [(type: CELType, name: String)] = [(.double, "double"), (.int, "int64"), (.uint, "uint64")]
        func same(_ function: String, _ verb: String, _ types: [(type: CELType, name: String)]) -> [Overload] {
            types.map { operation(function, "\(verb)_\($0.name)", [$0.type, $0.type], $0.type) }
        }
        let time = CELType.timestamp
        let length = CELType.duration
        var all: [Overload] = [
            operation(Operator.add, "add_bytes", [.bytes, .bytes], .bytes, price: .joinedText),
            operation(Operator.add, "add_duration_duration", [length, length], length),
            operation(Operator.add, "add_duration_timestamp", [length, time], time),
            operation(Operator.add, "add_timestamp_duration", [time, length], time),
            operation(Operator.add, "add_list", [.list(a), .list(a)], .list(a), price: .joinedList),
            operation(Operator.add, "add_string", [.string, .string], .string, price: .joinedText),
            operation(Operator.subtract, "subtract_duration_duration", [length, length], length),
            operation(Operator.subtract, "subtract_timestamp_duration", [time, length], time),
            operation(Operator.subtract, "subtract_timestamp_timestamp", [time, time], length),
            operation(Operator.negate, "negate_double", [.double], .double),
            operation(Operator.negate, "negate_int64", [.int], .int)
        ]
        all += same(Operator.add, "add", names)
        all += same(Operator.subtract, "subtract", names)
        all += same(Operator.multiply, "multiply", names)
        all += same(Operator.divide, "divide", names)
        all += same(Operator.modulo, "modulo", Array(names.dropFirst()))
        return all
    }()

    private static let orders: [Overload] = {
        let numbers: [CELType] = [.int, .uint, .double]
        let others: [CELType] = [.bool, .string, .bytes, .timestamp, .duration]
        var pairs: [(CELType, CELType)] = numbers.flatMap { left in numbers.map { (left, $0) } }
        pairs += others.map { ($0, $0) }
        let functions: [(String, String)] = [
            (Operator.less, "less"), (Operator.lessEquals, "less_equals"), (Operator.greater, "greater"),
            (Operator.greaterEquals, "greater_equals")
        ]
        return functions.flatMap { function, verb in
            pairs.map { left, right -> Overload in
                let isText = left == .string || left == .bytes
                let id = "\(verb)_\(left.name)_\(right.name)"
                return operation(function, id, [left, right], .bool, price: isText ? .textOrder : .unit)
            }
        }
    }()

    private static let containers: [Overload] = [
        operation(Operator.index, "index_list", [.list(a), .int], a),
        operation(Operator.index, "index_map", [.map(a, b), a], b),
        operation(Operator.in, "in_list", [a, .list(a)], .bool, price: .membership),
        operation(Operator.in, "in_map", [a, .map(a, b)], .bool)
    ]

    private static let sizes: [Overload] = {
        let types: [CELType] = [.string, .bytes, .list(a), .map(a, b)]
        let body = Overload.Body.one { frame, value in
            if case .string(let text) = value { try frame.budget.take(text.utf8.count >> 3) }
            return .int(Int64(value.sizeForCost))
        }
        return types.flatMap { type -> [Overload] in
            [
                Overload("size", "size_\(type.name)", [type], .int, body),
                Overload("size", "\(type.name)_size", isMember: true, [type], .int, body)
            ]
        }
    }()

    private static func test(
        _ function: String, price: Price, _ body: @escaping @Sendable (String, String) -> Bool
    ) -> Overload {
        .member(
            function, "\(function)_string", [.string, .string], .bool, price: price,
            .two { frame, text, part in
                guard case (.string(let text), .string(let part)) = (text, part) else {
                    throw CELFailure.noSuchOverload
                }
                return .bool(body(text, part))
            })
    }

    private static let texts: [Overload] = [
        test("startsWith", price: .affix) { $0.utf8.starts(with: $1.utf8) },
        test("endsWith", price: .affix) { $0.utf8.suffix($1.utf8.count).elementsEqual($1.utf8) },
        test("contains", price: .contains) { TextSearch.first($1, in: $0) != nil },
        Overload("matches", "matches", [.string, .string], .bool, price: .unit, matches),
        .member("matches", "matches_string", [.string, .string], .bool, price: .matches, matches)
    ]

    private static let matches = Overload.Body.pattern { frame, pattern, arguments in
        guard case .string(let text) = arguments[0] else { throw CELFailure.noSuchOverload }
        return .bool(try pattern.matches(text, &frame.budget))
    }

    private static let conversions: [Overload] = {
        let kinds: [(type: CELType, sources: [CELType])] = [
            (.bool, [.bool, .string]), (.bytes, [.bytes, .string]), (.double, [.double, .int, .string, .uint]),
            (.duration, [.duration, .int, .string]), (.int, [.int, .double, .duration, .string, .timestamp, .uint]),
            (.string, [.string, .bool, .bytes, .double, .duration, .int, .timestamp, .uint]),
            (.timestamp, [.timestamp, .int, .string]), (.uint, [.uint, .double, .int, .string])
        ]
        let identity = Overload.Body.one { _, value in value }
        var all: [Overload] = kinds.flatMap { type, sources in
            sources.map { source -> Overload in
                let function = type.description
                let price: Price =
                    switch (source, type) {
                    case (.string, .bytes): .textToBytes
                    case (.bytes, .string): .bytesToText
                    default: .unit
                    }
                let body = source == type ? identity : .one { _, value in try Conversion.convert(value, to: type) }
                return Overload(function, "\(source.description)_to_\(function)", [source], type, price: price, body)
            }
        }
        all.append(Overload("type", "type", [a], .type(a), .one { _, value in .type(value.runtimeType) }))
        all.append(Overload("dyn", "to_dyn", [a], .dynamic, identity))
        return all
    }()
}

/// Substring search. Positions are byte offsets.
enum TextSearch {
    /// The byte offset of the first match at or after `start`.
    static func first(_ part: String, in text: String, from start: Int = 0) -> Int? {
        var text = text
        var part = part
        return text.withUTF8 { bytes in
            part.withUTF8 { wanted in first(wanted, in: bytes, from: start) }
        }
    }

    /// A naive search. It takes linear time on average, and the product of both sizes in the worst case.
    private static func first(
        _ part: UnsafeBufferPointer<UInt8>, in text: UnsafeBufferPointer<UInt8>, from start: Int
    ) -> Int? {
        guard let head = part.first else { return start <= text.count ? start : nil }
        var at = start
        while at + part.count <= text.count {
            if text[at] == head, text[at..<(at + part.count)].elementsEqual(part) { return at }
            at += 1
        }
        return nil
    }
}
