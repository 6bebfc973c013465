// The one notation for faults, and its parser (decision 0088). A fault is `NAME[@TARGET][:LENGTH]`. `+` joins faults
// that strike together, and commas or spaces separate those that strike in turn. No I/O.
import System

/// Why a text names no fault that can strike.
package struct FaultRefusal: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// One fault with its target and length: `kill@leader`, `outage:1m`, `crash@3`.
package struct TimedFault: Hashable, Sendable, CustomStringConvertible {
    package enum Kind: Hashable, Sendable {
        case host(FaultChoice)
        /// `write` is the number of the write at which it begins; nil leaves that to the plan.
        case api(APIFault, write: Int?)
    }

    package static let lengths: ClosedRange<Int> = 1...3_600_000
    package var kind: Kind
    /// nil if the user gave no length.
    package var chosenMilliseconds: Int?

    package init(_ kind: Kind, milliseconds: Int? = nil) { (self.kind, chosenMilliseconds) = (kind, milliseconds) }

    package var choice: FaultChoice? { if case .host(let choice) = kind { choice } else { nil } }

    /// By default a worker is away until its replicas are replaced.
    package var milliseconds: Int {
        if let chosenMilliseconds { return chosenMilliseconds }
        switch kind {
        case .api(let fault, _): return fault.defaultMilliseconds
        case .host(let choice) where choice.kind.isMomentary: return 0
        case .host(let choice):
            return max(choice.kind.millisecondsMin, choice.kind.stopsHost && choice.touchesWorkers ? 25_000 : 5000)
        }
    }

    package static func text(milliseconds: Int) -> String {
        milliseconds.isMultiple(of: 1000) ? "\(milliseconds / 1000)s" : "\(milliseconds)ms"
    }

    package var description: String {
        let length = chosenMilliseconds.map { ":" + Self.text(milliseconds: $0) } ?? ""
        switch kind {
        case .host(let choice): return "\(choice)\(length)"
        case .api(let fault, let write): return fault.rawValue + (write.map { "@\($0)" } ?? "") + length
        }
    }
}

/// Faults that strike together.
///
///     try FaultGroup.list("kill@each-worker+delay@all,slow-disk:10s", on: hosts, at: .namespaces)
///     // kill@w1+delay@all, kill@w2+delay@all, slow-disk@leader:10s
package struct FaultGroup: Hashable, Sendable, CustomStringConvertible {
    /// For help texts.
    package static let notation: String = """
        A fault is NAME[@TARGET][:LENGTH], as in kill@leader:15s. '+' joins faults that happen together, and commas \
        separate faults that follow each other. 'tern faults' lists the names and targets.
        """
    private static let partsMax: Int = 8
    private static let groupsMax: Int = 1000

    /// At least one.
    package var parts: [TimedFault]

    package init(_ parts: [TimedFault]) {
        precondition(!parts.isEmpty)
        self.parts = parts
    }

    package var choices: [FaultChoice] { parts.compactMap(\.choice) }
    package var description: String { parts.map(\.description).joined(separator: "+") }

    /// The parts with the lengths that they have together. Without a length of its own, a fault that only hinders its
    /// hosts lasts as long as the longest of the group.
    package var timedParts: [TimedFault] {
        let longest = parts.map(\.milliseconds).max() ?? 0
        return parts.map { part in
            let hinders = part.choice.map { !$0.kind.stopsHost && !$0.kind.isMomentary } ?? false
            guard hinders, part.chosenMilliseconds == nil, longest > part.milliseconds else { return part }
            return TimedFault(part.kind, milliseconds: longest)
        }
    }

    /// Reads a list. `milliseconds` is the length of the faults that name none.
    package static func list(
        _ text: String, on hosts: FaultHosts, milliseconds: Int? = nil
    ) throws(FaultRefusal) -> [FaultGroup] {
        guard milliseconds.map(TimedFault.lengths.contains) ?? true else {
            throw FaultRefusal("the length of a fault must be from 1ms to 1h, such as 15s")
        }
        var groups: [FaultGroup] = []
        for word in text.split(whereSeparator: { $0 == "," || $0.isWhitespace }) {
            groups += try Self.groups(word, hosts, milliseconds)
            guard groups.count <= groupsMax else { throw FaultRefusal("a list has at most \(groupsMax) faults") }
        }
        guard !groups.isEmpty else { throw FaultRefusal("the list of faults is empty") }
        return groups
    }

    /// Reads a list, and throws unless all its faults can strike at the place.
    package static func list(
        _ text: String, on hosts: FaultHosts, at place: FaultPlace, milliseconds: Int? = nil
    ) throws(FaultRefusal) -> [FaultGroup] {
        let groups = try list(text, on: hosts, milliseconds: milliseconds)
        for part in groups.flatMap(\.parts) {
            if let need = place.need(of: part, on: hosts) { throw FaultRefusal("\(part) needs \(need)") }
        }
        return groups
    }

    /// One group, or one for each host of a target such as `each-worker`.
    private static func groups(
        _ word: Substring, _ hosts: FaultHosts, _ milliseconds: Int?
    ) throws(FaultRefusal) -> [FaultGroup] {
        let texts = word.split(separator: "+", omittingEmptySubsequences: false)
        guard texts.count <= partsMax else { throw FaultRefusal("at most \(partsMax) faults can be injected together") }
        var turns: [[TimedFault]] = []
        for text in texts { turns.append(try faults(text, hosts, milliseconds)) }
        guard turns.count(where: { $0.count > 1 }) <= 1 else {
            throw FaultRefusal("only one fault of '\(word)' can be injected into its hosts in turn")
        }
        guard turns.count(where: { $0[0].choice?.kind.usesWire == true }) <= 1 else {
            throw FaultRefusal("'\(word)' can have only one of loss, delay and far")
        }
        for case .api(let fault, _?) in turns.dropFirst().map({ $0[0].kind }) {
            throw FaultRefusal("in '\(word)', \(fault.rawValue) must come first to have the number of a write")
        }
        return (0..<(turns.map(\.count).max() ?? 0)).map { turn in FaultGroup(turns.map { $0[turn % $0.count] }) }
    }

    private static func faults(
        _ text: Substring, _ hosts: FaultHosts, _ fallback: Int?
    ) throws(FaultRefusal) -> [TimedFault] {
        let (head, length) = halves(text, at: ":")
        let (name, target) = halves(head, at: "@")
        let kinds = try kinds(String(name), target.map(String.init), hosts)
        guard let length else { return kinds.map { TimedFault($0, milliseconds: fallback) } }
        // As everywhere on the command line, a bare number counts seconds.
        let milliseconds = GoDuration.milliseconds(Int(length) == nil ? String(length) : "\(length)s").map { Int($0) }
        guard let milliseconds, TimedFault.lengths.contains(milliseconds) else {
            throw FaultRefusal("the length of '\(head)' must be from 1ms to 1h, such as 15s")
        }
        return kinds.map { TimedFault($0, milliseconds: milliseconds) }
    }

    private static func halves(_ text: Substring, at mark: Character) -> (Substring, Substring?) {
        let parts = text.split(separator: mark, maxSplits: 1, omittingEmptySubsequences: false)
        return (parts[0], parts.dropFirst().first)
    }

    private static func kinds(
        _ name: String, _ target: String?, _ hosts: FaultHosts
    ) throws(FaultRefusal) -> [TimedFault.Kind] {
        if let fault = APIFault(rawValue: name) {
            guard let target else { return [.api(fault, write: nil)] }
            guard let write = Int(target), write > 0 else {
                throw FaultRefusal("'\(name)@\(target)' needs the number of a write, as in \(name)@3")
            }
            return [.api(fault, write: write)]
        }
        let kinds = FaultKind.allCases.filter { $0.rawValue == name || $0.aliases.contains(name) }
            .sorted { $0.roles.count < $1.roles.count }
        guard let first = kinds.first else { throw FaultRefusal("there is no fault '\(name)'; see 'tern faults'") }
        let targets = targets(of: kinds, hosts)
        guard let found = targets.first(where: { $0.name == target ?? first.roles[0].rawValue }) else {
            throw FaultRefusal("the target of '\(name)' must be one of \(targets.map(\.name).joined(separator: ", "))")
        }
        return found.choices.map { .host($0) }
    }

    /// Every word that may follow `@`, with the faults that it stands for.
    private static func targets(
        of kinds: [FaultKind], _ hosts: FaultHosts
    ) -> [(name: String, choices: [FaultChoice])] {
        func choice(_ role: Role) -> FaultChoice? {
            kinds.first { $0.roles.contains(role) }.map { FaultChoice($0, role) }
        }
        func each(_ role: Role) -> [(name: String, choice: FaultChoice)] {
            guard let choice = choice(role) else { return [] }
            return hosts.candidates(of: choice).map { ($0, FaultChoice(choice.kind, role, named: $0)) }
        }
        let (masters, workers) = (each(.master), each(.worker))
        var targets: [(name: String, choices: [FaultChoice])] = Role.allCases.compactMap(choice).map {
            ($0.role.rawValue, [$0])
        }
        targets += [("each-master", masters.map(\.choice)), ("each-worker", workers.map(\.choice))]
        targets.append(("each", (masters + workers).map(\.choice)))
        targets += (masters + workers).map { (name: $0.name, choices: [$0.choice]) }
        return targets.filter { !$0.choices.isEmpty }
    }
}
