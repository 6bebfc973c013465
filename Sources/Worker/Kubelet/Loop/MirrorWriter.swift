// Creates and deletes the mirror pods of static pods. It must never mistake an ordinary pod with the same name for a
// mirror.
import API
import Logging
import Pods

struct MirrorWriter: Sendable {
    let client: any ObjectClient
    let nodeName: String
    let logger: Logger

    func perform(_ step: MirrorStep) async -> MirrorOutcome {
        switch step {
        case .create(let mirror): return await create(mirror)
        case .delete(let namespace, let name, let uid):
            do throws(StatusError) {
                try await client.delete(
                    .pods, namespace: namespace, name: name, DeleteOptions(gracePeriodSeconds: 0, uid: uid))
                return .gone
            } catch {
                // A conflict means that the name now belongs to a pod with another UID, so this mirror is gone.
                return error.isNotFound || error.code == 409 ? .gone : logFailure(error, "\(namespace)/\(name)")
            }
        }
    }

    private func create(_ pod: JSON) async -> MirrorOutcome {
        do throws(StatusError) {
            let node = try await client.get(.nodes, namespace: nil, name: nodeName)
            var mirror = pod
            mirror["metadata", "ownerReferences"] = [
                [
                    "apiVersion": "v1", "kind": "Node", "name": .string(nodeName), "uid": .string(node.uid),
                    "controller": true
                ]
            ]
            do throws(StatusError) {
                return .written(try await client.create(.pods, namespace: pod.namespace, mirror))
            } catch  where error.isAlreadyExists {
                let existing = try await client.get(.pods, namespace: pod.namespace, name: pod.name)
                let isThisNodesMirror = StaticPod.isMirror(existing) && existing["spec", "nodeName"]?.string == nodeName
                if isThisNodesMirror && !existing.isBeingDeleted { return .written(existing) }
                throw error
            }
        } catch {
            return logFailure(error, "\(pod.namespace)/\(pod.name)")
        }
    }

    private func logFailure(_ error: StatusError, _ pod: String) -> MirrorOutcome {
        // `NotFound` is not a rejection, because the Node or the namespace may still be created.
        let isRefused = !error.isTransient && !error.isNotFound
        logger.log(
            level: isRefused ? .warning : .info, "failed to write a mirror pod",
            metadata: ["pod": "\(pod)", "error": "\(error)"])
        return .failed(isRefused: isRefused)
    }
}
