// The work of `tern volume`: the two steps by which an administrator gives up the data of a claim.
import API
import APIClient
import LocalVolumes
import Operations
import Polling
import Program

package struct ClaimVolume: Sendable {
    private static let waitSecondsMax: Int = 60

    let namespace: String
    private let name: String
    var key: String { "\(namespace)/\(name)" }

    /// Nil unless `key` is `NAMESPACE/CLAIM`.
    package init?(_ key: String) {
        let parts: [Substring] = key.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, parts.allSatisfy(Self.isName) else { return nil }
        (namespace, name) = (String(parts[0]), String(parts[1]))
    }

    static func isName(_ text: Substring) -> Bool {
        text.first.map { $0 != "." } ?? false
            && text.allSatisfy { $0.isASCII && ($0.isLowercase || $0.isNumber || $0 == "-" || $0 == ".") }
    }

    // MARK: Accepting a loss

    package func acceptLoss(_ target: ClusterTarget, consent: Consent) async throws {
        let client: RESTClient = try await target.connect().client
        guard let claim = try await client.find(.persistentVolumeClaims, namespace: namespace, name: name) else {
            throw CommandFailure("there is no claim \(key)")
        }
        var volume: JSON? = .none
        if let volumeName = claim["spec", "volumeName"]?.string, !volumeName.isEmpty {
            volume = try await client.find(.persistentVolumes, name: volumeName)
        }
        guard let loss = VolumeLoss(of: claim, volume) else { return try explainNoLoss(claim, volume) }
        let pods: [JSON] = try await scheduledUsers(client)
        guard let volume, loss.cause != .nodeGone else { return try await renew(claim, loss, pods, client, consent) }
        let start: String = loss.cause == .beingCopied ? "the files that are there now" : "an empty volume"
        try consent.obtain("The claim \(key) is lost: \(loss.evidence).\nIts pods will start with \(start).")
        // The permission names the loss that was read above, so it does nothing if the data has returned meanwhile.
        let annotations: JSON = [EmptyStart.annotation: JSON(orNull: EmptyStart.permission(for: claim))]
        _ = try await client.patch(
            .persistentVolumes, namespace: nil, name: volume.name, subresource: nil, type: .merge,
            ["metadata": ["uid": .string(volume.uid), "annotations": annotations]])
        printLine("The loss of \(key) is accepted. A pod that waits for it starts within a minute.")
        for pod in pods where pod["status", "phase"] == "Running" {
            printLine("A running container keeps the lost directory: kubectl -n \(namespace) delete pod \(pod.name)")
        }
    }

    private func explainNoLoss(_ claim: JSON, _ volume: JSON?) throws {
        guard !claim.isBeingDeleted else { throw CommandFailure("the claim \(key) is being deleted") }
        guard VolumePresence(of: claim).cause == nil else {
            return printLine("The loss of \(key) is accepted already.")
        }
        let advice: String? = volume?.annotations[LocalStorage.node].map {
            ". If the machine \($0) is lost, first run 'tern replace \($0)' or 'tern remove \($0) --lost'"
        }
        throw CommandFailure("nothing was changed: no pod has found the data of \(key) missing\(advice ?? "")")
    }

    private func scheduledUsers(_ client: RESTClient) async throws -> [JSON] {
        try await client.list(.pods, namespace: namespace, ListOptions()).items.filter { pod in
            pod["spec", "nodeName"]?.string?.isEmpty == false
                && (pod["spec", "volumes"]?.elements ?? []).contains { volume in
                    let generated: String? = volume["ephemeral"].map { _ in
                        "\(pod.name)-\(volume["name"]?.string ?? "")"
                    }
                    return (volume["persistentVolumeClaim", "claimName"]?.string ?? generated) == name
                }
        }
    }

    /// A claim cannot change its volume, nor a volume its node. So the claim is created again, and the scheduler
    /// chooses a node for it.
    private func renew(
        _ claim: JSON, _ loss: VolumeLoss, _ pods: [JSON], _ client: RESTClient, _ consent: Consent
    ) async throws {
        guard pods.isEmpty else {
            throw CommandFailure(
                "nothing was changed: pods that have a node hold the claim. First run: "
                    + "kubectl -n \(namespace) delete pod \(pods.map(\.name).joined(separator: " "))")
        }
        try consent.obtain(
            "The claim \(key) is lost: \(loss.evidence).\nIt is replaced by one with a new, empty volume.")
        var renewed: JSON = DeletedObject(resource: .persistentVolumeClaims, tree: claim).objectToCreate
        renewed["spec", "volumeName"] = nil
        renewed["metadata", "ownerReferences"] = claim["metadata", "ownerReferences"]
        // A claim that a quota or a policy would refuse must not be deleted unnoticed, so its manifest is shown then.
        do {
            try await client.delete(
                .persistentVolumeClaims, namespace: namespace, name: name,
                DeleteOptions(uid: claim.uid, resourceVersion: claim.resourceVersion))
            try await Wait(seconds: Self.waitSecondsMax).insist {
                // A StatefulSet may be quicker to create the claim.
                let present: JSON? = try await client.find(.persistentVolumeClaims, namespace: namespace, name: name)
                guard present?.uid != claim.uid else { throw CommandFailure("a finalizer holds the old claim") }
                if present == .none {
                    _ = try await client.create(.persistentVolumeClaims, namespace: namespace, renewed)
                }
            }
        } catch {
            printLine(YAML.text(renewed))
            throw CommandFailure(
                "\(key) is not replaced: \(error). If the claim is gone, create it from the text above")
        }
        printLine("The loss of \(key) is accepted. Its next pod gets a new, empty volume.")
    }

    // MARK: Erasing

    package func erase(_ target: ClusterTarget, consent: Consent) async throws {
        let client: RESTClient = try await target.connect().client
        let (workers, volumes): (KeptVolumeClient, [JSON]) = (
            KeptVolumeClient(client: client), try await settled(client)
        )
        let survey: KeptVolumeClient.Survey = try await workers.survey()
        // A directory that has a PersistentVolume waits for its next pod, even if that belongs to another claim.
        var own: [(node: JSON, kept: KeptVolume)] = []
        for (node, kept) in survey.volumes + survey.idle
        where kept.claim.namespace == namespace && kept.claim.name == name {
            if try await isUnwanted(kept, on: node, client) { own.append((node, kept)) }
        }
        func isInPlace(_ volume: KeptVolume) -> Bool { survey.idle.contains { $0.kept == volume } }
        guard !own.isEmpty else {
            if volumes.isEmpty, survey.silences.isEmpty { return printLine("No node keeps a volume of \(key).") }
            let hint: String? = volumes.first.map {
                ": its PersistentVolume \($0.name) is \($0["status", "phase"]?.string ?? "Pending"). Only data "
                    + "without a PersistentVolume is erased"
            }
            let reasons: String = survey.silences.map { "; \($0)" }.joined()
            throw CommandFailure("no node that answers keeps a volume of \(key)\(hint ?? "")\(reasons)")
        }
        let lines: [String] = own.map {
            "\n  \($0.kept.name) on \($0.node.name), "
                + (isInPlace($0.kept)
                    ? "which no PersistentVolume has" : "deleted \(Timestamp.text($0.kept.deletedAt))")
        }
        try consent.obtain("This erases data of \(key) that is not in use, for good:" + lines.joined())
        for (node, kept) in own {
            if isInPlace(kept) { try await workers.setAside(kept.name, on: node.name) }
            try await workers.erase(kept.name, on: node.name)
            printLine("erased \(kept.name) on \(node.name)")
        }
        for silence in survey.silences { printError("warning: a further volume may be kept, because \(silence)") }
    }

    /// Whether no PersistentVolume has this directory as its data, or is about to.
    private func isUnwanted(_ kept: KeptVolume, on node: JSON, _ client: RESTClient) async throws -> Bool {
        guard let volume = try await client.find(.persistentVolumes, name: kept.volume?.name ?? kept.name) else {
            return true
        }
        guard let placement = VolumePlacement(of: volume) else { return false }
        if kept.name == volume.name { return placement.generation > 0 && placement.node != node.name }
        return ![placement.generation, placement.hold?.generation ?? 0].contains {
            kept.name == VolumePlacement.incomingName(of: volume.name, generation: $0)
        }
    }

    /// The PersistentVolumes that name the claim, once none of them waits for its node to set it aside.
    private func settled(_ client: RESTClient) async throws -> [JSON] {
        let claim: JSON? = try await client.find(.persistentVolumeClaims, namespace: namespace, name: name)
        var own: [JSON] = try await client.list(.persistentVolumes, namespace: nil, ListOptions()).items.filter {
            $0["spec", "claimRef", "namespace"]?.string == namespace && $0["spec", "claimRef", "name"]?.string == name
        }
        for volume in own where volume["spec", "persistentVolumeReclaimPolicy"] == "Delete" {
            guard let node = volume.annotations[LocalStorage.node], let uid = volume["spec", "claimRef", "uid"]?.string,
                uid != claim?.uid || claim?.isBeingDeleted == true
            else { continue }
            let isGone: Bool = try await Wait(seconds: Self.waitSecondsMax).until {
                try await client.find(.persistentVolumes, name: volume.name)?.uid != volume.uid
            }
            guard isGone else {
                throw CommandFailure("nothing was erased: a pod still uses \(volume.name), or its node \(node) is down")
            }
            own.removeAll { $0.uid == volume.uid }
        }
        return own
    }
}
