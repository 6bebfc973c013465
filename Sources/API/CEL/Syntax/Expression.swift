// The syntax tree of a CEL expression, after macro expansion. It contains only literals, names, selections, calls,
// constructors and comprehensions. It exists only during compilation, and the type checker writes its results
// into the nodes. A node may be referenced twice (`optMap` reads its target twice), so the tree stays linear in the
// size of the source.

final class Expression {
    indirect enum Kind {
        case literal(CELValue)
        case name(String)
        /// A field selection `a.b`. With `isPresenceTest` it is `has(a.b)`, which only checks that the field exists.
        case select(Expression, field: String, isPresenceTest: Bool)
        /// A call of a function or `Operator`. `target` is the receiver: `a` in `a.f(b)`.
        case call(String, target: Expression?, arguments: [Expression])
        case list([Element])
        case map([Entry])
        /// An object constructor with the name of its type, such as `Object.spec{replicas: 2}`.
        case structure(String, [Field])
        case comprehension(Comprehension)
        /// Replaces an expression in which an error was reported.
        case invalid
    }

    struct Element {
        let value: Expression
        /// `[?x]`: the element is left out if `x` has no value.
        let isOptional: Bool
    }

    struct Entry {
        let key: Expression
        let value: Expression
        let isOptional: Bool
    }

    struct Field {
        let name: String
        let value: Expression
        let isOptional: Bool
        /// The offset of the colon.
        let offset: Int
    }

    /// The macro that a comprehension came from, with its test or the value that it computes for each element. The
    /// evaluator implements each macro directly, while the checker and the cost estimator use the generic parts of
    /// `Comprehension`.
    enum MacroKind {
        case all(Expression)
        case exists(Expression)
        case existsOne(Expression)
        /// `map`, `filter` and `transformList`, which build a list.
        case collect(Expression, filter: Expression?)
        /// `transformMap`, which builds a map with the keys of the range.
        case insert(Expression, filter: Expression?)
        /// `transformMapEntry`, which merges the maps of all steps.
        case merge(Expression, filter: Expression?)
        /// `cel.bind`, which gives a value a name.
        case bind
    }

    /// A comprehension. `accumulator` starts as `initial`. For each element of `range`, while `condition` holds, it
    /// becomes the value of `step`. Then `result` is evaluated.
    struct Comprehension {
        let macroKind: MacroKind
        let range: Expression
        /// The loop variable: a list's element or a map's key. If there is a `secondVariable`, this one is the index
        /// or key, and the second is the value.
        let variable: String
        let secondVariable: String?
        let accumulator: String
        let initial: Expression
        let condition: Expression
        let step: Expression
        let result: Expression
    }

    var kind: Kind
    /// The position of the token to which messages point, in characters.
    let offset: Int
    /// The length of the longest path from this node down.
    let height: Int
    /// The nesting depth as Kubernetes counts it: operators, selections and method calls count, but nodes that macros
    /// add do not.
    var nesting: Int

    // The results of the checker.
    var type: CELType?
    /// For a call, the overloads that fit the types of its arguments.
    var overloads: [Overload] = []
    /// Whether the checker has replaced the type variables in `type`.
    var isTypeFinal = false
    /// If the node is the name of a type, such as `int`, that type as a value.
    var constant: CELValue?

    init(_ kind: Kind, at offset: Int) {
        self.kind = kind
        self.offset = offset
        var height = 0
        var nesting = 0
        Self.forEachChild(kind) { child in
            height = max(height, child.height)
            nesting = max(nesting, child.nesting)
        }
        self.height = height + 1
        self.nesting = nesting + (Self.countsAsNesting(kind) ? 1 : 0)
    }

    private static func countsAsNesting(_ kind: Kind) -> Bool {
        switch kind {
        case .select: true
        case .call(let function, let target, _):
            // The names of infix operators begin with an underscore, as in `_+_`.
            target != nil || (function.hasPrefix("_") && function != Operator.and && function != Operator.or)
        default: false
        }
    }

    static func forEachChild(_ kind: Kind, _ visit: (Expression) -> Void) {
        switch kind {
        case .literal, .name, .invalid: break
        case .select(let operand, _, _): visit(operand)
        case .call(_, let target, let arguments):
            if let target { visit(target) }
            arguments.forEach(visit)
        case .list(let elements): elements.forEach { visit($0.value) }
        case .map(let entries):
            for entry in entries {
                visit(entry.key)
                visit(entry.value)
            }
        case .structure(_, let fields): fields.forEach { visit($0.value) }
        case .comprehension(let comprehension):
            [
                comprehension.range, comprehension.initial, comprehension.condition, comprehension.step,
                comprehension.result
            ].forEach(visit)
        }
    }

    /// The expression as a dotted name such as `a.b.c`; nil if it contains more than names.
    var qualifiedName: String? {
        switch kind {
        case .name(let name): name
        case .select(let operand, let field, false): operand.qualifiedName.map { "\($0).\(field)" }
        default: nil
        }
    }
}

/// The functions behind operators, with Kubernetes' names, which appear in messages.
enum Operator {
    static let conditional = "_?_:_", and = "_&&_", or = "_||_", not = "!_", negate = "-_"
    static let equals = "_==_", notEquals = "_!=_", `in` = "@in"
    static let index = "_[_]", optionalIndex = "_[?_]", optionalSelect = "_?._"
    static let add = "_+_", subtract = "_-_", multiply = "_*_", divide = "_/_", modulo = "_%_"
    static let less = "_<_", lessEquals = "_<=_", greater = "_>_", greaterEquals = "_>=_"
    /// The loop condition of `all` and `exists`: true for anything but `false`, even for an error.
    static let notStrictlyFalse = "@not_strictly_false"

    static let relational: [Symbol: String] = [
        .less: less, .lessEquals: lessEquals, .greater: greater, .greaterEquals: greaterEquals, .equals: equals,
        .notEquals: notEquals, .in: `in`
    ]
    static let additive: [Symbol: String] = [.plus: add, .minus: subtract]
    static let multiplicative: [Symbol: String] = [.times: multiply, .divide: divide, .modulo: modulo]
}
