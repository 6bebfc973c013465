// The pre-bind step for a pod with unbound volumes. The scheduler reserves the volumes that it has chosen, writes the
// node into the claims that need new ones, and waits until the storage controller has bound them all.

import API
import Polling

extension Binding {
    /// The time limit for binding volumes; Kubernetes' default.
    private static let volumeBindingTimeout = Duration.seconds(600)
    private static let pollDelayMax = Duration.milliseconds(500)

    /// Writes the choices and waits until the claims are bound. Returns nil on success, and otherwise the outcome that
    /// ends the binding.
    func bindVolumes(_ choices: [VolumeChoice], on node: String) async -> Outcome? {
        for choice in choices {
            if let volume = choice.volume, let outcome = await reserve(volume, for: choice.claim) { return outcome }
        }
        for choice in choices where choice.volume == nil {
            if let outcome = await setSelectedNode(choice.claim, node) { return outcome }
        }
        let deadline = ContinuousClock.now + Self.volumeBindingTimeout
        var backoff = Backoff(from: .milliseconds(5), upTo: Self.pollDelayMax)
        var unboundClaims = choices
        while !unboundClaims.isEmpty {
            if Task.isCancelled || ContinuousClock.now > deadline { return fail("context deadline exceeded") }
            do { try await Task.sleep(for: backoff.next()) } catch { return .failed }
            do throws(StatusError) {
                let choice = unboundClaims[0]
                let claim = try await get(choice.claim)
                let view = SchedulingClaim(claim)
                if view.isBound {
                    // The node may not reach another volume than the chosen one.
                    guard view.volumeName == choice.volume ?? view.volumeName else {
                        return fail("the claim \(choice.claim) was bound to another volume")
                    }
                    unboundClaims.removeFirst()
                } else if let volume = choice.volume {
                    if let outcome = await reserve(volume, for: choice.claim) { return outcome }
                } else if view.selectedNode != node {
                    // A provisioner removes the annotation to ask for another node.
                    return fail("the volume cannot be provisioned on node \(node)")
                }
            } catch { if error.isNotFound { return fail(error.message) } }
        }
        return nil
    }

    private func get(_ key: String) async throws(StatusError) -> JSON {
        // The key is `namespace/name`, and the namespace is the pod's.
        let name = String(key.dropFirst(pod.namespace.count + 1))
        return try await client.get(.persistentVolumeClaims, namespace: pod.namespace, name: name)
    }

    /// Writes the claim into the volume's `claimRef`, unless it stands there. Returns nil on success.
    private func reserve(_ name: String, for key: String) async -> Outcome? {
        do throws(StatusError) {
            let claim: JSON = try await get(key)
            var volume: JSON = try await client.get(.persistentVolumes, namespace: nil, name: name)
            guard !volume.isBeingDeleted, SchedulingVolume(volume).canBind(SchedulingClaim(claim), key) else {
                return fail("the volume \(name) is not available any more")
            }
            guard volume["spec", "claimRef"] == nil else { return nil }
            volume["metadata", "annotations", "pv.kubernetes.io/bound-by-controller"] = "yes"
            volume["spec", "claimRef"] = ObjectReference(claim).tree
            _ = try await client.update(.persistentVolumes, namespace: nil, name: name, volume)
            return nil
        } catch { return fail(error.message) }
    }

    /// Sets the `selected-node` annotation of a claim. Returns nil on success.
    private func setSelectedNode(_ key: String, _ node: String) async -> Outcome? {
        do throws(StatusError) {
            let claim = try await get(key)
            if claim.annotations[LocalStorage.selectedNode] == node || SchedulingClaim(claim).isBound { return nil }
            let patch: JSON = [
                "metadata": [
                    "resourceVersion": .string(claim.resourceVersion),
                    "annotations": [LocalStorage.selectedNode: .string(node)]
                ]
            ]
            _ = try await client.patch(
                .persistentVolumeClaims, namespace: pod.namespace, name: claim.name, subresource: nil, type: .merge,
                patch)
            return nil
        } catch { return fail(error.message) }
    }

    /// Records the problem as an event of the pod, and returns `.failed`.
    private func fail(_ message: String) -> Outcome {
        recordEvent(
            warning: true, "FailedScheduling", "running PreBind plugin \"VolumeBinding\": binding volumes: \(message)")
        return .failed
    }
}
