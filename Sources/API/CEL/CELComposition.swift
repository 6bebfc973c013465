// The `variables` of an admission policy: named expressions that later expressions read as `variables.name`. Each is
// evaluated when it is first read, and only once per request.
import API
import Synchronization

package struct CELComposition: Sendable {
    /// The environment of the next expression, with all variables that are defined so far.
    package private(set) var environment: CELEnvironment
    fileprivate private(set) var programs: [String: CELProgram] = [:]
    /// The declared variables, as fields of the object `variables`. Unlike `programs`, it includes those that do not
    /// compile.
    private var properties: [CELSchema.Property] = []

    package init(_ environment: CELEnvironment) {
        self.environment = environment
        updateEnvironment()
    }

    private mutating func updateEnvironment() {
        environment = environment.declaring("variables", .object("kubernetes.variables", properties))
    }

    /// Compiles and adds a variable. Its expression `text` may read the variables that are already defined.
    package mutating func define(_ name: String, _ text: String) throws(CELCompileError) {
        let program = try environment.compile(text)
        programs[name] = program
        properties.append(CELSchema.Property(name: name, schema: CELSchema(type: program.type)))
        updateEnvironment()
    }

    /// Declares a variable whose expression does not compile. Later expressions may name it, but reading it fails.
    package mutating func declareWithoutValue(_ name: String) {
        properties.append(CELSchema.Property(name: name, schema: .dynamic))
        updateEnvironment()
    }

    /// Returns `other` with these variables declared, so that its expressions may read them too.
    package func variables(in other: CELEnvironment) -> CELEnvironment {
        other.declaring("variables", .object("kubernetes.variables", properties))
    }

    /// Returns the bindings of one request with `variables` added. Call it once per request and use the result for all
    /// expressions, because it caches the variables' values.
    package func bindings(_ bindings: [String: CELBinding]) -> [String: CELBinding] {
        var allBindings = bindings
        allBindings["variables"] = .value(.variables(CELVariables(programs, bindings)))
        return allBindings
    }
}

/// The variables of one request, with the values that were already computed.
package final class CELVariables: Sendable {
    /// The limit on the length of a chain of variables that read each other.
    static let depthMax = 50

    private let programs: [String: CELProgram]
    private let bindings: [String: CELBinding]
    private let cachedResults = Mutex<[String: Result<CELValue, CELFailure>]>([:])

    fileprivate init(_ programs: [String: CELProgram], _ bindings: [String: CELBinding]) {
        self.programs = programs
        self.bindings = bindings
    }

    /// The value of a variable; nil if it does not exist. `frame` is the state of the evaluation that reads it, and
    /// only the first such evaluation is charged the variable's cost.
    func value(_ name: String, _ frame: inout Frame) throws(CELFailure) -> CELValue? {
        if let cached = cachedResults.withLock({ $0[name] }) { return try cached.get() }
        guard let program = programs[name] else { return nil }
        guard frame.depth < Self.depthMax else { throw .interrupted }
        var allBindings = bindings
        allBindings["variables"] = .value(.variables(self))
        let outcome = program.evaluate(allBindings, costMax: CELLimits.callCostMax, depth: frame.depth + 1)
        frame.variablesCost += outcome.cost
        let result = outcome.result.mapError { failure in
            CELFailure("composited variable \(Go.quote(name)) fails to evaluate: \(failure.message)")
        }
        cachedResults.withLock { $0[name] = result }
        return try result.get()
    }
}
