// Connects schema validation to CEL, which evaluates a schema's `pattern` and validation rules. The schema code itself
// does not depend on CEL.
import API
import CEL

package struct SchemaExpressions: SchemaLanguage {
    package init() {}

    /// The environment for pattern searches. CEL runs them, because its time is proportional to the text and limited.
    private static let texts = CELEnvironment.kubernetes.declaring("self", .string)

    private static func program(_ pattern: String) throws(CELCompileError) -> CELProgram {
        try texts.compile("self.matches(\(Go.quote(pattern)))", returning: [.bool])
    }

    package func pattern(_ text: String) -> (any TextPattern)? {
        do throws(CELCompileError) { return SearchedPattern(program: try Self.program(text)) } catch { return nil }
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

private struct SearchedPattern: TextPattern {
    /// Cost limit of a search, about 100 million steps. A search beyond it counts as no match.
    static let costMax: UInt64 = 2_500_000

    let program: CELProgram

    func matches(_ text: String) -> Bool {
        let outcome = program.evaluate(["self": .data(.string(text), .string)], costMax: Self.costMax)
        if case .success(.bool(true)) = outcome.result { return true }
        return false
    }
}
