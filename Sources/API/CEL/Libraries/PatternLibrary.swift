// The CEL regular-expression functions `text.find(pattern)` and `text.findAll(pattern[, limit])`.
//
// An overload lists the function's name, cel-go's overload ID, the parameter types, the result type and the body.
// `.member` makes a method, whose first parameter is the receiver. A body gets the state of the evaluation, the
// compiled pattern, and all arguments beginning with the text. `frame.budget` limits the elementary steps of an
// evaluation, independently of its cost.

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
