// The binding of an admission policy, which activates the policy and selects its requests and parameters. This file
// also has the parts that validating and mutating policies share.
import API
import CEL
import Kinds
import Objects

struct PolicyBinding: Sendable {
    let name: String
    let policy: String
    /// The binding's own match criteria; nil for all requests that the policy matches.
    private let criteria: MatchCriteria?
    private let parameters: ParameterReference?
    /// The binding's validation actions: `Deny`, `Warn`, `Audit`.
    let actions: [String]

    init(_ json: JSON) {
        name = json.name
        let spec = json["spec"] ?? [:]
        policy = spec["policyName"]?.string ?? ""
        criteria = spec["matchResources"].flatMap { $0.isNull ? nil : MatchCriteria(policy: $0) }
        parameters = spec["paramRef"].flatMap { $0.isNull ? nil : ParameterReference($0) }
        actions = (spec["validationActions"]?.elements ?? []).compactMap(\.string)
    }

    func matches(_ subject: AdmissionSubject, _ context: AdmissionContext) throws(StatusError) -> Bool {
        guard let criteria else { return true }
        if criteria.match(subject.shape, name: subject.name, context.schema) == nil { return false }
        return try criteria.matchesSelectors(subject, context.reader)
    }

    /// Returns the parameter objects; the policy is evaluated once for each. A policy without parameters gets a single
    /// nil.
    func parameters(
        _ kind: GroupVersionKind?, _ subject: AdmissionSubject, _ context: AdmissionContext
    ) throws(EvaluationError) -> [JSON?] {
        guard let kind, let parameters else { return [nil] }
        guard let resource = context.schema.resource(kind: kind), resource.isServed else {
            let kindText = "\(kind.group)/\(kind.version), Kind=\(kind.kind)"
            throw EvaluationError("failed to find resource referenced by paramKind: '\(kindText)'")
        }
        return try parameters.find(resource, subject.namespace, context.reader)
    }
}

/// A binding's `paramRef`.
private struct ParameterReference: Sendable {
    let name: String
    let namespace: String
    let selector: Result<LabelSelector, StatusError>
    let deniesIfNotFound: Bool

    init(_ json: JSON) {
        name = json["name"]?.string ?? ""
        namespace = json["namespace"]?.string ?? ""
        deniesIfNotFound = json["parameterNotFoundAction"]?.string == "Deny"
        do throws(StatusError) { selector = .success(try LabelSelector(object: json["selector"])) } catch {
            selector = .failure(error)
        }
    }

    func find(
        _ resource: ResourceSchema, _ requestNamespace: String, _ reader: any ObjectReader
    ) throws(EvaluationError) -> [JSON?] {
        var searchNamespace: String?
        if resource.isNamespaced {
            searchNamespace = namespace.isEmpty ? requestNamespace : namespace
            if searchNamespace == "" {
                throw EvaluationError(
                    "cannot use namespaced paramRef in policy binding that matches cluster-scoped resources")
            }
        } else if !namespace.isEmpty {
            throw EvaluationError("paramRef.namespace must not be provided for a cluster-scoped `paramKind`")
        }
        let matching: [JSON]
        if !name.isEmpty {
            matching = reader.get(resource.resource, namespace: searchNamespace, name: name).map { [$0] } ?? []
        } else {
            let selector: LabelSelector
            do { selector = try self.selector.get() } catch { throw EvaluationError(error.message) }
            matching = reader.list(resource.resource, namespace: searchNamespace).filter {
                selector.matches($0["metadata", "labels"])
            }
        }
        if matching.isEmpty && deniesIfNotFound {
            throw EvaluationError("no params found for policy binding with `Deny` parameterNotFoundAction")
        }
        return matching
    }
}

/// The common part of validating and mutating policies.
struct PolicyCommon: Sendable {
    let name: String
    let ignoresFailures: Bool
    let criteria: MatchCriteria
    let parameterKind: GroupVersionKind?
    let conditions: MatchConditions
    /// The policy's `variables`, and the CEL environment for the expressions that use them.
    let composition: CELComposition

    /// `declaresPatchTypes` makes the CEL types for patches available, which only mutating policies use.
    init(_ json: JSON, declaresPatchTypes: Bool) {
        let spec = json["spec"] ?? [:]
        name = json.name
        ignoresFailures = spec["failurePolicy"]?.string == "Ignore"
        criteria = MatchCriteria(policy: spec["matchConstraints"] ?? [:])
        parameterKind = spec["paramKind"].flatMap { kind in
            kind.isNull ? nil : GroupVersionKind(apiVersion: kind.apiVersion, kind: kind.kind)
        }
        let baseEnvironment = AdmissionVariables.environment(hasParams: parameterKind != nil)
        conditions = MatchConditions(spec["matchConditions"], baseEnvironment, ignoresFailures: ignoresFailures)
        var composition = CELComposition(declaresPatchTypes ? baseEnvironment.declaringPatches() : baseEnvironment)
        composition.define(variablesOf: spec)
        self.composition = composition
    }

    /// The kind under which the policy matches the request; nil if it does not apply.
    func match(_ subject: AdmissionSubject, _ context: AdmissionContext) throws(StatusError) -> MatchedKind? {
        guard let match = criteria.match(subject.shape, name: subject.name, context.schema),
            try criteria.matchesSelectors(subject, context.reader)
        else { return nil }
        return match
    }
}

extension CELComposition {
    /// Defines the variables of a policy. Later expressions may name one that does not compile, but reading it fails.
    mutating func define(variablesOf spec: JSON) {
        for variable in spec["variables"]?.elements ?? [] {
            let name = variable["name"]?.string ?? ""
            do { try define(name, variable["expression"]?.string ?? "") } catch { declareWithoutValue(name) }
        }
    }
}
