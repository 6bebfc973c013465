// Checks the CEL validation rules of a CRD before it is stored: they must compile, and their worst-case cost for one
// object must be within the limits. A rule's estimated cost is multiplied by the number of values that it can apply to,
// such as the `maxItems` of the list that contains it.
import API
import CEL

struct RuleEstimate {
    private struct Expense {
        var path: String
        var cost: UInt64
    }
    /// Number of expressions that the error names when the total cost is too high.
    private static let namedMax = 4

    private var causes: [StatusCause] = []
    private var expenses: [Expense] = []

    static func problems(_ root: JSON, at path: String) -> [StatusCause] {
        var estimate = RuleEstimate()
        estimate.visit(root, path, occurs: 1, isRoot: true, uncorrelated: nil)
        estimate.checkTotal(path)
        return estimate.causes
    }

    private mutating func forbid(_ path: String, _ detail: String) {
        causes.append(StatusCause(reason: "FieldValueForbidden", message: "Forbidden: \(detail)", field: path))
    }

    /// Estimates the cost of the rules in a schema and its children. `occurs` is how often the value may occur in an
    /// object, or nil for no limit. `uncorrelated` is the outermost path below which the old and new values of an
    /// update cannot be matched.
    private mutating func visit(
        _ tree: JSON, _ path: String, occurs: UInt64?, isRoot: Bool = false, uncorrelated: String?
    ) {
        if !(tree["x-kubernetes-validations"]?.elements ?? []).isEmpty {
            rules(tree, path, occurs, isRoot, uncorrelated)
        }
        let properties = (tree["properties"]?.object?.members ?? []).sorted { $0.key < $1.key }
        let isAtomic = tree["x-kubernetes-map-type"] == "atomic"
        for property in properties {
            visit(
                property.value, "\(path).properties[\(property.key)]", occurs: occurs,
                uncorrelated: uncorrelated ?? (isAtomic ? path : nil))
        }
        if let extra = tree["additionalProperties"], case .object = extra {
            let most = tree["maxProperties"]?.int.flatMap { UInt64(exactly: $0) }
            visit(
                extra, "\(path).additionalProperties", occurs: Self.product(occurs, most), uncorrelated: uncorrelated)
        }
        if let items = tree["items"], case .object = items {
            let most = tree["maxItems"]?.int.flatMap { UInt64(exactly: $0) }
            let isKeyed = tree["x-kubernetes-list-type"] == "map"
            visit(
                items, "\(path).items", occurs: Self.product(occurs, most),
                uncorrelated: uncorrelated ?? (isKeyed ? nil : path))
        }
    }

    private static func product(_ left: UInt64?, _ right: UInt64?) -> UInt64? {
        guard let left, let right else { return nil }
        let (product, isTooLarge) = left.multipliedReportingOverflow(by: right)
        return isTooLarge ? .max : product
    }

    private mutating func rules(
        _ tree: JSON, _ path: String, _ occurs: UInt64?, _ isRoot: Bool, _ uncorrelated: String?
    ) {
        guard let shape = CELSchema(openAPI: tree, isResourceRoot: isRoot),
            let compiled = CompiledRules(tree, isRoot: isRoot)
        else { return }
        let times = occurs ?? shape.cardinalityMax
        for (index, rule) in compiled.rules.enumerated() {
            let path = "\(path).x-kubernetes-validations[\(index)]"
            switch rule.program {
            case .failure(let error): invalid("\(path).rule", rule, error.detail)
            case .success(let program):
                charge("\(path).rule", "estimated rule cost", Self.product(program.cost.max, times) ?? 0)
                if rule.usesOld, let uncorrelated {
                    let text = "oldSelf cannot be used on the uncorrelatable portion of the schema within"
                    let shown = Go.quote(rule.tree["rule"]?.string ?? "")
                    let message = "Invalid value: \(shown): \(text) \(uncorrelated)"
                    causes.append(StatusCause(reason: "FieldValueInvalid", message: message, field: "\(path).rule"))
                }
            }
            guard let text = rule.tree["messageExpression"]?.string, !text.isEmpty else { continue }
            if let message = rule.message {
                charge("\(path).messageExpression", "estimated messageExpression cost", message.cost.max)
            } else {
                invalid("\(path).messageExpression", rule, Self.flaw(text, shape))
            }
        }
    }

    private static func flaw(_ text: String, _ shape: CELSchema) -> String {
        let environment = CELEnvironment.kubernetes.declaring("self", shape).declaring("oldSelf", shape)
        do throws(CELCompileError) {
            _ = try environment.compile(text, returning: [.string])
            return "messageExpression must evaluate to a string"
        } catch {
            return "messageExpression \(error.detail)"
        }
    }

    private mutating func invalid(_ path: String, _ rule: CompiledRules.Rule, _ detail: String) {
        let tree = rule.tree
        let shown: JSON = [
            "Rule": tree["rule"] ?? "", "Message": tree["message"] ?? "",
            "MessageExpression": tree["messageExpression"] ?? "", "Reason": tree["reason"] ?? .null,
            "FieldPath": tree["fieldPath"] ?? "", "OptionalOldSelf": tree["optionalOldSelf"] ?? .null
        ]
        causes.append(
            StatusCause(reason: "FieldValueInvalid", message: "Invalid value: \(shown.text): \(detail)", field: path))
    }

    private mutating func charge(_ path: String, _ what: String, _ cost: UInt64) {
        expenses.append(Expense(path: path, cost: cost))
        if cost > CELLimits.ruleEstimateMax { forbid(path, Self.excess(what, cost, CELLimits.ruleEstimateMax)) }
    }

    private mutating func checkTotal(_ path: String) {
        let total = expenses.reduce(UInt64(0)) { sum, one in
            let (next, isTooLarge) = sum.addingReportingOverflow(one.cost)
            return isTooLarge ? .max : next
        }
        guard total > CELLimits.definitionEstimateMax else { return }
        let expensive = expenses.filter { $0.cost >= CELLimits.definitionEstimateMax / 100 }
        for one in expensive.sorted(by: { $0.cost > $1.cost }).prefix(Self.namedMax) {
            forbid(
                one.path,
                "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema")
        }
        let what = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema"
        forbid(path, Self.excess(what, total, CELLimits.definitionEstimateMax))
    }

    private static func excess(_ what: String, _ cost: UInt64, _ limit: UInt64) -> String {
        let factor = Double(cost) / Double(limit)
        let tenths = (factor * 10).rounded() / 10
        let shown = factor > 100 ? "more than 100x" : factor < 1.5 ? "\(factor)x" : "\(tenths)x"
        return "\(what) exceeds budget by factor of \(shown) (try simplifying the rule, or adding maxItems, "
            + "maxProperties, and maxLength where arrays, maps, and strings are declared)"
    }
}
