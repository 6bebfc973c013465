// The CEL regular-expression functions `find` and `findAll`. `Overload.member` describes the arguments, and
// `costFormula` gives the cost of a call.

enum PatternLibrary {
    static let overloads: [Overload] = [
        .member(
            "find", "string_find_string", [.string, .string], .string, costFormula: .search,
            .pattern {
                frame, pattern, arguments in
                let text = try StringLibrary.string(arguments[0])
                guard let range = try pattern.first(in: text, &frame.budget) else { return .string("") }
                return .string(String(decoding: Array(text.utf8)[range], as: UTF8.self))
            }),
        .member(
            "findAll", "string_find_all_string", [.string, .string], .list(.string), costFormula: .search,
            .pattern {
                frame, pattern, arguments in
                try findAll(pattern, arguments[0], limit: .max, &frame)
            }),
        .member(
            "findAll", "string_find_all_string_int", [.string, .string, .int], .list(.string), costFormula: .search,
            .pattern { frame, pattern, arguments in
                guard case .int(let limit) = arguments[2] else { throw CELFailure.noSuchOverload }
                return try findAll(pattern, arguments[0], limit: limit < 0 ? .max : Int(limit), &frame)
            })
    ]

    private static func findAll(
        _ pattern: Pattern, _ text: CELValue, limit: Int, _ frame: inout Frame
    ) throws(CELFailure) -> CELValue {
        let matches = try pattern.all(in: try StringLibrary.string(text), limit: limit, &frame.budget)
        return .list(.values(matches.map(CELValue.string)))
    }
}
