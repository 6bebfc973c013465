// The JSONPath subset of printer columns: `.spec.size`, `.status.conditions[?(@.type=="Ready")].status`,
// `.metadata.labels['a/b']`. Each path is parsed once, when its CRD is loaded. A path into an absent value finds
// nothing.

package struct JSONPath: Sendable, Hashable {
    private enum Step: Sendable, Hashable {
        case name(String)
        case index(Int)
        case all
        /// Selects the elements whose member at a path equals (or does not equal) a value. Without a value, the member
        /// only has to exist.
        case filter([String], JSON?, isEqual: Bool)
    }

    private static let stepsMax = 64
    private var steps: [Step] = []

    /// Parses a path; nil if it is invalid or unsupported.
    package init?(_ text: String) {
        var rest = text[...]
        while let first = rest.first {
            guard steps.count < Self.stepsMax else { return nil }
            switch first {
            case ".":
                rest = rest.dropFirst()
                if rest.first == "*" {
                    rest = rest.dropFirst()
                    steps.append(.all)
                    continue
                }
                let name = Self.name(&rest)
                if name.isEmpty && !rest.isEmpty && rest.first != "[" { return nil }
                if !name.isEmpty { steps.append(.name(name)) }
            case "[":
                guard let step = Self.bracket(&rest) else { return nil }
                steps.append(step)
            default: return nil
            }
        }
    }

    /// Reads a member name, up to the next unescaped separator.
    private static func name(_ rest: inout Substring) -> String {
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

    private static func bracket(_ rest: inout Substring) -> Step? {
        var isQuoted: Character?
        var depth = 0
        var end = rest.startIndex
        for index in rest.indices {
            let next = rest[index]
            if let quote = isQuoted {
                if next == quote { isQuoted = nil }
            } else if next == "'" || next == "\"" {
                isQuoted = next
            } else if next == "[" {
                depth += 1
            } else if next == "]" {
                depth -= 1
                if depth == 0 {
                    end = index
                    break
                }
            }
        }
        guard end > rest.startIndex else { return nil }
        let inner = rest[rest.index(after: rest.startIndex)..<end]
        rest = rest[rest.index(after: end)...]
        if inner == "*" { return .all }
        if let number = Int(inner) { return .index(number) }
        if let text = quoted(inner) { return .name(text) }
        return inner.hasPrefix("?(") && inner.hasSuffix(")") ? filter(inner.dropFirst(2).dropLast()) : nil
    }

    private static func quoted(_ text: Substring) -> String? {
        guard text.count >= 2, let quote = text.first, quote == "'" || quote == "\"", text.last == quote else {
            return nil
        }
        return String(text.dropFirst().dropLast())
    }

    private static func filter(_ text: Substring) -> Step? {
        func path(_ text: Substring) -> [String]? {
            let trimmed = text.filter { $0 != " " }
            guard trimmed.hasPrefix("@.") else { return nil }
            return trimmed.dropFirst(2).split(separator: ".").map(String.init)
        }
        for (sign, isEqual) in [("==", true), ("!=", false)] {
            guard let range = text.firstRange(of: sign) else { continue }
            let given = text[range.upperBound...].drop { $0 == " " }
            let value = String(given.reversed().drop { $0 == " " }.reversed())
            guard let path = path(text[..<range.lowerBound]) else { return nil }
            if let text = quoted(value[...]) { return .filter(path, .string(text), isEqual: isEqual) }
            do { return .filter(path, try JSON.parse(value), isEqual: isEqual) } catch { return nil }
        }
        return path(text).map { .filter($0, nil, isEqual: true) }
    }

    /// The values at the path, in order.
    package func values(in object: JSON) -> [JSON] {
        var found = [object]
        for step in steps {
            switch step {
            case .name(let name): found = found.compactMap { $0[name] }
            case .index(let index):
                found = found.compactMap { value in value[index < 0 ? value.elements.count + index : index] }
            case .all: found = found.flatMap { $0.array ?? $0.object?.map(\.value) ?? [] }
            case .filter(let path, let wanted, let isEqual):
                found = found.flatMap(\.elements).filter { element in
                    let value = element.value(at: path)
                    return wanted == nil ? value != nil : (value == wanted) == isEqual
                }
            }
            if found.isEmpty { return [] }
        }
        return found
    }
}
