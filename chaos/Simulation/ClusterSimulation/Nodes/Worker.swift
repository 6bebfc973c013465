// A simulated worker machine: its runtime, its network and its kubelet. n1 and n2 have the label `disk=ssd`; n4 has a
// taint that no app tolerates.
import Fencing
import API
import NodeHost

final class Worker: @unchecked Sendable {
    static let milliCPU: Int64 = 4000

    let machine: Machine
    let runtime: Runtime
    private(set) var labels: [String: String]
    let isTainted: Bool
    /// The number of faults that cut it off now.
    var cuts = 0
    var fences: Bool = false { didSet { labels[FenceTerms.label] = fences ? "true" : nil } }
    /// That of the running kubelet.
    var fenceAgent: FenceAgent?
    /// As the guard has it, which outlives a kubelet.
    var permit: FencePermit = FencePermit()
    /// Raised by each loss of power.
    private(set) var boot = 0
    private var stops = 0
    private var isOff: Bool = false
    /// nil: no kubelet runs.
    private var killKubelet: (() -> Void)?

    init(_ index: Int) {
        machine = Machine(nodeName(index))
        runtime = Runtime(number: index)
        labels = index < 2 ? ["disk": "ssd"] : [:]
        isTainted = index == 3
    }

    var name: String { machine.name }
    var answersPings: Bool { cuts == 0 && !isOff }
    var isDown: Bool { cuts > 0 || killKubelet == nil }
    /// The UIDs of the fenced pods that run.
    var fencedPods: [String] { runtime.running.map(\.pod).filter { FenceTerms.applies(to: $0) }.map(\.uid) }

    /// Starts the kubelet, once each `stop` has had its `start`. `launch` returns the function that kills it.
    func start(_ launch: () -> () -> Void) {
        stops = max(0, stops - 1)
        if stops == 0 { (killKubelet, isOff) = (machine.run(launch), false) }
    }

    func stop(losesPower: Bool) {
        stops += 1
        killKubelet?()
        (killKubelet, fenceAgent) = (nil, nil)
        guard losesPower else { return }
        (boot, isOff) = (boot + 1, true)
        machine.run { runtime.losePower() }
    }

    var configuration: KubeletConfiguration {
        var configuration = KubeletConfiguration(nodeName: name, nodeIPs: ["192.0.2.\(name.dropFirst())"])
        (configuration.labels, configuration.traits) = (labels, [.watchesPeers])
        if isTainted { configuration.taints = [("dedicated", "others", "NoSchedule")] }
        return configuration
    }

    /// Its state, for a story.
    var knowledge: String {
        var facts = [killKubelet == nil ? "no kubelet" : "kubelet runs"]
        if cuts > 0 { facts.append("cut off") }
        if machine.clockAhead != 0 { facts.append("clock off by \(secondsText(machine.clockAhead))") }
        let names = runtime.running.map(\.pod.name)
        facts.append(names.isEmpty ? "no container" : "containers of \(names.joined(separator: " "))")
        return "\(name): \(facts.joined(separator: ", "))"
    }
}
