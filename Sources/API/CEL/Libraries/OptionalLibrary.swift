// The CEL library for optional values (`a.?b.orValue(1)`), and the overloads under which the macros `transformMap` and
// `transformMapEntry` are checked.

enum OptionalLibrary {
    private static let a = CELType.parameter(0)
    private static let b = CELType.parameter(1)
    private static let optional = CELType.optional(a)

    static func optional(_ value: CELValue) throws(CELFailure) -> CELValue? {
        guard case .optional(let inner) = value else { throw .noSuchOverload }
        return inner
    }

    static let overloads: [Overload] = [
        Overload("optional.of", "optional_of", [a], optional, .one { _, value in .optional(value) }),
        Overload(
            "optional.ofNonZeroValue", "optional_ofNonZeroValue", [a], optional,
            .one { _, value in
                .optional(value.isZero ? nil : value)
            }),
        Overload("optional.none", "optional_none", [], optional, .none { .optional(nil) }),
        .member(
            "value", "optional_value", [optional], a,
            .one { _, value in
                guard let inner = try optional(value) else { throw CELFailure("optional.none() dereference") }
                return inner
            }),
        .member(
            "hasValue", "optional_hasValue", [optional], .bool,
            .one { _, value in
                .bool(try optional(value) != nil)
            }),
        .member("or", "optional_or_optional", [optional, optional], optional, .planned),
        .member("orValue", "optional_orValue_value", [optional, a], a, .planned),
        Overload(
            "optional.unwrap", "optional_unwrap", [.list(optional)], .list(a), .one { _, list in try unwrap(list) }),
        .member("unwrapOpt", "optional_unwrapOpt", [.list(optional)], .list(a), .one { _, list in try unwrap(list) }),
        Overload(Operator.optionalSelect, "select_optional_field", [.dynamic, .string], optional, .planned),
        Overload(Operator.optionalIndex, "list_optindex_optional_int", [.list(a), .int], optional, .planned),
        Overload(
            Operator.optionalIndex, "optional_list_optindex_optional_int", [.optional(.list(a)), .int], optional,
            .planned),
        Overload(Operator.optionalIndex, "map_optindex_optional_value", [.map(a, b), a], .optional(b), .planned),
        Overload(
            Operator.optionalIndex, "optional_map_optindex_optional_value", [.optional(.map(a, b)), a], .optional(b),
            .planned),
        Overload(Operator.index, "optional_list_index_int", [.optional(.list(a)), .int], optional, .planned),
        Overload(Operator.index, "optional_map_index_value", [.optional(.map(a, b)), a], .optional(b), .planned),
        Overload("cel.@mapInsert", "@mapInsert_map_key_value", [.map(a, b), a, b], .map(a, b), .planned),
        Overload("cel.@mapInsert", "@mapInsert_map_map", [.map(a, b), .map(a, b)], .map(a, b), .planned)
    ]

    private static func unwrap(_ list: CELValue) throws(CELFailure) -> CELValue {
        var values: [CELValue] = []
        for value in try ListLibrary.list(list).all() {
            guard case .optional(let inner) = value else {
                throw CELFailure("value \(value.plainText) is not optional")
            }
            if let inner { values.append(inner) }
        }
        return .list(.values(values))
    }
}
