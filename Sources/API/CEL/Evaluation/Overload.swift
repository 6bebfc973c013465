// One overload (signature and implementation) of a CEL function, as the type checker, the cost estimator and the
// evaluator use it. A library is a list of overloads.

struct Overload: Sendable {
    /// The implementation, by number of arguments; a receiver counts as the first. `Frame` is the state of the
    /// evaluation. The arguments' types have already been checked against the signature.
    enum Body: Sendable {
        /// There is no closure: `Planner`, which compiles the syntax tree, implements the call, as it does for
        /// operators.
        case builtIn
        case nullary(@Sendable () -> CELValue)
        case unary(@Sendable (inout Frame, CELValue) throws -> CELValue)
        case binary(@Sendable (inout Frame, CELValue, CELValue) throws -> CELValue)
        case variadic(@Sendable (inout Frame, [CELValue]) throws -> CELValue)
        /// The call's second argument is a regular expression, which the closure gets compiled, followed by all
        /// arguments. If it is a constant, it is compiled only once.
        case pattern(@Sendable (inout Frame, Pattern, [CELValue]) throws -> CELValue)
    }

    let function: String
    /// The overload's ID in cel-go, such as `index_list`.
    let id: String
    /// Whether the first parameter is a receiver, as in `a.f(b)`.
    let isMember: Bool
    let parameters: [CELType]
    let result: CELType
    /// The formula for the cost of a call.
    let costFormula: CostFormula
    let body: Body

    /// The number of type parameters in the signature.
    let typeParameterCount: Int

    init(
        _ function: String, _ id: String, isMember: Bool = false, _ parameters: [CELType], _ result: CELType,
        costFormula: CostFormula = .unit, _ body: Body
    ) {
        self.function = function
        self.id = id
        self.isMember = isMember
        self.parameters = parameters
        self.result = result
        self.costFormula = costFormula
        self.body = body
        typeParameterCount = (parameters + [result]).reduce(0) { max($0, Self.typeParameterCount(in: $1)) }
    }

    /// Creates the overload of a method such as `text.trim()`. The arguments are the function's name, the overload's
    /// ID, the parameter types beginning with the receiver, and the result type.
    static func member(
        _ function: String, _ id: String, _ parameters: [CELType], _ result: CELType, costFormula: CostFormula = .unit,
        _ body: Body
    ) -> Overload {
        Overload(function, id, isMember: true, parameters, result, costFormula: costFormula, body)
    }

    private static func typeParameterCount(in type: CELType) -> Int {
        if case .parameter(let number) = type { return number + 1 }
        return type.parameters.reduce(0) { max($0, typeParameterCount(in: $1)) }
    }

    /// Whether these values fit the signature. It selects an overload at run time.
    func accepts(_ arguments: [CELValue]) -> Bool {
        arguments.count == parameters.count && zip(parameters, arguments).allSatisfy { Self.fits($1, $0) }
    }

    /// Whether a value has this type at run time. The element types of lists and maps are not checked.
    static func fits(_ value: CELValue, _ type: CELType) -> Bool {
        switch (type, value) {
        case (.dynamic, _), (.parameter, _), (.list, .list), (.map, .map), (.type, .type), (.null, .null): true
        case (.bool, .bool), (.int, .int), (.uint, .uint), (.double, .double), (.string, .string), (.bytes, .bytes):
            true
        case (.duration, .duration), (.timestamp, .timestamp): true
        case (.object(let name), _), (.opaque(let name, _), _): value.runtimeType.name == name
        default: false
        }
    }
}

/// The functions of an environment by name.
final class FunctionTable: Sendable {
    private let functions: [String: [Overload]]

    init(_ overloads: [Overload]) { functions = Dictionary(grouping: overloads, by: \.function) }

    func overloads(of function: String) -> [Overload]? { functions[function] }

    func adding(_ overloads: [Overload]) -> FunctionTable { FunctionTable(functions.values.flatMap { $0 } + overloads) }
}
