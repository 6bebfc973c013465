// Checks whether a cluster can take a fault, and finds the hosts of a role. No I/O.
import ChaosCore

package struct FaultTargets: Sendable {
    private let names: FaultHosts
    let hasOperator: Bool

    package init(masters: Int, workers: Int, hasOperator: Bool) {
        (names, self.hasOperator) = (FaultHosts(masters: masters, workers: workers), hasOperator)
    }

    var masters: [String] { names.masters }
    var workers: [String] { names.workers }

    /// Reads a list of faults, and throws unless all can strike here.
    package func faults(_ list: String) throws(TestObstacle) -> [TestFault] {
        let faults: [TestFault]
        do { faults = try FaultGroup.list(list, on: names).map { TestFault($0) } } catch {
            throw TestObstacle(error.description)
        }
        for fault in faults {
            for part in fault.parts { if let need = need(of: part) { throw TestObstacle("\(part) needs \(need)") } }
        }
        return faults
    }

    /// Reads one fault, and throws unless it can strike here.
    package func fault(_ text: String) throws(TestObstacle) -> TestFault {
        let faults = try faults(text)
        guard faults.count == 1 else { throw TestObstacle("'\(text)' names several faults in turn") }
        return faults[0]
    }

    /// Names the part that the cluster lacks for this fault.
    func need(of fault: TestFault) -> String? {
        if fault.api?.strikesProcess == true, !hasOperator {
            return "an operator: name it with --run"
        }
        return FaultPlace.test.need(of: fault.first, on: names)
    }

    func hosts(_ target: FaultChoice.Target, leader: String?, seed: UInt64) -> [String] {
        var generator = SeededGenerator(seed: seed)
        func one(of names: [String]) -> [String] { Array(names.shuffled(using: &generator).prefix(1)) }
        switch target {
        case .host(let name): return [name]
        case .role(.leader): return masters.filter { $0 == leader }
        case .role(.follower): return one(of: masters.filter { $0 != leader })
        case .role(.master): return one(of: masters)
        case .role(.worker): return one(of: workers)
        case .role(.masters): return masters
        case .role(.workers): return workers
        case .role(.all): return masters + workers
        case .role(.balancer), .role(.holder): return []
        }
    }
}
