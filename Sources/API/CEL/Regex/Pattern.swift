// A regular-expression engine with RE2's syntax and semantics: no look-around, no back-references, and time
// proportional to input length times pattern length. It runs all alternatives in parallel (a Pike VM); among several
// matches, the pattern's first alternative wins.

struct Pattern: Sendable {
    /// A pattern with more instructions is refused.
    static let instructionsMax = 100_000

    enum Assertion: Sendable { case textStart, textEnd, lineStart, lineEnd, wordEdge, noWordEdge }

    enum Instruction: Sendable {
        case scalar(UInt32)
        /// An index into `sets`.
        case set(Int)
        case any
        case anyButNewline
        case assert(Assertion)
        case jump(Int)
        /// Continues at both instructions. A match through the first one is preferred.
        case split(Int, Int)
        case match
    }

    let instructions: [Instruction]
    let sets: [ScalarSet]
    /// Whether matches can begin only at the start of the text.
    private let isAnchored: Bool

    init(_ text: String) throws(CELFailure) {
        var parser = PatternParser(text)
        let tree = try parser.parse()
        var compiler = PatternCompiler()
        try compiler.add(tree)
        compiler.instructions.append(.match)
        instructions = compiler.instructions
        sets = compiler.sets
        if case .assert(.textStart) = instructions[0] { isAnchored = true } else { isAnchored = false }
    }

    func matches(_ text: String, _ budget: inout StepBudget) throws(CELFailure) -> Bool {
        try search(text, from: 0, isTest: true, &budget) != nil
    }

    /// The byte range of the first match at or after the byte offset `start`.
    func first(
        in text: String, from start: Int = 0, _ budget: inout StepBudget
    ) throws(CELFailure) -> Range<Int>? {
        try search(text, from: start, isTest: false, &budget)
    }

    /// All matches that do not overlap, up to `limit`.
    func all(in text: String, limit: Int, _ budget: inout StepBudget) throws(CELFailure) -> [String] {
        var found: [String] = []
        var at = 0
        var lastEnd = -1
        let bytes = Array(text.utf8)
        while at <= bytes.count, found.count < limit, let range = try first(in: text, from: at, &budget) {
            // An empty match directly after another match does not count.
            if !range.isEmpty || range.lowerBound != lastEnd {
                found.append(String(decoding: bytes[range], as: UTF8.self))
            }
            lastEnd = range.upperBound
            at = range.upperBound
            if range.isEmpty {
                at += 1
                while at < bytes.count, bytes[at] & 0xC0 == 0x80 { at += 1 }
            }
        }
        return found
    }

    /// The threads of the Pike VM at one position of the text, in order of preference. `places` holds each thread's
    /// instruction, and `starts` the offset at which its match began.
    private struct Threads {
        var places: [Int32] = []
        var starts: [Int] = []
        private var seen: [Int32]
        private var generation: Int32 = 0

        init(_ count: Int) { seen = [Int32](repeating: -1, count: count) }

        mutating func clear() {
            places.removeAll(keepingCapacity: true)
            starts.removeAll(keepingCapacity: true)
            generation += 1
        }

        /// Marks an instruction as visited at this position. Returns false if it already was.
        mutating func enter(_ place: Int) -> Bool {
            if seen[place] == generation { return false }
            seen[place] = generation
            return true
        }
    }

    /// Runs all threads in lockstep, one character at a time, and starts a new thread at each position until a match is
    /// found. A match ends the less preferred threads. With `isTest`, any match is returned at once.
    private func search(
        _ text: String, from start: Int, isTest: Bool, _ budget: inout StepBudget
    ) throws(CELFailure) -> Range<Int>? {
        let scalars = text.unicodeScalars
        var index = text.utf8.index(text.startIndex, offsetBy: start)
        var previous: Unicode.Scalar? = start == 0 ? nil : scalars[scalars.index(before: index)]
        var offset = start
        var now = Threads(instructions.count)
        var next = now
        var stack: [Int] = []
        var found: Range<Int>?
        now.clear()
        while true {
            let scalar = index < scalars.endIndex ? scalars[index] : nil
            if found == nil, !isAnchored || offset == 0 {
                add(0, from: offset, to: &now, previous, scalar, &stack)
            }
            if now.places.isEmpty, found != nil || isAnchored || scalar == nil { return found }
            try budget.take(now.places.count + 1)
            next.clear()
            let width = scalar.map { UTF8.width($0) } ?? 0
            let after = scalar == nil ? index : scalars.index(after: index)
            let following = after < scalars.endIndex ? scalars[after] : nil
            for (thread, place) in now.places.enumerated() {
                let instruction = instructions[Int(place)]
                if case .match = instruction {
                    found = now.starts[thread]..<offset
                    if isTest { return found }
                    break
                }
                guard let scalar, takes(instruction, scalar) else { continue }
                add(Int(place) + 1, from: now.starts[thread], to: &next, scalar, following, &stack)
            }
            guard scalar != nil else { return found }
            swap(&now, &next)
            previous = scalar
            offset += width
            index = after
        }
    }

    private func takes(_ instruction: Instruction, _ scalar: Unicode.Scalar) -> Bool {
        switch instruction {
        case .scalar(let wanted): scalar.value == wanted
        case .set(let index): sets[index].contains(scalar)
        case .any: true
        case .anyButNewline: scalar != "\n"
        default: false
        }
    }

    /// Adds a thread at the instruction `place`. Jumps, splits and assertions are followed at once, so that every added
    /// thread stands at an instruction that reads a character or at `match`.
    private func add(
        _ place: Int, from start: Int, to threads: inout Threads, _ before: Unicode.Scalar?, _ after: Unicode.Scalar?,
        _ stack: inout [Int]
    ) {
        stack.append(place)
        while let place = stack.popLast() {
            guard threads.enter(place) else { continue }
            switch instructions[place] {
            case .jump(let target): stack.append(target)
            case .split(let first, let second):
                stack.append(second)
                stack.append(first)
            case .assert(let assertion): if Self.holds(assertion, before, after) { stack.append(place + 1) }
            default:
                threads.places.append(Int32(place))
                threads.starts.append(start)
            }
        }
    }

    private static func holds(_ assertion: Assertion, _ before: Unicode.Scalar?, _ after: Unicode.Scalar?) -> Bool {
        switch assertion {
        case .textStart: before == nil
        case .textEnd: after == nil
        case .lineStart: before == nil || before == "\n"
        case .lineEnd: after == nil || after == "\n"
        case .wordEdge: isWord(before) != isWord(after)
        case .noWordEdge: isWord(before) == isWord(after)
        }
    }

    private static func isWord(_ scalar: Unicode.Scalar?) -> Bool { scalar.map(ScalarSet.word.contains) ?? false }
}

/// Turns the tree of a pattern into instructions.
private struct PatternCompiler {
    var instructions: [Pattern.Instruction] = []
    var sets: [ScalarSet] = []

    private mutating func append(_ instruction: Pattern.Instruction) throws(CELFailure) {
        guard instructions.count < Pattern.instructionsMax else {
            throw CELFailure("error parsing regexp: expression too large")
        }
        instructions.append(instruction)
    }

    mutating func add(_ node: PatternNode) throws(CELFailure) {
        switch node {
        case .empty: break
        case .scalar(let value): try append(.scalar(value))
        case .any(let takesNewline): try append(takesNewline ? .any : .anyButNewline)
        case .set(let set):
            sets.append(set)
            try append(.set(sets.count - 1))
        case .assert(let assertion): try append(.assert(assertion))
        case .sequence(let nodes): for node in nodes { try add(node) }
        case .choice(let nodes): try choice(nodes[...])
        case .repeated(let inner, let least, let most, let isGreedy):
            for _ in 0..<least { try add(inner) }
            if let most { try optional(inner, most - least, isGreedy) } else { try loop(inner, isGreedy) }
        }
    }

    /// Replaces the placeholder at `place` with a split between the next instruction and `end`.
    private mutating func split(isGreedy: Bool, at place: Int, past end: Int) {
        instructions[place] = isGreedy ? .split(place + 1, end) : .split(end, place + 1)
    }

    private mutating func choice(_ nodes: ArraySlice<PatternNode>) throws(CELFailure) {
        var exits: [Int] = []
        for (index, node) in nodes.enumerated() {
            guard index < nodes.count - 1 else {
                try add(node)
                break
            }
            let fork = instructions.count
            try append(.jump(0))
            try add(node)
            exits.append(instructions.count)
            try append(.jump(0))
            split(isGreedy: true, at: fork, past: instructions.count)
        }
        for exit in exits { instructions[exit] = .jump(instructions.count) }
    }

    private mutating func loop(_ inner: PatternNode, _ isGreedy: Bool) throws(CELFailure) {
        let fork = instructions.count
        try append(.jump(0))
        try add(inner)
        try append(.jump(fork))
        split(isGreedy: isGreedy, at: fork, past: instructions.count)
    }

    private mutating func optional(_ inner: PatternNode, _ count: Int, _ isGreedy: Bool) throws(CELFailure) {
        var forks: [Int] = []
        for _ in 0..<count {
            forks.append(instructions.count)
            try append(.jump(0))
            try add(inner)
        }
        for fork in forks { split(isGreedy: isGreedy, at: fork, past: instructions.count) }
    }
}
