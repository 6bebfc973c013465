// CEL's standard functions and operators.
//
// An overload lists the function's name, cel-go's overload ID, the parameter types, the result type and the body.
// `.member` makes a method, whose first parameter is the receiver. A body's first parameter is the `Frame`, the state
// of the evaluation; the call's arguments follow. `frame.budget` limits the elementary steps of an evaluation,
// independently of its cost.

enum StandardLibrary {
    /// The type parameters of the generic overloads.
    private static let typeA = CELType.parameter(0)
    private static let typeB = CELType.parameter(1)

    static let overloads: [Overload] = [
        logicOverloads, arithmeticOverloads, orderingOverloads, containerOverloads, sizeOverloads, stringOverloads,
        conversionOverloads
    ].flatMap { $0 }

    /// An overload with only a signature (`.builtIn`), because `Planner` compiles operators itself.
    private static func operatorOverload(
        _ function: String, _ id: String, _ parameters: [CELType], _ result: CELType, costFormula: CostFormula = .unit
    ) -> Overload {
        Overload(function, id, parameters, result, costFormula: costFormula, .builtIn)
    }

    private static let logicOverloads: [Overload] = [
        operatorOverload(Operator.conditional, "conditional", [.bool, typeA, typeA], typeA),
        operatorOverload(Operator.and, "logical_and", [.bool, .bool], .bool),
        operatorOverload(Operator.or, "logical_or", [.bool, .bool], .bool),
        operatorOverload(Operator.not, "logical_not", [.bool], .bool),
        // An internal function: the loop condition of the macros `all` and `exists`.
        operatorOverload(Operator.notStrictlyFalse, "not_strictly_false", [.bool], .bool),
        operatorOverload(Operator.equals, "equals", [typeA, typeA], .bool),
        operatorOverload(Operator.notEquals, "not_equals", [typeA, typeA], .bool)
    ]

    private static let arithmeticOverloads: [Overload] = {
        let numericTypes: [(type: CELType, name: String)] = [(.double, "double"), (.int, "int64"), (.uint, "uint64")]
        func sameTypeOverloads(
            _ function: String, _ idPrefix: String, _ types: [(type: CELType, name: String)]
        ) -> [Overload] {
            types.map { operatorOverload(function, "\(idPrefix)_\($0.name)", [$0.type, $0.type], $0.type) }
        }
        let timestamp = CELType.timestamp
        let duration = CELType.duration
        var all: [Overload] = [
            operatorOverload(Operator.add, "add_bytes", [.bytes, .bytes], .bytes, costFormula: .stringConcatenation),
            operatorOverload(Operator.add, "add_duration_duration", [duration, duration], duration),
            operatorOverload(Operator.add, "add_duration_timestamp", [duration, timestamp], timestamp),
            operatorOverload(Operator.add, "add_timestamp_duration", [timestamp, duration], timestamp),
            operatorOverload(
                Operator.add, "add_list", [.list(typeA), .list(typeA)], .list(typeA), costFormula: .listConcatenation),
            operatorOverload(
                Operator.add, "add_string", [.string, .string], .string, costFormula: .stringConcatenation),
            operatorOverload(Operator.subtract, "subtract_duration_duration", [duration, duration], duration),
            operatorOverload(Operator.subtract, "subtract_timestamp_duration", [timestamp, duration], timestamp),
            operatorOverload(Operator.subtract, "subtract_timestamp_timestamp", [timestamp, timestamp], duration),
            operatorOverload(Operator.negate, "negate_double", [.double], .double),
            operatorOverload(Operator.negate, "negate_int64", [.int], .int)
        ]
        all += sameTypeOverloads(Operator.add, "add", numericTypes)
        all += sameTypeOverloads(Operator.subtract, "subtract", numericTypes)
        all += sameTypeOverloads(Operator.multiply, "multiply", numericTypes)
        all += sameTypeOverloads(Operator.divide, "divide", numericTypes)
        // `%` is not defined for `double`, the first type.
        all += sameTypeOverloads(Operator.modulo, "modulo", Array(numericTypes.dropFirst()))
        return all
    }()

    private static let orderingOverloads: [Overload] = {
        let numbers: [CELType] = [.int, .uint, .double]
        let others: [CELType] = [.bool, .string, .bytes, .timestamp, .duration]
        var pairs: [(CELType, CELType)] = numbers.flatMap { left in numbers.map { (left, $0) } }
        pairs += others.map { ($0, $0) }
        let functions: [(String, String)] = [
            (Operator.less, "less"), (Operator.lessEquals, "less_equals"), (Operator.greater, "greater"),
            (Operator.greaterEquals, "greater_equals")
        ]
        return functions.flatMap { function, idPrefix in
            pairs.map { left, right -> Overload in
                let isString = left == .string || left == .bytes
                let id = "\(idPrefix)_\(left.name)_\(right.name)"
                return operatorOverload(
                    function, id, [left, right], .bool, costFormula: isString ? .stringComparison : .unit)
            }
        }
    }()

    private static let containerOverloads: [Overload] = [
        operatorOverload(Operator.index, "index_list", [.list(typeA), .int], typeA),
        operatorOverload(Operator.index, "index_map", [.map(typeA, typeB), typeA], typeB),
        operatorOverload(Operator.in, "in_list", [typeA, .list(typeA)], .bool, costFormula: .membership),
        operatorOverload(Operator.in, "in_map", [typeA, .map(typeA, typeB)], .bool)
    ]

    private static let sizeOverloads: [Overload] = {
        let types: [CELType] = [.string, .bytes, .list(typeA), .map(typeA, typeB)]
        let body = Overload.Body.unary { frame, value in
            // Counting the characters takes one step per 8 bytes.
            if case .string(let text) = value { try frame.budget.consume(text.utf8.count >> 3) }
            return .int(Int64(value.sizeForCost))
        }
        return types.flatMap { type -> [Overload] in
            [
                Overload("size", "size_\(type.name)", [type], .int, body),
                Overload("size", "\(type.name)_size", isMember: true, [type], .int, body)
            ]
        }
    }()

    private static func stringPredicate(
        _ function: String, costFormula: CostFormula, _ body: @escaping @Sendable (String, String) -> Bool
    ) -> Overload {
        .member(
            function, "\(function)_string", [.string, .string], .bool, costFormula: costFormula,
            .binary { frame, text, part in
                guard case (.string(let text), .string(let part)) = (text, part) else {
                    throw CELFailure.noSuchOverload
                }
                return .bool(body(text, part))
            })
    }

    private static let stringOverloads: [Overload] = [
        stringPredicate("startsWith", costFormula: .prefixOrSuffix) { $0.utf8.starts(with: $1.utf8) },
        stringPredicate("endsWith", costFormula: .prefixOrSuffix) {
            $0.utf8.suffix($1.utf8.count).elementsEqual($1.utf8)
        },
        stringPredicate("contains", costFormula: .contains) { StringSearch.first($1, in: $0) != nil },
        // As in Kubernetes, only the method's cost depends on the sizes of the text and the pattern.
        Overload("matches", "matches", [.string, .string], .bool, costFormula: .unit, matchesBody),
        .member("matches", "matches_string", [.string, .string], .bool, costFormula: .matches, matchesBody)
    ]

    private static let matchesBody = Overload.Body.pattern { frame, pattern, arguments in
        guard case .string(let text) = arguments[0] else { throw CELFailure.noSuchOverload }
        return .bool(try pattern.matches(text, &frame.budget))
    }

    private static let conversionOverloads: [Overload] = {
        let targets: [(type: CELType, sources: [CELType])] = [
            (.bool, [.bool, .string]), (.bytes, [.bytes, .string]), (.double, [.double, .int, .string, .uint]),
            (.duration, [.duration, .int, .string]), (.int, [.int, .double, .duration, .string, .timestamp, .uint]),
            (.string, [.string, .bool, .bytes, .double, .duration, .int, .timestamp, .uint]),
            (.timestamp, [.timestamp, .int, .string]), (.uint, [.uint, .double, .int, .string])
        ]
        let identity = Overload.Body.unary { _, value in value }
        var all: [Overload] = targets.flatMap { type, sources in
            sources.map { source -> Overload in
                let function = type.description
                let costFormula: CostFormula =
                    switch (source, type) {
                    case (.string, .bytes): .stringToBytes
                    case (.bytes, .string): .bytesToString
                    default: .unit
                    }
                let body = source == type ? identity : .unary { _, value in try Conversion.convert(value, to: type) }
                return Overload(
                    function, "\(source.description)_to_\(function)", [source], type, costFormula: costFormula, body)
            }
        }
        all.append(Overload("type", "type", [typeA], .type(typeA), .unary { _, value in .type(value.runtimeType) }))
        all.append(Overload("dyn", "to_dyn", [typeA], .dynamic, identity))
        return all
    }()
}

/// Substring search in linear time.
enum StringSearch {
    /// The byte offset of the first match at or after `start`.
    static func first(_ part: String, in text: String, from start: Int = 0) -> Int? {
        guard start + part.utf8.count <= text.utf8.count else { return nil }
        var text = text
        let needle = Array(part.utf8)
        return text.withUTF8 { bytes in offset(of: needle, in: bytes[start...]) }.map { start + $0 }
    }

    /// The number of elements before the first match, by the algorithm of Knuth, Morris and Pratt.
    static func offset<Element: Equatable>(of part: [Element], in text: some Sequence<Element>) -> Int? {
        if part.isEmpty { return 0 }
        // For each prefix of `part`, the length of the longest shorter prefix with which it ends.
        var fallbacks = [Int](repeating: 0, count: part.count)
        var length = 0
        for index in 1..<part.count {
            while length > 0, part[index] != part[length] { length = fallbacks[length - 1] }
            if part[index] == part[length] { length += 1 }
            fallbacks[index] = length
        }
        length = 0
        for (index, element) in text.enumerated() {
            while length > 0, element != part[length] { length = fallbacks[length - 1] }
            if element == part[length] { length += 1 }
            if length == part.count { return index + 1 - length }
        }
        return nil
    }
}
