// Parses regular expressions. Error messages match Go's `regexp`, because clients see them.

indirect enum PatternNode {
    case empty
    case scalar(UInt32)
    case any(takesNewline: Bool)
    case set(ScalarSet)
    case assert(Pattern.Assertion)
    case sequence([PatternNode])
    case choice([PatternNode])
    case repeated(PatternNode, least: Int, most: Int?, isGreedy: Bool)
}

struct PatternParser {
    private struct Flags {
        var ignoresCase = false
        var isMultiline = false
        var dotTakesNewline = false
        var isUngreedy = false
    }

    static let repeatMax = 1000
    static let depthMax = 500

    let text: [Unicode.Scalar]
    var at = 0
    private var flags = Flags()
    private var depth = 0

    init(_ text: String) { self.text = Array(text.unicodeScalars) }

    static func failure(_ code: String, _ part: some Sequence<Unicode.Scalar>) -> CELFailure {
        var shown = String.UnicodeScalarView()
        shown.append(contentsOf: part)
        return CELFailure("error parsing regexp: \(code): `\(String(shown))`")
    }

    var next: Unicode.Scalar? { at < text.count ? text[at] : nil }

    mutating func take(_ word: String) -> Bool {
        guard text[at...].starts(with: word.unicodeScalars) else { return false }
        at += word.unicodeScalars.count
        return true
    }

    mutating func parse() throws(CELFailure) -> PatternNode {
        let node = try choice()
        if next == ")" { throw Self.failure("unexpected )", text) }
        return node
    }

    private mutating func choice() throws(CELFailure) -> PatternNode {
        depth += 1
        defer { depth -= 1 }
        if depth > Self.depthMax { throw Self.failure("expression nests too deeply", text) }
        var branches = [try sequence()]
        while take("|") { branches.append(try sequence()) }
        return branches.count == 1 ? branches[0] : .choice(branches)
    }

    private mutating func sequence() throws(CELFailure) -> PatternNode {
        var nodes: [PatternNode] = []
        while let scalar = next, scalar != "|", scalar != ")" {
            if take("\\Q") {
                while let literal = next, !take("\\E") {
                    at += 1
                    nodes.append(self.literal(literal))
                }
                continue
            }
            let start = at
            guard let atom = try atom() else { continue }
            nodes.append(try repeated(atom, from: start))
        }
        return nodes.isEmpty ? .empty : nodes.count == 1 ? nodes[0] : .sequence(nodes)
    }

    func literal(_ scalar: Unicode.Scalar) -> PatternNode {
        guard flags.ignoresCase, !ScalarSet.otherCases(scalar).isEmpty else { return .scalar(scalar.value) }
        return finished(ScalarSet([scalar.value...scalar.value]))
    }

    private func finished(_ set: ScalarSet) -> PatternNode {
        var set = set
        set.ignoresCase = flags.ignoresCase
        set.prepare()
        return .set(set)
    }

    /// Parses one atom; nil for a group that only changes the flags.
    private mutating func atom() throws(CELFailure) -> PatternNode? {
        let scalar = text[at]
        switch scalar {
        case "(": return try group()
        case "[": return finished(try bracket())
        case "\\": return try escape()
        case "*", "+", "?": throw Self.failure("missing argument to repetition operator", [scalar])
        case ".":
            at += 1
            return .any(takesNewline: flags.dotTakesNewline)
        case "^":
            at += 1
            return .assert(flags.isMultiline ? .lineStart : .textStart)
        case "$":
            at += 1
            return .assert(flags.isMultiline ? .lineEnd : .textEnd)
        default:
            at += 1
            return literal(scalar)
        }
    }

    private mutating func group() throws(CELFailure) -> PatternNode? {
        let start = at
        at += 1
        let outer = flags
        if take("?") {
            if take("P<") || take("<") {
                let name = text[at...].prefix { $0 != ">" }
                let isGood = name.allSatisfy(ScalarSet.word.contains) && !name.isEmpty && name.endIndex < text.count
                if !isGood {
                    throw Self.failure("invalid named capture", text[start..<min(text.count, name.endIndex + 1)])
                }
                at = name.endIndex + 1
            } else if try !readFlags(from: start) {
                return nil
            }
        }
        let inner = try choice()
        guard take(")") else { throw Self.failure("missing closing )", text) }
        flags = outer
        return .sequence([inner])
    }

    /// Reads flags. Returns whether they begin a group, as in `(?i:`; `(?i)` only changes the flags.
    private mutating func readFlags(from start: Int) throws(CELFailure) -> Bool {
        var isOn = true
        var hasFlag = false
        while let scalar = next {
            at += 1
            switch scalar {
            case "i": flags.ignoresCase = isOn
            case "m": flags.isMultiline = isOn
            case "s": flags.dotTakesNewline = isOn
            case "U": flags.isUngreedy = isOn
            case "-" where isOn:
                isOn = false
                hasFlag = false
                continue
            case ":", ")":
                if !isOn && !hasFlag { throw Self.failure("invalid or unsupported Perl syntax", text[start..<at]) }
                return scalar == ":"
            default: throw Self.failure("invalid or unsupported Perl syntax", text[start..<at])
            }
            hasFlag = true
        }
        throw Self.failure("missing closing )", text)
    }

    private mutating func repeated(_ atom: PatternNode, from start: Int) throws(CELFailure) -> PatternNode {
        var node = atom
        var isRepeated = false
        var before = at
        while let (least, most) = try repetition() {
            let isLazy = take("?")
            if isRepeated { throw Self.failure("invalid nested repetition operator", text[before..<at]) }
            isRepeated = true
            node = .repeated(node, least: least, most: most, isGreedy: isLazy == flags.isUngreedy)
            if Self.size(node) > Self.repeatMax { throw Self.failure("invalid repeat count", text[before..<at]) }
            if next != "*", next != "+", next != "?", next != "{" { break }
            before = before == at ? at : before
        }
        return node
    }

    /// The largest number of copies that nested repetitions make of any part of the pattern.
    private static func size(_ node: PatternNode) -> Int {
        switch node {
        case .repeated(let inner, let least, let most, _):
            max(1, most ?? least).multipliedReportingOverflow(by: size(inner)).partialValue
        case .sequence(let nodes), .choice(let nodes): nodes.reduce(1) { max($0, size($1)) }
        default: 1
        }
    }

    private mutating func repetition() throws(CELFailure) -> (Int, Int?)? {
        if take("*") { return (0, nil) }
        if take("+") { return (1, nil) }
        if take("?") { return (0, 1) }
        let start = at
        guard take("{"), let least = number() else {
            at = start
            return nil
        }
        var most: Int? = least
        if take(",") { most = next == "}" ? nil : number() }
        guard take("}"), most != nil || text[at - 2] == "," else {
            at = start
            return nil
        }
        if least > Self.repeatMax || most.map({ $0 > Self.repeatMax || $0 < least }) == true {
            throw Self.failure("invalid repeat count", text[start..<at])
        }
        return (least, most)
    }

    private mutating func number() -> Int? {
        let digits = text[at...].prefix { ScalarSet.digit.contains($0) }
        guard !digits.isEmpty, digits.count == 1 || digits.first != "0" else { return nil }
        at = digits.endIndex
        return digits.count > 8 ? Self.repeatMax + 1 : digits.reduce(0) { $0 * 10 + Int($1.value - 48) }
    }
}

// Escapes and bracket expressions.
extension PatternParser {
    private mutating func escape() throws(CELFailure) -> PatternNode {
        let start = at
        guard at + 1 < text.count else { throw Self.failure("trailing backslash at end of expression", []) }
        if let set = try namedSet() {
            var whole = ScalarSet()
            whole.add(set)
            whole.prepare()
            return .set(whole)
        }
        switch text[at + 1] {
        case "A": at += 2; return .assert(.textStart)
        case "z": at += 2; return .assert(.textEnd)
        case "b": at += 2; return .assert(.wordEdge)
        case "B": at += 2; return .assert(.noWordEdge)
        default: break
        }
        guard let scalar = Unicode.Scalar(try escapedScalar()) else {
            throw Self.failure("invalid escape sequence", text[start..<at])
        }
        return literal(scalar)
    }

    /// Parses a class such as `\d`, `\pL` or `\p{Lu}`. Scripts such as `\p{Greek}`, which Go's `regexp` has, are
    /// refused.
    private mutating func namedSet() throws(CELFailure) -> ScalarSet? {
        guard at + 1 < text.count, text[at] == "\\" else { return nil }
        let letter = text[at + 1]
        let plain: [Unicode.Scalar: ScalarSet] = ["d": .digit, "s": .space, "w": .word]
        let lower = Unicode.Scalar(letter.value | 0x20) ?? letter
        if letter.isASCII, var set = plain[lower] {
            at += 2
            set.isNegated = letter != lower
            set.prepare()
            return set
        }
        guard letter == "p" || letter == "P" else { return nil }
        let start = at
        at += 2
        var name: ArraySlice<Unicode.Scalar> = text[at...].prefix(1)
        if name.first == "{" {
            name = text[(at + 1)...].prefix { $0 != "}" }
            at = name.endIndex
        }
        at = min(at + 1, text.count)
        var isNegated = letter == "P"
        if name.first == "^" {
            name = name.dropFirst()
            isNegated.toggle()
        }
        var shown = String.UnicodeScalarView()
        shown.append(contentsOf: name)
        guard ScalarSet.categoryNames.contains(String(shown)) else {
            throw Self.failure("invalid character class range", text[start..<at])
        }
        var set = ScalarSet()
        set.add(category: String(shown), isNegated: isNegated)
        set.prepare()
        return set
    }

    private mutating func escapedScalar() throws(CELFailure) -> UInt32 {
        let start = at
        at += 1
        guard let scalar = next else { throw Self.failure("trailing backslash at end of expression", []) }
        at += 1
        let controls: [Unicode.Scalar: UInt32] = ["a": 7, "f": 12, "t": 9, "n": 10, "r": 13, "v": 11]
        if let control = controls[scalar] { return control }
        switch scalar {
        case "0"..."7":
            // A single digit other than 0 would be a back-reference.
            let isOctal = scalar == "0" || next.map { ("0"..."7").contains($0) } == true
            guard isOctal else { break }
            var value = scalar.value - 48
            while let digit = next, ("0"..."7").contains(digit), at < start + 4 {
                value = value * 8 + digit.value - 48
                at += 1
            }
            return value
        case "x": if let value = hexadecimal() { return value }
        case _ where scalar.isASCII && !ScalarSet.word.contains(scalar): return scalar.value
        default: break
        }
        throw Self.failure("invalid escape sequence", text[start..<at])
    }

    private mutating func hexadecimal() -> UInt32? {
        let isLong = take("{")
        let digits = text[at...].prefix { $0.properties.isASCIIHexDigit }.prefix(isLong ? 8 : 2)
        at = digits.endIndex
        guard isLong ? take("}") && !digits.isEmpty : digits.count == 2 else { return nil }
        return digits.reduce(0) { $0 << 4 | (UInt32(String($1), radix: 16) ?? 0) }
    }

    private static let posix: [String: [ClosedRange<UInt32>]] = [
        "alnum": [48...57, 65...90, 97...122], "alpha": [65...90, 97...122], "ascii": [0...127],
        "blank": [9...9, 32...32],
        "cntrl": [0...31, 127...127], "digit": [48...57], "graph": [33...126], "lower": [97...122], "print": [32...126],
        "punct": [33...47, 58...64, 91...96, 123...126], "space": [9...13, 32...32], "upper": [65...90],
        "word": [48...57, 65...90, 95...95, 97...122], "xdigit": [48...57, 65...70, 97...102]
    ]

    private mutating func bracket() throws(CELFailure) -> ScalarSet {
        let start = at
        at += 1
        var set = ScalarSet()
        set.isNegated = take("^")
        var isFirst = true
        while isFirst || next != "]" {
            isFirst = false
            guard next != nil else { throw Self.failure("missing closing ]", text[start...]) }
            var named = try posixSet()
            if named == nil { named = try namedSet() }
            if let named {
                set.add(named)
                continue
            }
            let rangeStart = at
            let low = try bracketScalar()
            var high = low
            if next == "-", at + 1 < text.count, text[at + 1] != "]" {
                at += 1
                high = try bracketScalar()
                if high < low { throw Self.failure("invalid character class range", text[rangeStart..<at]) }
            }
            set.add(low...high)
        }
        at += 1
        return set
    }

    private mutating func posixSet() throws(CELFailure) -> ScalarSet? {
        guard text[at...].starts(with: "[:".unicodeScalars) else { return nil }
        var end = at + 2
        while end + 1 < text.count, !(text[end] == ":" && text[end + 1] == "]") { end += 1 }
        guard end + 1 < text.count else { return nil }
        var shown = String.UnicodeScalarView()
        shown.append(contentsOf: text[(at + 2)..<end])
        var name = String(shown)
        let isNegated = name.hasPrefix("^")
        if isNegated { name.removeFirst() }
        guard let ranges = Self.posix[name] else {
            throw Self.failure("invalid character class range", text[at..<(end + 2)])
        }
        at = end + 2
        return ScalarSet(ranges, isNegated: isNegated)
    }

    private mutating func bracketScalar() throws(CELFailure) -> UInt32 {
        guard let scalar = next else { throw Self.failure("missing closing ]", text) }
        if scalar == "\\" { return try escapedScalar() }
        at += 1
        return scalar.value
    }
}
