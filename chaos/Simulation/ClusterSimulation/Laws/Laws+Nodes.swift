// Checks that well nodes stay ready, and resets the laws' memory after a restore.
import API
import Fencing
import KVCore

extension Laws {
    /// Faults of masters and of clocks are no excuse.
    func checkReadiness(_ write: Write) {
        guard write.resource == .nodes, write.old?.isReady == true, let node = write.new,
            node.condition("Ready")?["status"] == "Unknown"
        else { return }
        for (fault, time) in faults where timeline.now - time.upperBound < Self.staleMax {
            switch fault {
            case .cutOffNode(let index), .powerOff(let index), .killKubelet(let index):
                if nodeName(index) == node.name { return }
            case .lossyNetwork: return
            default: continue
            }
        }
        broken(.staysReady, about: node.name, "\(node.name) is not ready, although its kubelet runs and is connected")
    }

    /// The restored cluster cannot know what runs, so only fenced pods keep the promise never to run twice.
    func restore(_ view: KVView) {
        let before: [JSON] = truth.all(.pods) + workers.flatMap { $0.runtime.running.map(\.pod) }
        truth.replace(with: view)
        abandoned.formUnion((before + truth.all(.pods)).filter { !FenceTerms.applies(to: $0) }.map(\.uid))
        orphanedAt = orphanedAt.filter { truth.object(uid: $0.key)?.finalizers.contains("orphan") == true }
        successes = successes.mapValues { $0.mapValues { _ in false } }
        // The backup's budget may not have counted the last losses yet.
        losses += truth.pods(of: .web).map { _ in timeline.now }
    }
}
