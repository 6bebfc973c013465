// Creates and deletes the mirror pods of static pods. It must never mistake an ordinary pod with the same name for a
// mirror.
import API
import Logging
import Pods

struct MirrorWriter: Sendable {
    let client: any ObjectClient
    let nodeName: String
    let logger: Logger

    func carryOut(_ step: MirrorStep) async -> MirrorOutcome {
        switch step {
        case .create(let mirror): return await create(mirror)
        case .delete(let namespace, let name, let uid):
            do throws(StatusError) {
                try await client.delete(
                    .pods, namespace: namespace, name: name, DeleteOptions(gracePeriodSeconds: 0, uid: uid))
                return .gone
            } catch {
                // A conflict means that the name now belongs to a pod with another UID, so this mirror is gone.
                return error.isNotFound || error.code == 409 ? .gone : failed(error, "\(namespace)/\(name)")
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
                let other = try await client.get(.pods, namespace: pod.namespace, name: pod.name)
                let isOwn = StaticPod.isMirror(other) && other["spec", "nodeName"]?.string == nodeName
                if isOwn && !other.isBeingDeleted { return .written(other) }
                throw error
            }
        } catch {
            return failed(error, "\(pod.namespace)/\(pod.name)")
        }
    }

    private func failed(_ error: StatusError, _ pod: String) -> MirrorOutcome {
        // `NotFound` is not a rejection, because the Node or the namespace may still be created.
        let isRefused = !error.isTransient && !error.isNotFound
        logger.log(
            level: isRefused ? .warning : .info, "a mirror pod is not written",
            metadata: ["pod": "\(pod)", "error": "\(error)"])
        return .failed(isRefused: isRefused)
    }
}
