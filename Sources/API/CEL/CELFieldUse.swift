// Finds the fields of a variable that an expression names. Settings are checked with it: an expression that maps
// `claims.email` needs one that reads `claims.email_verified`.

extension CELEnvironment {
    /// Fields by `variable.field` and `variable.?field`; `variable["field"]` does not count, as in Kubernetes' rules.
    package static func fields(of variable: String, in text: String) throws(CELCompileError) -> Set<String> {
        var search = FieldSearch(variable: variable)
        search.visit(try Parser.parse(Source(text), Parser.Options()))
        return search.found
    }
}

private struct FieldSearch {
    let variable: String
    var found: Set<String> = []
    /// The visited nodes, since a node may occur at two places.
    private var seen: Set<ObjectIdentifier> = []

    init(variable: String) { self.variable = variable }

    mutating func visit(_ expression: Expression) {
        guard seen.insert(ObjectIdentifier(expression)).inserted else { return }
        switch expression.kind {
        case .select(let operand, let field, _) where isVariable(operand): found.insert(field)
        case .call(Operator.optionalSelect, _, let arguments):
            if arguments.count == 2, isVariable(arguments[0]), case .literal(.string(let field)) = arguments[1].kind {
                found.insert(field)
            }
        default: break
        }
        var children: [Expression] = []
        Expression.eachChild(expression.kind) { children.append($0) }
        for child in children { visit(child) }
    }

    private func isVariable(_ operand: Expression) -> Bool {
        if case .name(let name) = operand.kind { return name == variable }
        return false
    }
}
