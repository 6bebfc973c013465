// The CEL environment: the variables, functions and language rules that expressions may use. It is immutable: each
// change returns a new environment. Only compiling needs an environment; a compiled program runs without one.
import API

package struct CELEnvironment: Sendable {
    private var variables: [String: CELSchema] = [:]
    /// The object types by name.
    private var objects: [String: CELSchema] = [:]
    private(set) var functions: FunctionTable
    private var parserOptions = Parser.Options()
    private(set) var allowsMixedLiterals = false
    /// See `declaringPatches()`.
    private var hasPatchTypes = false
    /// See `estimatingSizes(from:)`.
    private(set) var sizeRootVariable: String?

    /// The libraries and rules of Kubernetes 1.36, without variables.
    package static let kubernetes: CELEnvironment = {
        let libraries: [[Overload]] = [
            StandardLibrary.overloads, OptionalLibrary.overloads, TimeLibrary.overloads, StringLibrary.overloads,
            ListLibrary.overloads, PatternLibrary.overloads, URLLibrary.overloads, QuantityLibrary.overloads,
            NetworkLibrary.overloads, VersionLibrary.overloads, FormatLibrary.overloads, AuthorizerLibrary.overloads
        ]
        return CELEnvironment(functions: FunctionTable(libraries.flatMap { $0 }))
    }()

    private init(functions: FunctionTable) { self.functions = functions }

    /// This environment plus a variable. A nil `schema` declares nothing, so expressions that name the variable do not
    /// compile.
    package func declaring(_ name: String, _ schema: CELSchema?) -> CELEnvironment {
        guard let schema else { return self }
        var copy = self
        copy.variables[name] = schema
        schema.collectObjects(into: &copy.objects)
        return copy
    }

    /// Makes cost estimates look up the size of every value in the schema of this variable, even for a value that comes
    /// from another variable. Kubernetes does this for CRD validation rules, and existing CRDs rely on those estimates.
    package func estimatingSizes(from name: String) -> CELEnvironment {
        var copy = self
        copy.sizeRootVariable = name
        return copy
    }

    /// This environment plus `Object{...}`, `JSONPatch{...}` and `jsonpatch.escapeKey`, for mutating policies.
    package func declaringPatches() -> CELEnvironment {
        var copy = self
        copy.hasPatchTypes = true
        copy.functions = functions.adding(PatchLibrary.overloads)
        return copy
    }

    /// This environment with language features that Kubernetes does not enable everywhere: `cel.bind` (which device
    /// selectors have), names in backquotes, and list and map literals of mixed types.
    package func extended(
        bindings: Bool = true, escapedNames: Bool = false, mixedLiterals: Bool = false
    ) -> CELEnvironment {
        var copy = self
        copy.parserOptions = Parser.Options(hasBindings: bindings, hasEscapedNames: escapedNames)
        copy.allowsMixedLiterals = mixedLiterals
        return copy
    }

    /// Compiles an expression whose result has one of these types; an empty list allows every type.
    package func compile(_ text: String, returning types: [CELType] = []) throws(CELCompileError) -> CELProgram {
        // The checker writes types and overloads into the tree, and the planner then compiles it to closures.
        let source = Source(text)
        let expression = try Parser.parse(source, parserOptions)
        try Checker.check(expression, in: self, source)
        try LiteralChecks.check(expression, in: self, source)
        let type = expression.type ?? .dynamic
        if !types.isEmpty, !types.contains(type) { throw CELCompileError(result: type, expected: types, source) }
        var planner = Planner(self)
        let plan = planner.plan(expression)
        if let constantFailure = planner.constantFailure {
            throw CELCompileError(constantFailure: constantFailure, source)
        }
        return CELProgram(
            type: type, cost: CostEstimator.estimate(expression, in: self), run: plan.run, variables: planner.variables,
            slotCount: planner.slotCount)
    }
}

// Look-ups of the checker and the cost estimate.
extension CELEnvironment {
    func variable(_ name: String) -> CELSchema? { variables[name] }

    /// The type with this name, such as `int`; nil if there is none.
    func namedType(_ name: String) -> CELType? {
        if let builtInType = Self.builtInTypes[name] { return builtInType }
        if objects[name] != nil { return .object(name) }
        return hasPatchTypes ? PatchLibrary.type(name) : nil
    }

    private static let builtInTypes: [String: CELType] = {
        let allTypes: [CELType] = [
            .bool, .bytes, .double, .duration, .int, .null, .string, .timestamp, .uint, .opaque("net.IP", []),
            .opaque("net.CIDR", []), .optional(.dynamic), .list(.dynamic), .map(.dynamic, .dynamic), .type(nil)
        ]
        return Dictionary(uniqueKeysWithValues: allTypes.map { ($0.name, $0) })
    }()

    /// The type of a field. The outer optional is nil for an unknown type, the inner one for an unknown field.
    func fieldType(_ field: String, of type: String) -> CELType?? {
        if let schema = objects[type] { return .some(schema.property(field)?.schema.type) }
        return hasPatchTypes ? PatchLibrary.fieldType(field, of: type) : nil
    }
}
