// Compile-time checks of CEL literals: invalid durations, timestamps and regular expressions, lists of mixed types, and
// format strings that do not fit their arguments.

struct LiteralChecks {
    private let environment: CELEnvironment
    private var problems: [Problem] = []
    /// The nodes that were checked. A macro may reference one node twice.
    private var visited: Set<ObjectIdentifier> = []

    static func check(
        _ expression: Expression, in environment: CELEnvironment, _ source: Source
    ) throws(CELCompileError) {
        var checks = LiteralChecks(environment: environment)
        checks.visit(expression, isWithinFormat: false)
        if !checks.problems.isEmpty { throw CELCompileError(checks.problems, in: source) }
    }

    private init(environment: CELEnvironment) { self.environment = environment }

    private mutating func report(_ message: String, at expression: Expression) {
        problems.append(Problem(offset: expression.offset, message: message))
    }

    /// `isWithinFormat`: the node is inside a call of `format`, whose argument list may mix types.
    private mutating func visit(_ expression: Expression, isWithinFormat: Bool) {
        guard visited.insert(ObjectIdentifier(expression)).inserted else { return }
        var isWithinFormat = isWithinFormat
        switch expression.kind {
        case .call(let function, let target, let arguments):
            if let first = arguments.first, case .literal(let value) = first.kind {
                checkLiteralArgument(function, value, first)
            }
            if function == "format", let target, case .literal(.string(let text)) = target.kind,
                case .list(let elements) = arguments[0].kind
            {
                checkFormat(text, elements.map(\.value), expression)
            }
            isWithinFormat = isWithinFormat || function == "format"
        case .list(let elements) where !isWithinFormat && !environment.allowsMixedLiterals:
            checkSameType(elements.map { ($0.value, $0.isOptional) }, reportsOnlyFirst: true)
        case .map(let entries) where !isWithinFormat && !environment.allowsMixedLiterals:
            checkSameType(entries.map { ($0.key, false) }, reportsOnlyFirst: false)
            checkSameType(entries.map { ($0.value, $0.isOptional) }, reportsOnlyFirst: false)
        default: break
        }
        Expression.forEachChild(expression.kind) { visit($0, isWithinFormat: isWithinFormat) }
    }

    /// Checks the first argument of a call, which is the literal `value`.
    private mutating func checkLiteralArgument(_ function: String, _ value: CELValue, _ argument: Expression) {
        do throws(CELFailure) {
            switch (function, value) {
            case ("duration", _): _ = try Conversion.convert(value, to: .duration)
            case ("timestamp", _): _ = try Conversion.convert(value, to: .timestamp)
            case ("matches", .string(let pattern)): _ = try Pattern(pattern)
            default: break
            }
        } catch {
            report("invalid \(function) argument", at: argument)
        }
    }

    /// Reports elements of a list or map literal whose type differs from the first one's. With `reportsOnlyFirst`, only
    /// the first such element is reported.
    private mutating func checkSameType(_ parts: [(expression: Expression, isOptional: Bool)], reportsOnlyFirst: Bool) {
        let types = parts.map { part in
            let type = part.expression.type ?? .dynamic
            return part.isOptional ? type.unwrapped ?? type : type
        }
        for (part, type) in zip(parts, types) where type != types[0] {
            report("expected type '\(types[0])' but found '\(type)'", at: part.expression)
            if reportsOnlyFirst { return }
        }
    }

    /// Checks that each clause of a format string, such as `%.2f`, has an argument of a suitable type.
    private mutating func checkFormat(_ text: String, _ arguments: [Expression], _ call: Expression) {
        var argumentIndex = 0
        var rest = Array(text.utf8)[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else { continue }
            if rest.first == UInt8(ascii: "%") {
                rest = rest.dropFirst()
                continue
            }
            if rest.isEmpty { return report("unexpected end of string", at: call) }
            guard argumentIndex < arguments.count else {
                return report("index \(argumentIndex) out of range", at: call)
            }
            if rest.first == UInt8(ascii: ".") { rest = rest.dropFirst().drop { $0.isASCIIDigit } }
            guard let verb = rest.popFirst() else { return }
            if let message = StringFormat.typeErrorMessage(
                Unicode.Scalar(verb), arguments[argumentIndex].type ?? .dynamic)
            {
                return report(message, at: arguments[argumentIndex])
            }
            argumentIndex += 1
        }
        if argumentIndex < arguments.count {
            let message =
                "too many arguments supplied to string.format (expected \(argumentIndex), got \(arguments.count))"
            report(message, at: call)
        }
    }
}
