// Kubernetes' CEL cost limits and budgets. They decide which rules a cluster accepts, so the values must match exactly.

package enum CELLimits {
    /// The cost limit of one call of a rule.
    package static let callCostMax: UInt64 = 1_000_000
    /// The cost limit of all rules of one object, or of one policy binding.
    package static let objectCostMax: UInt64 = 10_000_000
    /// The cost limit of the match conditions of one webhook or policy.
    package static let matchConditionsCostMax: UInt64 = 2_500_000
    /// The limit for the estimate of one rule of a CustomResourceDefinition, multiplied by the number of times that its
    /// place can occur.
    package static let ruleEstimateMax: UInt64 = 10_000_000
    /// The limit for the estimates of all rules of a CustomResourceDefinition.
    package static let definitionEstimateMax: UInt64 = 100_000_000
    /// The size limit of a text that `messageExpression` returns.
    package static let messageBytesMax = 5 * 1024
    /// The size of the largest request, from which the size of unlimited data is estimated.
    package static let requestBytesMax: Int64 = 3 * 1024 * 1024

    /// The maximum length of an expression, in characters.
    static let textMax = 100_000
    /// The deepest nesting of an expression.
    static let depthMax = 250
    /// The maximum number of elementary steps of one call, such as reading a character or comparing a value. A call
    /// with more is interrupted. It is needed because some functions cost one unit whatever the size of their
    /// arguments.
    static let stepsMax = 1_000_000_000
    /// The largest text or list that one function may create, in bytes or elements.
    static let resultMax = 64 * 1024 * 1024
}
