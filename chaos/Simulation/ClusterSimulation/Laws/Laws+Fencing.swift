// The laws that fencing adds to "never twice": pods stop only when they must, and move in time.
import API
import Fencing

extension Laws {
    private static let moveMax: Milliseconds = 40_000

    /// The faults that may still have an effect.
    private var recentFaults: [(fault: Fault, time: ClosedRange<Milliseconds>)] {
        faults.filter { timeline.now - $0.time.upperBound < 2 * Self.moveMax }
    }

    func checkLapse(of pod: JSON) {
        for (fault, _) in recentFaults {
            switch fault {
            case .cutOffNode, .powerOff, .killKubelet, .lossyNetwork: return
            default: continue
            }
        }
        broken(.keepsRunning, about: pod.name, "\(pod.name) loses its permit, although every worker is well")
    }

    func checkMoves() {
        guard recentFaults.count == 1, let (fault, time) = recentFaults.first, time.contains(timeline.now),
            timeline.now - time.lowerBound > Self.moveMax
        else { return }
        switch fault {
        case .cutOffNode(let node), .powerOff(let node), .killKubelet(let node):
            for pod in truth.all(.pods) where FenceTerms.applies(to: pod) && pod.nodeName == nodeName(node) {
                broken(.moves, about: pod.name, "\(pod.name) is still on the lost node \(pod.nodeName)")
            }
        default: break
        }
    }
}
