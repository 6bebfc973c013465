// A compiled MutatingAdmissionPolicy: expressions that compute an apply configuration or a JSON patch from a request.
import API
import CEL
import Kinds
import Objects

struct MutatingPolicy: Sendable {
    private enum Mutation: Sendable {
        case apply(AdmissionExpression)
        case patch(AdmissionExpression)
    }

    let common: PolicyCommon
    let allowsReinvocation: Bool
    private let mutations: [Mutation]
    /// The policy's MutatingAdmissionPolicyBindings. In the functions below, `bindings` are the values of CEL
    /// variables.
    var bindings: [PolicyBinding] = []

    init(_ json: JSON) {
        let common = PolicyCommon(json, declaresPatchTypes: true)
        let environment = common.composition.environment
        self.common = common
        allowsReinvocation = json["spec", "reinvocationPolicy"]?.string == "IfNeeded"
        mutations = (json["spec", "mutations"]?.elements ?? []).map { mutation in
            if mutation["patchType"]?.string == "JSONPatch" {
                let text = mutation["jsonPatch", "expression"]?.string ?? ""
                return .patch(AdmissionExpression(text, environment, returning: [AdmissionVariables.patch]))
            }
            let text = mutation["applyConfiguration", "expression"]?.string ?? ""
            return .apply(AdmissionExpression(text, environment, returning: [AdmissionVariables.configuration]))
        }
    }

    /// The object after all mutations in their order, in the version of `match`. A mutation that fails is skipped and
    /// reported. `namespace` is the Namespace object, for the variable `namespaceObject`.
    func mutated(
        _ subject: AdmissionSubject, _ match: MatchedKind, params: JSON?, namespace: JSON?, _ context: AdmissionContext
    ) -> (object: JSON, errors: [String]) {
        var subject = subject
        subject.object = KindConversion.converted(subject.object, to: match.kind, context.schema)
        var errors: [String] = []
        for mutation in mutations {
            let bindings = common.composition.bindings(
                context.bindings(subject, match, params: params, namespace: namespace))
            do throws(EvaluationError) {
                let changed = try mutated(subject.object, mutation, bindings, match, context.schema)
                subject.object = try MutatedObject.decoded(changed, match.kind, context.schema)
            } catch {
                errors.append(error.message)
            }
        }
        return (subject.object, errors)
    }

    private func mutated(
        _ object: JSON, _ mutation: Mutation, _ bindings: [String: CELBinding], _ match: MatchedKind,
        _ schema: SchemaTable
    ) throws(EvaluationError) -> JSON {
        switch mutation {
        case .apply(let expression):
            var configuration = try Self.evaluate(expression, bindings)
            configuration["apiVersion"] = .string(match.kind.apiVersion)
            configuration["kind"] = .string(match.kind.kind)
            do throws(StatusError) {
                return try ServerSideApply(schema, kind: match.kind).merged(configuration, into: object)
            } catch {
                throw EvaluationError("error applying patch: \(error.message)")
            }
        case .patch(let expression):
            // A failed `test` operation leaves the object unchanged and is not an error.
            return try MutatedObject.patched(object, try Self.evaluate(expression, bindings)) ?? object
        }
    }

    private static func evaluate(
        _ expression: AdmissionExpression, _ bindings: [String: CELBinding]
    ) throws(EvaluationError) -> JSON {
        var budget = CELLimits.objectCostMax
        let result: Result<CELValue, EvaluationError>
        do throws(OutOfBudget) { result = try expression.evaluate(bindings, &budget) } catch {
            throw EvaluationError(error.message)
        }
        let value = try result.get()
        if let mismatch = value.typeMismatch { throw EvaluationError("type mismatch: \(mismatch)") }
        do throws(CELFailure) { return try value.json() } catch { throw EvaluationError(error.message) }
    }
}

/// Functions for applying a webhook's or policy's changes to an object.
enum MutatedObject {
    /// Applies a JSON Patch. Returns nil if one of its tests fails.
    static func patched(_ object: JSON, _ patch: JSON) throws(EvaluationError) -> JSON? {
        // Operations are applied in batches, but each `test` alone, to tell its failure from other errors.
        var result = object
        var pending: [JSON] = []
        func apply(_ operations: [JSON], to json: JSON) throws(StatusError) -> JSON {
            var ignoredWarnings: [String] = []
            return operations.isEmpty ? json : try Patch.json(.array(operations), on: json, warnings: &ignoredWarnings)
        }
        do throws(StatusError) {
            for operation in patch.elements {
                guard operation["op"]?.string == "test" else {
                    pending.append(operation)
                    continue
                }
                result = try apply(pending, to: result)
                pending = []
                do throws(StatusError) { result = try apply([operation], to: result) } catch { return nil }
            }
            return try apply(pending, to: result)
        } catch {
            throw EvaluationError("JSON Patch: an operation cannot be applied to the object: \(error.message)")
        }
    }

    /// The object with the defaults of its kind; unknown fields are dropped.
    static func decoded(_ object: JSON, _ kind: GroupVersionKind, _ schema: SchemaTable) throws(EvaluationError) -> JSON
    {
        do throws(StatusError) {
            return try BodyDecoder(schema: schema, validation: .ignore).check(object, as: kind).object
        } catch {
            throw EvaluationError(error.message)
        }
    }
}
