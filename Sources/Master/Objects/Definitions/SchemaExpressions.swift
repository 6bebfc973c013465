// Connects schema validation to CEL, which evaluates a schema's `pattern` and validation rules. The schema code itself
// does not depend on CEL.
import API
import CEL

package struct SchemaExpressions: SchemaLanguage {
    package init() {}

    /// The CEL environment in which patterns are matched. CEL's matcher is used because it runs in linear time and has
    /// a cost limit.
    private static let patternEnvironment = CELEnvironment.kubernetes.declaring("self", .string)

    private static func program(_ pattern: String) throws(CELCompileError) -> CELProgram {
        try patternEnvironment.compile("self.matches(\(Go.quote(pattern)))", returning: [.bool])
    }

    package func pattern(_ text: String) -> (any TextPattern)? {
        do throws(CELCompileError) { return CELPattern(program: try Self.program(text)) } catch { return nil }
    }

    package func problem(ofPattern text: String) -> String? {
        do throws(CELCompileError) {
            _ = try Self.program(text)
            return nil
        } catch {
            return error.issues.first?.message ?? error.description
        }
    }

    package func rules(of schema: JSON, isRoot: Bool) -> (any ValueRules)? {
        CompiledRules(schema, isRoot: isRoot)
    }

    package func problems(ofRulesIn root: JSON, at path: String) -> [StatusCause] {
        RuleEstimate.problems(root, at: path)
    }
}

private struct CELPattern: TextPattern {
    /// The cost limit of one match, about 100 million steps. A text that exceeds the limit counts as not matching.
    static let costMax: UInt64 = 2_500_000

    let program: CELProgram

    func matches(_ text: String) -> Bool {
        // Bind `self` to the text; the second `.string` is its schema.
        let outcome = program.evaluate(["self": .data(.string(text), .string)], costMax: Self.costMax)
        if case .success(.bool(true)) = outcome.result { return true }
        return false
    }
}
