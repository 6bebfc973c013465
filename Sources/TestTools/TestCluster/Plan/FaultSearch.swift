// The order in which a test with a budget tries each fault at each write. The budget usually ends long before the list,
// so the first rounds have every fault once, and the next ones the writes that differ in kind. No I/O.
import ChaosCore

/// Faults at two writes of one kind probably find the same bugs.
package struct WriteKind: Hashable, Sendable {
    let key: String
    /// The write deletes an object, or takes its last finalizer.
    let removes: Bool

    package init(_ key: String, removes: Bool = false) { (self.key, self.removes) = (key, removes) }
}

package struct FaultSearch: Sendable {
    /// The first `faults.count` rounds have each fault once.
    package let rounds: [PlannedFault]
    let faults: [TestFault]
    private let kinds: [WriteKind]

    /// `kinds` has the kind of each write of a round without faults.
    package init(_ plan: TestPlan, faults: [TestFault], kinds: [WriteKind]) {
        (self.faults, self.kinds) = (faults, kinds)
        var ranked: [(rank: Int, index: Int, round: PlannedFault)] = []
        for (index, fault) in faults.enumerated() {
            guard case .api(let kind, nil) = fault.kind, kind.dependsOnWrite, !kinds.isEmpty else {
                ranked += plan.rounds(of: fault, writes: kinds.count).map { (0, index, $0) }
                continue
            }
            var generator = SeededGenerator(seed: plan.seed, for: fault.description)
            let offset = Double.random(in: 0..<1, using: &generator)
            let writes = Self.order(of: kinds, for: kind, offset)
            ranked += writes.enumerated().map { place, write in
                (place * Self.reach(of: kind), index, PlannedFault(fault: fault.beginning(at: write), write: write))
            }
        }
        rounds = ranked.sorted { ($0.rank, $0.index) < ($1.rank, $1.index) }.map(\.round)
    }

    /// The numbers of all writes. One of each kind comes first: the last one, because the rest of the command is least
    /// likely to wipe out its damage. `rewind` takes the first ones in turn instead, because it replays all that follows.
    /// The faults that hide or repeat events begin with the writes by which an object goes.
    private static func order(of kinds: [WriteKind], for fault: APIFault, _ offset: Double) -> [Int] {
        if fault == .failedWrite { return tiles(count: kinds.count) }
        let chosen = Set(Dictionary(zip(kinds, 1...)) { fault == .rewind ? $0 : $1 }.values)
        func tier(_ write: Int) -> Int {
            guard chosen.contains(write) else { return 2 }
            return [.expire, .rewind].contains(fault) && kinds[write - 1].removes ? 0 : 1
        }
        return (0...2).flatMap { (wanted: Int) -> [Int] in
            let writes = (1...kinds.count).filter { tier($0) == wanted }
            return fault == .rewind && wanted == 0 ? writes : spread(writes, offset)
        }
    }

    /// For a fault that strikes several writes in a row. Its first rounds meet each write once, from the end backwards.
    private static func tiles(count: Int) -> [Int] {
        let first: [Int] = stride(from: count, to: 0, by: -APIFault.requestsMax).map {
            max(1, $0 - APIFault.requestsMax + 1)
        }
        let taken = Set(first)
        return first + (1...count).reversed().filter { !taken.contains($0) }
    }

    /// Roughly how many writes one round of this fault tests. A fault with a reach of 3 gets every third turn.
    private static func reach(of fault: APIFault) -> Int {
        switch fault {
        case .crash: 1
        case .expire: 3
        case .failedWrite: 4
        case .lostReply, .throttle: 8
        case .rewind, .stale: 10
        case .conflict, .outage, .silence, .freezeOperator, .restartOperator: 16
        }
    }

    /// Reorders writes by steps of the golden ratio, so that any number of the first ones lie evenly over the round.
    private static func spread(_ writes: [Int], _ offset: Double) -> [Int] {
        let keys = writes.indices.map { (Double($0) * 0.618_033_988_75 + offset).truncatingRemainder(dividingBy: 1) }
        return zip(keys, writes).sorted { $0.0 < $1.0 }.map(\.1)
    }

    /// Says how far a test has come whose faults have struck in these rounds.
    package func coverage(of struck: [PlannedFault]) -> [String] {
        let all = "\(struck.count) of \(rounds.count) possible rounds have injected their fault; "
        let lines: [String] = faults.compactMap { fault in
            guard case .api(let kind, nil) = fault.kind, kind.dependsOnWrite, !kinds.isEmpty else { return nil }
            let writes = struck.filter { $0.fault == fault.beginning(at: $0.write) }.map(\.write)
            let met = Set(writes.compactMap { kinds.indices.contains($0 - 1) ? kinds[$0 - 1] : nil })
            return "\(fault): writes \(writes.count), kinds \(met.count)"
        }
        return [all + "without faults there are \(kinds.count) writes of \(Set(kinds).count) kinds"] + lines
    }
}
