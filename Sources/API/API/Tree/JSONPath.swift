// The JSONPath expressions of a CRD's printer columns, in the syntax of client-go's `jsonpath`. Examples are
// `.spec.size`, `.status.conditions[?(@.type=="Ready")].status`, `.status.conditions[-1:]` and
// `.metadata.labels['a\.b/c']`. A path is parsed once, when the API server loads the CRD. A path to an absent field
// yields no values.

package struct JSONPath: Sendable, Hashable {
    private enum Step: Sendable, Hashable {
        case name(String)
        case index(Int)
        case slice(start: Int?, end: Int?, stride: Int)
        /// The wildcard `*`: all elements of an array, or all member values of an object.
        case all
        /// Recursive descent (`..`): the value itself and all values nested in it.
        case descent
        /// Several choices in one pair of brackets, such as `[0,2]`.
        case union([Step])
        /// A filter such as `[?(@.type=="Ready")]`. It keeps each element that has a value at the path; if there is a
        /// comparison, that value must also satisfy it.
        case filter([Step], Comparison?)
    }

    private struct Comparison: Sendable, Hashable {
        enum Operator: String {
            case equal = "==", notEqual = "!=", less = "<", greater = ">", lessOrEqual = "<=", greaterOrEqual = ">="
        }
        var comparisonOperator: Operator
        var operand: JSON

        func holds(for value: JSON) -> Bool {
            switch comparisonOperator {
            case .equal: value == operand
            case .notEqual: value != operand
            case .less: Self.precedes(value, operand)
            case .greater: Self.precedes(operand, value)
            case .lessOrEqual: value == operand || Self.precedes(value, operand)
            case .greaterOrEqual: value == operand || Self.precedes(operand, value)
            }
        }

        private static func precedes(_ left: JSON, _ right: JSON) -> Bool {
            switch (left, right) {
            case (.int(let left), .int(let right)): left < right
            case (.double(let left), .double(let right)): left < right
            case (.string(let left), .string(let right)): left.utf8.lexicographicallyPrecedes(right.utf8)
            default: false
            }
        }
    }

    private static let stepsMax = 64
    /// Unions and descents multiply the values that a path finds; the values beyond this number are dropped.
    private static let valuesMax = 10_000
    private let steps: [Step]

    /// Parses a path; nil if it is invalid or unsupported.
    package init?(_ text: String) {
        guard let steps = Self.parseSteps(text[...], isInFilter: false) else { return nil }
        self.steps = steps
    }

    /// Parses a path into steps. To bound the cost of evaluation, a path may have only one `..`, and the path inside a
    /// filter may have no `..`, union or further filter.
    private static func parseSteps(_ text: Substring, isInFilter: Bool) -> [Step]? {
        var steps: [Step] = []
        var rest = text
        while let first = rest.first {
            guard steps.count < stepsMax else { return nil }
            if rest.hasPrefix("..") {
                guard !isInFilter, !steps.contains(.descent) else { return nil }
                // Only the first dot is consumed. The second one begins the next step, as in `..name`.
                rest = rest.dropFirst()
                steps.append(.descent)
            } else if rest.hasPrefix(".*") {
                rest = rest.dropFirst(2)
                steps.append(.all)
            } else if first == "." {
                rest = rest.dropFirst()
                let name = Self.takeName(&rest)
                if !name.isEmpty { steps.append(.name(name)) }
            } else {
                guard first == "[", let inner = takeBracketed(&rest) else { return nil }
                guard let step = isInFilter ? parseChoice(inner) : parseSelection(inner) else { return nil }
                steps.append(step)
            }
        }
        return steps
    }

    /// Reads a member name, up to the next unescaped separator.
    private static func takeName(_ rest: inout Substring) -> String {
        var name = ""
        while let next = rest.first, next != ".", next != "[" {
            rest = rest.dropFirst()
            if next == "\\", let escaped = rest.first {
                name.append(escaped)
                rest = rest.dropFirst()
            } else {
                name.append(next)
            }
        }
        return name
    }

    /// Removes a bracketed part from the start of `rest`, and returns the text between the brackets.
    private static func takeBracketed(_ rest: inout Substring) -> Substring? {
        var quote: Character?
        var depth = 0
        for index in rest.indices {
            let next = rest[index]
            if quote != nil {
                if next == quote { quote = nil }
            } else if next == "'" || next == "\"" {
                quote = next
            } else if next == "[" {
                depth += 1
            } else if next == "]" {
                depth -= 1
                guard depth == 0 else { continue }
                let inner = rest[..<index].dropFirst()
                rest = rest[index...].dropFirst()
                return inner
            }
        }
        return nil
    }

    /// Parses the text between brackets: a filter, a single choice, or a comma-separated union of choices.
    private static func parseSelection(_ text: Substring) -> Step? {
        if text.hasPrefix("?(") && text.hasSuffix(")") { return parseFilter(text.dropFirst(2).dropLast()) }
        if text.isEmpty { return .index(0) }
        let parts = text.split(separator: ",", omittingEmptySubsequences: false)
        let choices = parts.compactMap { parseChoice(trimmed($0)) }
        guard choices.count == parts.count, choices.count <= stepsMax else { return nil }
        return choices.count == 1 ? choices[0] : .union(choices)
    }

    /// Parses a single choice: `*`, an index, a quoted member name, or a slice `start:end:stride`.
    private static func parseChoice(_ text: Substring) -> Step? {
        if text == "*" { return .all }
        if let number = Int(text) { return .index(number) }
        if let name = unquoted(text) { return .name(name.filter { $0 != "\\" }) }
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard (2...3).contains(parts.count), parts.allSatisfy({ $0.isEmpty || Int($0) != nil }) else { return nil }
        let stride = parts.count == 3 ? Int(parts[2]) ?? 1 : 1
        return stride > 0 ? .slice(start: Int(parts[0]), end: Int(parts[1]), stride: stride) : nil
    }

    private static func trimmed(_ text: Substring) -> Substring {
        var rest = text.drop { $0 == " " }
        while rest.last == " " { rest = rest.dropLast() }
        return rest
    }

    private static func unquoted(_ text: Substring) -> String? {
        guard text.count >= 2, let quote = text.first, quote == "'" || quote == "\"", text.last == quote else {
            return nil
        }
        return String(text.dropFirst().dropLast())
    }

    /// Parses the inside of `?(...)`: a path that begins with `@`, optionally followed by an operator and a literal.
    private static func parseFilter(_ text: Substring) -> Step? {
        let left = text.prefix { !"!<>=".contains($0) }
        let path = trimmed(left)
        guard path.first == "@", let steps = parseSteps(path.dropFirst(), isInFilter: true) else { return nil }
        if left.endIndex == text.endIndex { return .filter(steps, nil) }
        let operatorText = text[left.endIndex...].prefix { "!<>=".contains($0) }
        guard let comparisonOperator = Comparison.Operator(rawValue: String(operatorText)) else { return nil }
        let right = trimmed(text[operatorText.endIndex...])
        do {
            let operand = try unquoted(right).map(JSON.string) ?? JSON.parse(String(right))
            return .filter(steps, Comparison(comparisonOperator: comparisonOperator, operand: operand))
        } catch {
            return nil
        }
    }

    /// The values at the path, in order.
    package func values(in object: JSON) -> [JSON] { Self.values(at: steps, in: object) }

    private static func values(at steps: [Step], in object: JSON) -> [JSON] {
        steps.reduce([object]) { matches, step in
            var next: [JSON] = []
            for value in matches where next.count < valuesMax { next += select(step, from: value) }
            return next.count > valuesMax ? Array(next.prefix(valuesMax)) : next
        }
    }

    /// Returns the values that one step selects from `value`.
    private static func select(_ step: Step, from value: JSON) -> [JSON] {
        switch step {
        case .name(let name): return value[name].map { [$0] } ?? []
        case .index(let index): return value[index < 0 ? value.elements.count + index : index].map { [$0] } ?? []
        case .slice(let start, let end, let stride):
            let all = value.elements
            let bounds = [start ?? 0, end ?? all.count].map { $0 < 0 ? all.count + $0 : $0 }
            guard bounds[0] >= 0, bounds[0] < bounds[1], bounds[1] <= all.count else { return [] }
            return (bounds[0]..<bounds[1]).filter { ($0 - bounds[0]).isMultiple(of: stride) }.map { all[$0] }
        case .all: return value.array ?? value.object?.map(\.value) ?? []
        case .descent: return descendants(from: value)
        case .union(let choices): return choices.flatMap { select($0, from: value).prefix(valuesMax) }
        case .filter(let path, let comparison):
            return value.elements.filter { element in
                values(at: path, in: element).contains { comparison?.holds(for: $0) ?? true }
            }
        }
    }

    private static func descendants(from value: JSON) -> [JSON] {
        var matches: [JSON] = []
        var pending = [value]
        while matches.count < valuesMax, let next = pending.popLast() {
            matches.append(next)
            pending += select(.all, from: next).reversed()
        }
        return matches
    }
}
