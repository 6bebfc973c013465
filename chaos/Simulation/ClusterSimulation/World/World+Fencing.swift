// The models around the shipped `FenceAgent`: a guard that is as late as the watchdog allows, and the network between
// workers, which still works when they are cut off from the masters.
import CRI
import Pods
import API
import Fencing
import System

extension World {
    /// Called once a second.
    func enforcePermit(of worker: Worker) {
        let lateSeconds: Int64 = mistake == .guardWithoutWatchdog ? 30 : 2 * Int64(FenceTerms.watchdogSeconds) - 1
        for container in worker.runtime.running where FenceTerms.applies(to: container.pod) {
            if Clock.sinceBoot() >= worker.permit.end { laws.checkLapse(of: container.pod) }
            guard !worker.permit.allows(container.pod.uid, now: Clock.sinceBoot() - lateSeconds * 1_000_000_000) else {
                continue
            }
            worker.machine.run { worker.runtime.end(container.seen.status.id, code: 137) }
        }
    }

    @Sendable func askToVouch(_ witness: FenceAgent.Witness) async -> Bool {
        await pause(0...1000)
        let vouches: Bool =
            mistake != .nobodyVouches && workers.first { $0.name == witness.name }?.fenceAgent?.vouch() == true
        await pause(0...1000)
        return vouches && !(isLossy && timeline.chance.happens(percent: 30))
    }
}
