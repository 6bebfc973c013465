// The pre-bind step for a pod with unbound volumes. The scheduler writes the chosen node into the claims, and waits
// until the storage controller binds them or a provisioner creates their volumes.

import API

extension Binding {
    /// The time limit for binding volumes; Kubernetes' default.
    private static let volumesWithin = Duration.seconds(600)
    private static let pauseMax = Duration.milliseconds(500)

    /// Annotates the claims with the selected node and waits until they are bound. Returns nil on success, and
    /// otherwise the outcome that ends the binding.
    func prepare(_ claims: [String], on node: String) async -> Outcome? {
        for key in claims { if let outcome = await select(key, node) { return outcome } }
        let end = ContinuousClock.now + Self.volumesWithin
        var pause = Duration.milliseconds(5)
        var rest = claims
        while !rest.isEmpty {
            if Task.isCancelled || ContinuousClock.now > end { return fail("context deadline exceeded") }
            do { try await Task.sleep(for: pause) } catch { return .failed }
            pause = min(pause * 2, Self.pauseMax)
            do throws(StatusError) {
                let claim = try await get(rest[0])
                if SchedulingClaim(claim).isBound {
                    rest.removeFirst()
                } else if claim.annotations[LocalStorage.selectedNode] != node {
                    return fail("the volume can not be had on node \(node)")
                }
            } catch { if error.isNotFound { return fail(error.message) } }
        }
        return nil
    }

    private func get(_ key: String) async throws(StatusError) -> JSON {
        let name = String(key.dropFirst(pod.namespace.count + 1))
        return try await client.get(.persistentVolumeClaims, namespace: pod.namespace, name: name)
    }

    private func select(_ key: String, _ node: String) async -> Outcome? {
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

    private func fail(_ message: String) -> Outcome {
        recordEvent(
            warning: true, "FailedScheduling", "running PreBind plugin \"VolumeBinding\": binding volumes: \(message)")
        return .failed
    }
}
