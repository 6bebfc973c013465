// Keeps CSI volumes up to date while their pod runs. It republishes them with fresh tokens if the driver requires that,
// and expands the file systems of resized volumes. A failure does not affect the running pod.
import API
import Glibc
import Logging
import Pods

extension DriverVolumes {
    /// Refreshes the pod's mounted volumes, and returns the errors.
    package func refresh(_ pod: JSON, group: gid_t?) async -> [VolumeError] {
        var problems: [VolumeError] = []
        for one in mounted(pod.uid) {
            do {
                try await refresh(one, pod, group)
            } catch {
                let text = (error as? VolumeError)?.message ?? "\(error)"
                problems.append(VolumeError("volume \"\(one.volume.name)\": \(text)"))
            }
        }
        return problems
    }

    private func refresh(_ one: Mounted, _ pod: JSON, _ group: gid_t?) async throws {
        let volume = one.volume
        let driver = try registry.driver(volume.driver)
        let policy = try await registry.policy(of: volume.driver)
        if policy.publishesAgain {
            let context = policy.attaches && !volume.isEphemeral ? try await attachment(of: volume) : [:]
            let directory = folders.published(volume, to: pod.uid)
            try await publish(volume, in: directory, for: pod, driver, policy, context, group)
        }
        if let claim = one.claim, driver.abilities.contains(.expansion) { try await grow(volume, claim, pod, driver) }
    }

    /// Expands the file system if the PersistentVolume is larger than the claim's status says, then updates that
    /// status.
    func grow(_ volume: DriverVolume, _ claimName: String, _ pod: JSON, _ driver: DriverClient) async throws {
        let claim = try await client.get(.persistentVolumeClaims, namespace: pod.namespace, name: claimName)
        let found = try await client.get(.persistentVolumes, namespace: nil, name: volume.name)
        guard let size = found["spec", "capacity", "storage"], let bytes = Amount.units(size),
            let known = Amount.units(claim["status", "capacity", "storage"]), bytes > known
        else { return }
        try await driver.expand(
            volume, at: folders.published(volume, to: pod.uid) + "/mount", staging: staging(of: volume, driver),
            bytes: bytes, secrets: try await secrets(volume.expandSecret))
        _ = try await client.patch(
            .persistentVolumeClaims, namespace: pod.namespace, name: claimName, subresource: "status", type: .merge,
            Self.growth(of: claim, to: size))
        logger.notice("a volume has grown", metadata: ["volume": "\(volume.name)", "bytes": "\(bytes)"])
    }

    /// The patch for a claim's status after a resize: it sets the new size and removes the resize conditions.
    package static func growth(of claim: JSON, to size: JSON) -> JSON {
        let passing = ["Resizing", "FileSystemResizePending", "ControllerResizeError", "NodeResizeError"]
        let conditions = (claim["status", "conditions"]?.elements ?? []).filter {
            !passing.contains($0["type"]?.string ?? "")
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
