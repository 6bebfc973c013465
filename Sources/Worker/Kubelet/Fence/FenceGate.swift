// Lets a pod that opted in to fencing mount volumes and start containers only under a permit and a running guard.
import API
import Fencing
import Glibc
import Logging
import System

package struct FenceGate: Sendable {
    struct Refusal: Error, CustomStringConvertible {
        let description: String
    }

    /// A worker that has just started gets its permit and its guard within so many tenths of a second.
    private static let attemptsMax: Int = 50

    /// nil if this worker does not fence.
    package private(set) var agent: FenceAgent?
    private let folder: FenceFolder = FenceFolder()

    package init() {}

    package init(node: String, logger: Logger) throws(FileError) {
        try Files.makeDirectory(folder.pods, mode: 0o700)
        agent = FenceAgent(node: node, logger: logger) { [folder] permit in
            do { try Files.write(permit.text, to: folder.permit) } catch { logger.error("fencing: \(error)") }
        }
    }

    /// While the result lives, the guard does not take the pod for stopped. nil for a pod that has not opted in.
    func enter(_ pod: JSON, _ client: any ObjectClient) async throws -> OpenFile? {
        guard FenceTerms.applies(to: pod) else { return nil }
        guard let agent else {
            throw Refusal(description: "the pod selects \(FenceTerms.label), but this worker has no --fencing-watchdog")
        }
        for _ in 0..<Self.attemptsMax {
            if try await agent.confirm(pod, client), let pass = try folder.lock(.starting, LOCK_SH | LOCK_NB),
                agent.allows(pod.uid),
                try folder.lock(.guarding, LOCK_SH | LOCK_NB) == nil
            {
                if !Files.exists("\(folder.pods)/\(pod.uid)") {
                    try Files.writeInPlace([], to: "\(folder.pods)/\(pod.uid)")
                }
                // The guard may have listed the pods just before, and the permit may be that of a new Lease.
                if agent.allows(pod.uid), try await agent.confirm(pod, client) { return pass }
            }
            try await Task.sleep(for: .milliseconds(100))
        }
        throw Refusal(
            description: agent.allows(pod.uid)
                ? "fencing: the guard does not run; the worker's log says why"
                : "fencing: the masters have not confirmed that the pod is still this node's")
    }

    /// Whether the guard may have paused the pod, so that a failed probe says nothing about it.
    func mayPause(_ pod: JSON) -> Bool { FenceTerms.applies(to: pod) && agent?.hasFreshPermit == false }

    /// Tells a restored cluster when this node runs no fenced pod that it does not know. Runs until it is cancelled.
    package func keepReporting(_ client: any ObjectClient) async {
        await agent?.keepReporting(client) { [folder] in try Files.list(folder.pods) }
    }

    func didMount(_ uid: String) throws(FileError) { try folder.update(uid, isReleased: false) }

    /// The pod has no processes, and its volumes were unmounted as far as possible.
    func leave(_ uid: String) throws(FileError) {
        agent?.forget(uid)
        try folder.update(uid, isReleased: true)
    }
}
