// Keeps CSI volumes up to date while their pod runs. It republishes them with fresh tokens if the driver requires that,
// and expands the file systems of resized volumes. A failure does not affect the running pod.
import API
import Glibc
import Logging
import Pods

extension DriverVolumes {
    /// Refreshes the pod's mounted volumes, and returns the errors. `group` is the pod's `fsGroup`.
    package func refresh(_ pod: JSON, group: gid_t?) async -> [VolumeError] {
        var errors: [VolumeError] = []
        for mountedVolume in mounted(pod.uid) {
            do {
                try await refresh(mountedVolume, pod, group)
            } catch {
                var problem: VolumeError = error as? VolumeError ?? VolumeError("\(error)")
                problem.message = "volume \"\(mountedVolume.volume.name)\": \(problem.message)"
                errors.append(problem)
            }
        }
        return errors
    }

    private func refresh(_ mountedVolume: MountedVolume, _ pod: JSON, _ group: gid_t?) async throws {
        let volume = mountedVolume.volume
        let driver = try registry.driver(volume.driver)
        let policy = try await registry.policy(of: volume.driver)
        if policy.requiresRepublish {
            // The publish context comes from the VolumeAttachment, and is empty for a volume that needs none.
            let context = policy.requiresAttach && !volume.isEphemeral ? try await waitForAttachment(of: volume) : [:]
            let directory = paths.published(volume, to: pod.uid)
            try await publish(volume, in: directory, for: pod, driver, policy, context, group)
        }
        if let claim = mountedVolume.claim, driver.capabilities.contains(.expansion) {
            try await expandIfResized(volume, claim, pod, driver)
        }
    }

    /// Expands the file system if the PersistentVolume is larger than the claim's status says, then updates that
    /// status. A read-only mount cannot be expanded.
    func expandIfResized(_ volume: DriverVolume, _ claimName: String, _ pod: JSON, _ driver: DriverClient) async throws
    {
        guard !volume.isReadOnly else { return }
        var claim = try await client.get(.persistentVolumeClaims, namespace: pod.namespace, name: claimName)
        let persistentVolume = try await client.get(.persistentVolumes, namespace: nil, name: volume.name)
        guard let (size, bytes) = NodeResize.grownSize(of: persistentVolume, claim) else { return }
        let step = NodeResize(rawValue: claim["status", "allocatedResourceStatuses", "storage"]?.string ?? "")
        // The volume keeps its size and stays usable, until the user asks for another size.
        if step == .infeasible { return }
        if step == .pending { claim = try await patchStatus(of: claim, NodeResize.inProgress.patch(of: claim)) }
        let secrets: [String: String] = try await secrets(volume.expandSecret)
        do throws(VolumeError) {
            try await driver.expand(
                volume, at: paths.published(volume, to: pod.uid) + "/mount", staging: stagingPath(of: volume, driver),
                bytes: bytes, secrets: secrets)
        } catch {
            if error.isFinal {
                let next = NodeResize(after: error, of: claim, bytes: bytes)
                _ = try await patchStatus(of: claim, next.patch(of: claim, failure: error.message))
            }
            var failure: VolumeError = error
            failure.eventReason = "VolumeResizeFailed"
            throw failure
        }
        _ = try await patchStatus(of: claim, Self.resizedStatusPatch(of: claim, to: size))
        logger.notice("expanded a volume", metadata: ["volume": "\(volume.name)", "bytes": "\(bytes)"])
    }

    private func patchStatus(of claim: JSON, _ patch: JSON) async throws(StatusError) -> JSON {
        try await client.patch(
            .persistentVolumeClaims, namespace: claim.namespace, name: claim.name, subresource: "status", type: .merge,
            patch)
    }

    /// The patch for a claim's status after a resize: it sets the new size and removes the resize conditions.
    package static func resizedStatusPatch(of claim: JSON, to size: JSON) -> JSON {
        let resizeConditions = ["Resizing", "FileSystemResizePending", "ControllerResizeError", "NodeResizeError"]
        let conditions = (claim["status", "conditions"]?.elements ?? []).filter {
            !resizeConditions.contains($0["type"]?.string ?? "")
        }
        return [
            "metadata": ["resourceVersion": .string(claim.resourceVersion)],
            "status": [
                "capacity": ["storage": size], "allocatedResourceStatuses": ["storage": .null],
                "conditions": conditions.isEmpty ? .null : .array(conditions)
            ]
        ]
    }
}
