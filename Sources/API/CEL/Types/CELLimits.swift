// The limits on CEL expressions. The limits on cost are those of Kubernetes and must match exactly, because they decide
// which rules a cluster accepts. Those from `stepsMax` on are Tern's own.

package enum CELLimits {
    /// The cost limit of one evaluation of one expression.
    package static let callCostMax: UInt64 = 1_000_000
    /// The cost limit of all rules of one object, or of one policy binding.
    package static let objectCostMax: UInt64 = 10_000_000
    /// The cost limit of the match conditions of one webhook or policy.
    package static let matchConditionsCostMax: UInt64 = 2_500_000
    /// The limit on the estimated cost of one validation rule of a CustomResourceDefinition. The estimate is first
    /// multiplied by the number of times that the rule can run for one object, for example once per list element.
    package static let ruleEstimateMax: UInt64 = 10_000_000
    /// The limit for the estimates of all rules of a CustomResourceDefinition.
    package static let definitionEstimateMax: UInt64 = 100_000_000
    /// The size limit of a text that `messageExpression` returns.
    package static let messageBytesMax = 5 * 1024
    /// The size of the largest request. The size of a field without `maxLength`, `maxItems` or `maxProperties` is
    /// estimated from it.
    package static let requestBytesMax: Int64 = 3 * 1024 * 1024

    /// The maximum length of an expression, in characters.
    static let expressionLengthMax = 100_000
    /// The deepest nesting of an expression.
    static let depthMax = 250
    /// The limit on the elementary steps of one evaluation, such as reading a character or comparing a value. Beyond it
    /// the evaluation is interrupted. It is needed because some functions cost one unit whatever the size of their
    /// arguments.
    static let stepsMax = 1_000_000_000
    /// The largest text, list or map that an expression may create, in bytes when written out.
    static let resultMax = 64 * 1024 * 1024
    /// The deepest nesting of a value that an expression creates.
    static let valueDepthMax: Int = 256
    /// The most parts of one type; `list(int)` has two.
    static let typePartsMax: Int = 512
    /// The most parts of types that the check of one expression may visit.
    static let typeStepsMax: Int = 2_000_000
}
