// Finds the fields of a variable that an expression reads. The authentication configuration is checked with this: if
// one expression maps `claims.email`, some expression must read `claims.email_verified`.

extension CELEnvironment {
    /// Returns the fields that `text` selects as `variable.field` or `variable.?field`. As in Kubernetes,
    /// `variable["field"]` does not count.
    package static func fields(of variable: String, in text: String) throws(CELCompileError) -> Set<String> {
        var search = FieldSearch(variable: variable)
        search.visit(try Parser.parse(Source(text), Parser.Options()))
        return search.fields
    }
}

private struct FieldSearch {
    let variable: String
    var fields: Set<String> = []
    /// The nodes that were visited. A macro may reference one node twice.
    private var visited: Set<ObjectIdentifier> = []

    init(variable: String) { self.variable = variable }

    mutating func visit(_ expression: Expression) {
        guard visited.insert(ObjectIdentifier(expression)).inserted else { return }
        switch expression.kind {
        case .select(let operand, let field, _) where isVariable(operand): fields.insert(field)
        // The parser represents `a.?b` as a call with the arguments `a` and "b".
        case .call(Operator.optionalSelect, _, let arguments):
            if arguments.count == 2, isVariable(arguments[0]), case .literal(.string(let field)) = arguments[1].kind {
                fields.insert(field)
            }
        default: break
        }
        var children: [Expression] = []
        Expression.forEachChild(expression.kind) { children.append($0) }
        for child in children { visit(child) }
    }

    private func isVariable(_ operand: Expression) -> Bool {
        if case .name(let name) = operand.kind { return name == variable }
        return false
    }
}
