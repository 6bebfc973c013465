// The CEL expressions of admission policies and webhooks: their variables, and their evaluation within a cost budget.
// Error messages match Kubernetes', because clients see them.
import API
import CEL

/// The CEL variables and result types of admission expressions.
package enum AdmissionVariables {
    /// The result type of a mutating policy's `jsonPatch` expression.
    package static let patch = CELType.list(.object("JSONPatch"))
    /// The result type of a mutating policy's `applyConfiguration` expression.
    package static let configuration = CELType.object("Object")

    /// The environment for the expressions of one policy or webhook. `params` exists when a policy has a `paramKind`.
    package static func environment(hasParams: Bool, hasAuthorizer: Bool = true) -> CELEnvironment {
        var environment = CELEnvironment.kubernetes.declaring("object", .dynamic).declaring("oldObject", .dynamic)
            .declaring("namespaceObject", .namespace).declaring("request", .admissionRequest)
        if hasParams { environment = environment.declaring("params", .dynamic) }
        if hasAuthorizer {
            environment = environment.declaring("authorizer", .authorizer)
                .declaring("authorizer.requestResource", .resourceCheck)
        }
        return environment
    }
}

/// A compiled expression or its compile error, which is reported when the expression is evaluated.
package struct AdmissionExpression: Sendable {
    package let text: String
    private let program: Result<CELProgram, CELCompileError>

    /// Compiles `text`. `types` are the allowed result types; an empty list allows any.
    package init(_ text: String, _ environment: CELEnvironment, returning types: [CELType] = []) {
        self.text = text
        do throws(CELCompileError) {
            program = .success(try environment.compile(text, returning: types))
        } catch {
            program = .failure(error)
        }
    }

    /// The result, or Kubernetes' message about the failure. Throws when the budget is used up.
    package func evaluate(
        _ bindings: [String: CELBinding], _ budget: inout UInt64
    ) throws(OutOfBudget) -> Result<CELValue, EvaluationError> {
        switch program {
        case .failure(let error): return .failure(EvaluationError("compilation error: \(error.detail)"))
        case .success(let program):
            let outcome = program.evaluate(bindings)
            guard outcome.cost <= budget else { throw OutOfBudget() }
            budget -= outcome.cost
            return outcome.result.mapError { failure in
                EvaluationError("expression '\(text)' resulted in error: \(failure.message)")
            }
        }
    }
}

/// The reason why an expression has no value.
package struct EvaluationError: Error, Sendable {
    package let message: String
    package init(_ message: String) { self.message = message }
}

/// The expressions of one policy or webhook have used up their common cost limit.
package struct OutOfBudget: Error, Sendable {
    package let message =
        "validation failed due to running out of cost budget, no further validation rules will be run"
}

/// The `matchConditions` of a webhook or policy, which must all be true.
package struct MatchConditions: Sendable {
    package enum Outcome: Sendable, Equatable {
        case match, noMatch
        case failed(String)
    }

    private let conditions: [AdmissionExpression]
    /// True for `failurePolicy: Ignore`: an error then counts as no match.
    private let ignoresFailures: Bool

    package init(_ json: JSON?, _ environment: CELEnvironment, ignoresFailures: Bool) {
        conditions = (json?.elements ?? []).map {
            AdmissionExpression($0["expression"]?.string ?? "", environment, returning: [.bool])
        }
        self.ignoresFailures = ignoresFailures
    }

    package var isEmpty: Bool { conditions.isEmpty }

    /// Evaluates the conditions. A false condition means no match, even if other conditions fail with an error.
    package func evaluate(_ bindings: [String: CELBinding]) -> Outcome {
        var budget = CELLimits.matchConditionsCostMax
        var errors: [String] = []
        for condition in conditions {
            do throws(OutOfBudget) {
                switch try condition.evaluate(bindings, &budget) {
                case .success(.bool(false)): return .noMatch
                case .success: break
                case .failure(let error): if !errors.contains(error.message) { errors.append(error.message) }
                }
            } catch {
                return ignoresFailures ? .noMatch : .failed(error.message)
            }
        }
        guard let first = errors.first else { return .match }
        if ignoresFailures { return .noMatch }
        return .failed(errors.count == 1 ? first : "[\(errors.joined(separator: ", "))]")
    }
}

extension String {
    /// The string without white space at both ends.
    package var trimmedSpace: String {
        var text = self[...]
        while text.first?.isWhitespace == true { text.removeFirst() }
        while text.last?.isWhitespace == true { text.removeLast() }
        return String(text)
    }
}
