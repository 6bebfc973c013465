// Compile-time checks of CEL literals: invalid durations, timestamps and regular expressions, lists of mixed types, and
// format strings that do not fit their arguments.

struct LiteralChecks {
    private let environment: CELEnvironment
    private var problems: [Problem] = []
    private var seen: Set<ObjectIdentifier> = []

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

    private mutating func visit(_ expression: Expression, isWithinFormat: Bool) {
        guard seen.insert(ObjectIdentifier(expression)).inserted else { return }
        var isWithinFormat = isWithinFormat
        switch expression.kind {
        case .call(let function, let target, let arguments):
            if let first = arguments.first, case .literal(let value) = first.kind { check(function, value, first) }
            if function == "format", let target, case .literal(.string(let text)) = target.kind,
                case .list(let elements) = arguments[0].kind
            {
                checkFormat(text, elements.map(\.value), expression)
            }
            isWithinFormat = isWithinFormat || function == "format"
        case .list(let elements) where !isWithinFormat && !environment.allowsMixedLiterals:
            checkSame(elements.map { ($0.value, $0.isOptional) }, stops: true)
        case .map(let entries) where !isWithinFormat && !environment.allowsMixedLiterals:
            checkSame(entries.map { ($0.key, false) }, stops: false)
            checkSame(entries.map { ($0.value, $0.isOptional) }, stops: false)
        default: break
        }
        Expression.eachChild(expression.kind) { visit($0, isWithinFormat: isWithinFormat) }
    }

    private mutating func check(_ function: String, _ value: CELValue, _ argument: Expression) {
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

    /// Reports elements of a list or map literal whose type differs from the first one's. With `stops`, only the first
    /// such element is reported.
    private mutating func checkSame(_ parts: [(expression: Expression, isOptional: Bool)], stops: Bool) {
        let types = parts.map { part in
            let type = part.expression.type ?? .dynamic
            return part.isOptional ? type.unwrapped ?? type : type
        }
        for (part, type) in zip(parts, types) where type != types[0] {
            report("expected type '\(types[0])' but found '\(type)'", at: part.expression)
            if stops { return }
        }
    }

    private mutating func checkFormat(_ text: String, _ arguments: [Expression], _ call: Expression) {
        var next = 0
        var rest = Array(text.utf8)[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else { continue }
            if rest.first == UInt8(ascii: "%") {
                rest = rest.dropFirst()
                continue
            }
            if rest.isEmpty { return report("unexpected end of string", at: call) }
            guard next < arguments.count else { return report("index \(next) out of range", at: call) }
            if rest.first == UInt8(ascii: ".") { rest = rest.dropFirst().drop { $0 &- 48 < 10 } }
            guard let verb = rest.popFirst() else { return }
            if let message = TextFormat.refusal(Unicode.Scalar(verb), arguments[next].type ?? .dynamic) {
                return report(message, at: arguments[next])
            }
            next += 1
        }
        if next < arguments.count {
            let message = "too many arguments supplied to string.format (expected \(next), got \(arguments.count))"
            report(message, at: call)
        }
    }
}
