// Checks whether a cluster can take a fault, and finds the hosts of a role. No I/O.
import ChaosCore

package struct FaultTargets: Sendable {
    package enum Setting: Equatable, Sendable {
        case test(hasOperator: Bool)
        case development(hasCables: Bool)
    }

    /// A master ends a partition by its own timer, which has this limit.
    private static let partitionMillisecondsMax: Int = 60_000
    let masters: [String]
    let workers: [String]
    let setting: Setting

    package init(masters: Int, workers: Int, _ setting: Setting) {
        self.masters = (0..<masters).map { "m\($0 + 1)" }
        self.workers = (0..<workers).map { "w\($0 + 1)" }
        self.setting = setting
    }

    /// Reads a fault, and throws unless it can strike here.
    package func fault(_ text: String) throws(TestObstacle) -> TestFault {
        let fault = try TestFault(text, hosts: masters + workers)
        if let need = need(of: fault) { throw TestObstacle("\(fault) needs \(need)") }
        return fault
    }

    /// Names the part that the cluster lacks for this fault.
    func need(of fault: TestFault) -> String? {
        switch (fault.kind, setting) {
        case (.api, .development): "the cluster of 'tern test'"
        case (.api(.crash, _), .test(hasOperator: false)): "an operator: name it with --run"
        case (.api, .test): nil
        case (.host(let choice), .test) where choice.touchesWorkers && choice.kind == .restart: "real workers"
        case (.host(let choice), _): need(of: choice, milliseconds: fault.milliseconds)
        }
    }

    private func need(of choice: FaultChoice, milliseconds: Int) -> String? {
        if !choice.touchesMasters { return workers.isEmpty ? "a cluster with nodes" : nil }
        if choice.kind == .isolate, setting != .development(hasCables: true) {
            return "a development cluster with namespaces; 'partition' works on loopback"
        }
        if choice.kind == .partition, milliseconds > Self.partitionMillisecondsMax { return "a length of at most 1m" }
        let needsPeer = [.leadership, .partition].contains(choice.kind) || choice.target == .role(.follower)
        return needsPeer && masters.count == 1 ? "several masters" : nil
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
