// The pre-bind step for a pod with unbound volumes. The scheduler writes the chosen node into the claims, and waits
// until the storage controller binds them or a provisioner creates their volumes.

import API

extension Binding {
    /// The time limit for binding volumes; Kubernetes' default.
    private static let volumeBindingTimeout = Duration.seconds(600)
    private static let pollDelayMax = Duration.milliseconds(500)

    /// Annotates the claims with the selected node and waits until they are bound. Returns nil on success, and
    /// otherwise the outcome that ends the binding. `claims` are `namespace/name` keys.
    func bindVolumes(_ claims: [String], on node: String) async -> Outcome? {
        for key in claims { if let outcome = await setSelectedNode(key, node) { return outcome } }
        let deadline = ContinuousClock.now + Self.volumeBindingTimeout
        var pollDelay = Duration.milliseconds(5)
        var unboundClaims = claims
        while !unboundClaims.isEmpty {
            if Task.isCancelled || ContinuousClock.now > deadline { return fail("context deadline exceeded") }
            do { try await Task.sleep(for: pollDelay) } catch { return .failed }
            pollDelay = min(pollDelay * 2, Self.pollDelayMax)
            do throws(StatusError) {
                let claim = try await get(unboundClaims[0])
                if SchedulingClaim(claim).isBound {
                    unboundClaims.removeFirst()
                } else if claim.annotations[LocalStorage.selectedNode] != node {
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
