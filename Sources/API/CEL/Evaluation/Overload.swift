// One overload (signature and implementation) of a CEL function, as the type checker, the cost estimator and the
// evaluator use it. A library is a list of overloads.

struct Overload: Sendable {
    /// The implementation. The types of the arguments were already compared with the signature.
    enum Body: Sendable {
        /// The planner implements it (operators).
        case planned
        case none(@Sendable () -> CELValue)
        case one(@Sendable (inout Frame, CELValue) throws -> CELValue)
        case two(@Sendable (inout Frame, CELValue, CELValue) throws -> CELValue)
        case many(@Sendable (inout Frame, [CELValue]) throws -> CELValue)
        /// The second argument is a pattern; a constant one is compiled once.
        case pattern(@Sendable (inout Frame, Pattern, [CELValue]) throws -> CELValue)
    }

    let function: String
    /// Upstream's ID of the overload: the price of a call depends on it.
    let id: String
    let isMember: Bool
    let parameters: [CELType]
    let result: CELType
    let price: Price
    let body: Body

    /// The number of types that the signature leaves open.
    let openTypes: Int

    init(
        _ function: String, _ id: String, isMember: Bool = false, _ parameters: [CELType], _ result: CELType,
        price: Price = .unit, _ body: Body
    ) {
        self.function = function
        self.id = id
        self.isMember = isMember
        self.parameters = parameters
        self.result = result
        self.price = price
        self.body = body
        openTypes = (parameters + [result]).reduce(0) { max($0, Self.openTypes(in: $1)) }
    }

    /// A function of its first argument: `text.trim()`.
    static func member(
        _ function: String, _ id: String, _ parameters: [CELType], _ result: CELType, price: Price = .unit,
        _ body: Body
    ) -> Overload {
        Overload(function, id, isMember: true, parameters, result, price: price, body)
    }

    private static func openTypes(in type: CELType) -> Int {
        if case .parameter(let number) = type { return number + 1 }
        return type.parameters.reduce(0) { max($0, openTypes(in: $1)) }
    }

    /// Whether values without static types fit the signature.
    func accepts(_ arguments: [CELValue]) -> Bool {
        arguments.count == parameters.count && zip(parameters, arguments).allSatisfy { Self.fits($1, $0) }
    }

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
