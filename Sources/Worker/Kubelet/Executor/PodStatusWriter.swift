// Writes a pod's status as a merge patch. The patch includes the pod's UID, so that it never applies to a later pod of
// the same name. It also includes the resourceVersion, because it replaces the whole list of conditions, some of which
// belong to other controllers.
import API
import Pods

package struct PodStatusWriter: Sendable {
    private let client: any ObjectClient

    package init(client: any ObjectClient) { self.client = client }

    /// Writes a pod's status and returns the object's new version. `known` is the previous status; fields that the new
    /// one lacks are removed.
    @discardableResult
    package func write(_ pod: JSON, known: JSON, _ status: JSON) async throws(StatusError) -> Int64 {
        var patch: JSON = ["metadata": ["uid": .string(pod.uid)]]
        var body = status
        for key in known.object?.keys ?? [] where status[key] == nil { body[key] = .null }
        patch["status"] = body
        Self.keepTerminalPhase(of: pod, in: &patch)
        // Make the write conditional, because another client may have added a condition that the kubelet has not seen.
        if !pod.resourceVersion.isEmpty { patch["metadata", "resourceVersion"] = .string(pod.resourceVersion) }
        let written: JSON
        do throws(StatusError) {
            written = try await client.patch(
                .pods, namespace: pod.namespace, name: pod.name, subresource: "status", type: .merge, patch)
        } catch  where error.isConflict {
            let current = try await client.get(.pods, namespace: pod.namespace, name: pod.name)
            guard current.uid == pod.uid else { throw error }
            let foreignConditions = (current["status", "conditions"]?.elements ?? []).filter {
                !PodLife.kubeletConditions.contains($0["type"]?.string ?? "")
            }
            let kubeletConditions = (status["conditions"]?.elements ?? []).filter {
                PodLife.kubeletConditions.contains($0["type"]?.string ?? "")
            }
            patch["status", "conditions"] = .array(kubeletConditions + foreignConditions)
            patch["metadata", "resourceVersion"] = .string(current.resourceVersion)
            Self.keepTerminalPhase(of: current, in: &patch)
            written = try await client.patch(
                .pods, namespace: pod.namespace, name: pod.name, subresource: "status", type: .merge, patch)
        }
        return Int64(written.resourceVersion) ?? 0
    }

    /// Keeps the patch from reviving a pod that another writer, such as the pod garbage collector, has ended. Mirror
    /// pods are exempt, because a static pod can run again under the same mirror.
    private static func keepTerminalPhase(of stored: JSON, in patch: inout JSON) {
        let terminalPhases = ["Succeeded", "Failed"]
        guard let storedPhase = stored["status", "phase"]?.string, terminalPhases.contains(storedPhase),
            let newPhase = patch["status", "phase"]?.string, !terminalPhases.contains(newPhase),
            !StaticPod.isMirror(stored)
        else { return }
        patch["status", "phase"] = .string(storedPhase)
    }

    /// Writes the last status of a pod that has ended, then deletes the object.
    package func finish(_ context: PodContext) async -> PodOutcome {
        let spec = context.spec
        do throws(StatusError) {
            try await writeLast(context.status, of: context.pod)
            try await client.delete(
                .pods, namespace: spec.namespace, name: spec.name, DeleteOptions(gracePeriodSeconds: 0, uid: spec.uid))
            return .deleted
        } catch {
            let isOtherPod = error.code == 409 && error.message.contains("UID")
            return error.isNotFound || isOtherPod ? .deleted : .deleteFailed(message: error.description)
        }
    }

    /// A status that the API never takes would keep its pod for ever. Controllers need only the phase.
    private func writeLast(_ status: JSON, of pod: JSON) async throws(StatusError) {
        // With `known: .null`, no field of the stored status is removed.
        do throws(StatusError) {
            try await write(pod, known: .null, status)
        } catch  where error.refusesContent {
            try await write(pod, known: .null, ["phase": status["phase"] ?? .null])
        }
    }
}

extension StatusError {
    /// Whether the request's body is too large or not valid, so that a repetition fails too.
    var refusesContent: Bool { code == 413 || code == 422 }
}
