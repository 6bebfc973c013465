// The CEL library for optional values (`a.?b.orValue(1)`), and `cel.@mapInsert`, the internal function with which the
// macros `transformMap` and `transformMapEntry` are type-checked.
//
// An overload lists the function's name, cel-go's overload ID, the parameter types, the result type and the body.
// `.member` makes a method, whose first parameter is the receiver. A body's first parameter is the `Frame`, the state
// of the evaluation; the call's arguments follow. A `.builtIn` overload has only a signature, because `Planner`
// compiles such calls itself.

enum OptionalLibrary {
    /// The type parameters of the generic overloads.
    private static let typeA = CELType.parameter(0)
    private static let typeB = CELType.parameter(1)
    private static let optionalA = CELType.optional(typeA)

    static func wrappedValue(_ value: CELValue) throws(CELFailure) -> CELValue? {
        guard case .optional(let inner) = value else { throw .noSuchOverload }
        return inner
    }

    static let overloads: [Overload] = [
        Overload("optional.of", "optional_of", [typeA], optionalA, .unary { _, value in .optional(value) }),
        Overload(
            "optional.ofNonZeroValue", "optional_ofNonZeroValue", [typeA], optionalA,
            .unary { _, value in
                .optional(value.isZero ? nil : value)
            }),
        Overload("optional.none", "optional_none", [], optionalA, .nullary { .optional(nil) }),
        .member(
            "value", "optional_value", [optionalA], typeA,
            .unary { _, value in
                guard let inner = try wrappedValue(value) else { throw CELFailure("optional.none() dereference") }
                return inner
            }),
        .member(
            "hasValue", "optional_hasValue", [optionalA], .bool,
            .unary { _, value in
                .bool(try wrappedValue(value) != nil)
            }),
        .member("or", "optional_or_optional", [optionalA, optionalA], optionalA, .builtIn),
        .member("orValue", "optional_orValue_value", [optionalA, typeA], typeA, .builtIn),
        Overload(
            "optional.unwrap", "optional_unwrap", [.list(optionalA)], .list(typeA),
            .unary { _, list in try unwrap(list) }),
        .member(
            "unwrapOpt", "optional_unwrapOpt", [.list(optionalA)], .list(typeA), .unary { _, list in try unwrap(list) }),
        Overload(Operator.optionalSelect, "select_optional_field", [.dynamic, .string], optionalA, .builtIn),
        Overload(Operator.optionalIndex, "list_optindex_optional_int", [.list(typeA), .int], optionalA, .builtIn),
        Overload(
            Operator.optionalIndex, "optional_list_optindex_optional_int", [.optional(.list(typeA)), .int], optionalA,
            .builtIn),
        Overload(
            Operator.optionalIndex, "map_optindex_optional_value", [.map(typeA, typeB), typeA], .optional(typeB),
            .builtIn),
        Overload(
            Operator.optionalIndex, "optional_map_optindex_optional_value", [.optional(.map(typeA, typeB)), typeA],
            .optional(typeB),
            .builtIn),
        Overload(Operator.index, "optional_list_index_int", [.optional(.list(typeA)), .int], optionalA, .builtIn),
        Overload(
            Operator.index, "optional_map_index_value", [.optional(.map(typeA, typeB)), typeA], .optional(typeB),
            .builtIn),
        Overload(
            "cel.@mapInsert", "@mapInsert_map_key_value", [.map(typeA, typeB), typeA, typeB], .map(typeA, typeB),
            .builtIn),
        Overload(
            "cel.@mapInsert", "@mapInsert_map_map", [.map(typeA, typeB), .map(typeA, typeB)], .map(typeA, typeB),
            .builtIn)
    ]

    private static func unwrap(_ list: CELValue) throws(CELFailure) -> CELValue {
        var values: [CELValue] = []
        for value in try ListLibrary.list(list).allElements() {
            guard case .optional(let inner) = value else {
                throw CELFailure("value \(value.plainText) is not optional")
            }
            if let inner { values.append(inner) }
        }
        return .list(.values(values))
    }
}
