// Which fault strikes in which round, and at which write of the tested user. Writes mark the moment, because a time
// would mean another step of the program on each machine. No I/O.
import ChaosCore

package struct PlannedFault: Equatable, Sendable {
    package let fault: TestFault
    /// 0 strikes before the command starts.
    package let write: Int
}

package struct TestPlan: Sendable {
    let seed: UInt64
    package let targets: FaultTargets
    package private(set) var faults: [TestFault] = []
    /// The user has named no fault.
    package let isDefault: Bool

    /// `list` is `all`, `none`, or faults with commas or spaces between them.
    package init(_ list: String, seed: UInt64, targets: FaultTargets) throws(TestObstacle) {
        (self.seed, self.targets, isDefault) = (seed, targets, list == "all")
        switch list {
        case "none": break
        case "all":
            let hosts = [FaultChoice(.kill, .leader), FaultChoice(.pause, .leader), FaultChoice(.kill, .worker)]
            let kinds: [TestFault.Kind] = APIFault.allCases.map { .api($0, write: nil) } + hosts.map { .host($0) }
            faults = kinds.map { TestFault($0) }.filter { targets.need(of: $0) == nil }
        default: faults = try targets.faults(list)
        }
    }

    var isEmpty: Bool { faults.isEmpty }

    /// The default list has no `rewind` for a program whose lists cannot go back in time.
    func faults(acceptsOldLists: Bool) -> [TestFault] {
        faults.filter { !isDefault || acceptsOldLists || $0.api != .rewind }
    }

    /// The rounds of a test without a budget, for a program that makes this many writes without faults.
    package func rounds(writes: Int) -> [PlannedFault] { faults.flatMap { rounds(of: $0, writes: writes) } }

    func rounds(of fault: TestFault, writes: Int) -> [PlannedFault] {
        moments(of: fault, writes: writes).map {
            PlannedFault(fault: $0 == 0 ? fault : fault.beginning(at: $0), write: $0)
        }
    }

    /// A fault's moment does not depend on the rest of the list, so that its round can be repeated alone.
    private func moments(of fault: TestFault, writes: Int) -> [Int] {
        if case .api(_, let write?) = fault.kind { return [write] }
        guard writes > 0, fault.api?.dependsOnWrite != false else { return [0] }
        if fault.api == .crash { return Array(1...writes) }
        let last = fault.api?.allowsProgress == true ? max(1, writes - APIFault.requestsMax + 1) : writes
        var generator = SeededGenerator(seed: seed, for: fault.description)
        return [Int.random(in: 1...last, using: &generator)]
    }
}

extension SeededGenerator {
    init(seed: UInt64, for name: String) { self.init(seed: name.utf8.reduce(seed) { $0 &* 31 &+ UInt64($1) }) }
}
