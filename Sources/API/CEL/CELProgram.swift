// A compiled CEL expression. It is immutable, so all threads can share one program.
import API

package struct CELProgram: Sendable {
    /// The type of the result.
    package let type: CELType
    /// The cost of one evaluation, estimated from the schemas.
    package let cost: CELCostRange
    /// The compiled closure. It takes a `Frame`, the state of one evaluation.
    private let run: Evaluator
    /// The variables that the expression reads, each with its index in `Frame.slots`.
    private let variables: [(name: String, slot: Int)]
    /// The size of `Frame.slots`, which holds the values of `variables` and of local variables such as loop variables.
    private let slotCount: Int

    init(
        type: CELType, cost: CELCostRange, run: @escaping Evaluator, variables: [(name: String, slot: Int)],
        slotCount: Int
    ) {
        self.type = type
        self.cost = cost
        self.run = run
        self.variables = variables
        self.slotCount = slotCount
    }

    /// Whether the expression reads a variable.
    package func reads(_ variable: String) -> Bool { variables.contains { $0.name == variable } }

    /// Evaluates the expression within the limits of `CELLimits`. An evaluation that costs more than `costMax` ends
    /// with a failure.
    package func evaluate(
        _ bindings: [String: CELBinding] = [:], costMax: UInt64 = CELLimits.callCostMax
    ) -> CELOutcome {
        evaluate(bindings, costMax: costMax, depth: 0)
    }

    /// `depth` counts the evaluations of policy variables (`spec.variables` of an admission policy) in which this one
    /// is nested. The outcome's cost includes that of the policy variables that this evaluation computes.
    func evaluate(_ bindings: [String: CELBinding], costMax: UInt64, depth: Int) -> CELOutcome {
        var slots = [Frame.Slot](repeating: .pending, count: slotCount)
        for (name, slot) in variables { slots[slot] = bindings[name]?.slot ?? .missing(name) }
        var frame = Frame(slots: slots, costMax: costMax, depth: depth)
        let result: Result<CELValue, CELFailure>
        do { result = .success(try run(&frame)) } catch { result = .failure(CELFailure(error)) }
        return CELOutcome(result: result, cost: frame.cost + frame.variablesCost)
    }
}

/// The value of a variable for one evaluation.
package enum CELBinding: Sendable {
    /// JSON data with its schema. Its parts are converted only when the expression reads them.
    case data(JSON, CELSchema)
    case value(CELValue)

    /// The binding for a variable that is declared as `CELSchema.optional`. Nil data gives an empty optional.
    package static func optional(_ data: JSON?, _ schema: CELSchema) -> CELBinding {
        guard let data else { return .value(.optional(nil)) }
        // Invalid data is bound as it is, so that the error appears when the expression reads it.
        do { return .value(.optional(try CELValue.read(data, schema))) } catch { return .data(data, schema) }
    }

    /// The variable's initial state in an evaluation. For invalid data it holds the error, which is thrown on reading.
    fileprivate var slot: Frame.Slot {
        switch self {
        case .value(let value): return .value(value)
        case .data(let json, let schema):
            do { return .value(try CELValue.read(json, schema)) } catch { return .failure(error) }
        }
    }
}

package struct CELOutcome: Sendable {
    package let result: Result<CELValue, CELFailure>
    /// The cost of the evaluation, even if it failed. The caller subtracts it from its budget.
    package let cost: UInt64
}
