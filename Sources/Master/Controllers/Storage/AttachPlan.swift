// Decides to which nodes a CSI volume must be attached: those with pods that use it. It writes VolumeAttachments, which
// the driver's attacher executes. `AttachedVolume` describes how it coordinates with the kubelets. No I/O.

import API

/// The objects from which the attachments of one volume are planned.
package struct AttachInputs {
    package var volume: JSON
    /// The volume's CSIDriver object, if it exists. Without one, attachment is assumed to be required.
    package var driver: JSON?
    /// The volume's VolumeAttachments.
    package var attachments: [JSON]
    /// Pods that use the volume's claim.
    package var pods: [PodView]
    /// The Nodes of those pods and attachments, by name. Deleted Nodes have no entry.
    package var nodes: [String: JSON]
    /// The milliseconds for which each of them has been unreachable.
    package var silences: [String: Int64]
    /// The milliseconds for which no pod has needed the volume, by the node of each attachment.
    package var unneeded: [String: Int64] = [:]
    package var detachesOnTimeout: Bool = true

    package init(
        volume: JSON, driver: JSON?, attachments: [JSON], pods: [PodView], nodes: [String: JSON],
        silences: [String: Int64]
    ) {
        (self.volume, self.driver, self.attachments) = (volume, driver, attachments)
        (self.pods, self.nodes, self.silences) = (pods, nodes, silences)
    }

    /// The names of the nodes that the pods and attachments refer to.
    static func nodeNames(_ pods: [PodView], _ attachments: [JSON]) -> Set<String> {
        Set(pods.map(\.nodeName) + attachments.compactMap { $0["spec", "nodeName"]?.string }).subtracting([""])
    }
}

package enum AttachPlan {
    /// After this long without a heartbeat, a node is assumed to have no pods that could still write.
    static let forceDetachMilliseconds: Int64 = 360_000

    package static func changes(_ inputs: AttachInputs) -> [Change] {
        guard let source = inputs.volume["spec", "csi"], let driver = source["driver"]?.string,
            let handle = source["volumeHandle"]?.string
        else { return [] }
        // An attachment belongs to this controller if it has the name that Kubernetes computes for it.
        let managedAttachments = inputs.attachments.filter { attachment in
            let node = attachment["spec", "nodeName"]?.string ?? ""
            return attachment.name == AttachedVolume.attachment(driver: driver, handle: handle, node: node)
        }
        let needsAttachment = inputs.driver?["spec", "attachRequired"] != false
        let users = needsAttachment ? inputs.pods.filter { !$0.isFinished && inputs.nodes[$0.nodeName] != nil } : []
        let wantedNodes = Set(users.map(\.nodeName))
        let planner = AttachmentPlanner(
            inputs: inputs, key: AttachedVolume.name(driver: driver, handle: handle), users: users)
        let existingChanges = managedAttachments.flatMap { attachment -> [Change] in
            let node = attachment["spec", "nodeName"]?.string ?? ""
            // A CSIDriver can say that it needs no attachments before its running driver has been replaced.
            if !needsAttachment, inputs.pods.contains(where: { $0.nodeName == node && $0.phase == "Pending" }) {
                return [.requeue(milliseconds: 1000)]
            }
            return wantedNodes.contains(node)
                ? planner.reportAttachment(attachment, node) : planner.detach(attachment, node)
        }
        let attachedNodes = Set(managedAttachments.compactMap { $0["spec", "nodeName"]?.string })
        // A deleted pod on a silent node gets no new attachment. Longhorn frees such a pod by deleting its attachment.
        let startingNodes = users.filter { !$0.isBeingDeleted || !planner.isSilent($0.nodeName) }.map(\.nodeName)
        let unattachedNodes = Set(startingNodes).subtracting(attachedNodes)
        // The number of further nodes to which the volume may be attached.
        let freeAttachments = planner.allowsMultiAttach ? Int.max : max(0, 1 - attachedNodes.count)
        let nodesToAttach = unattachedNodes.sorted().prefix(freeAttachments)
        let warnings = planner.multiAttachWarnings(
            unattachedNodes.subtracting(nodesToAttach), attachedNodes.intersection(wantedNodes))
        return existingChanges + warnings
            + nodesToAttach.map { node in
                let name = AttachedVolume.attachment(driver: driver, handle: handle, node: node)
                return .create(
                    AttachedVolume.attachments,
                    [
                        "apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment",
                        "metadata": ["name": .string(name)],
                        "spec": [
                            "attacher": .string(driver), "nodeName": .string(node),
                            "source": ["persistentVolumeName": .string(inputs.volume.name)]
                        ]
                    ])
            }
    }
}

extension AttachPlan {
    private static let namePrefix = "kubernetes.io/csi/"

    /// Removes the CSI volumes from a Node's `volumesAttached` that no VolumeAttachment shows as attached. Others may
    /// delete an attachment, and its PersistentVolume too. `attachments` are those of the node.
    package static func changes(of node: NodeView, attachments: [JSON]) -> [Change] {
        let attached = Set(attachments.filter { $0["status", "attached"] == true }.map(\.name))
        let kept = node.attachedVolumes.filter { name in
            let parts = name.dropFirst(namePrefix.count).split(separator: "^", maxSplits: 1).map(String.init)
            guard name.hasPrefix(namePrefix), parts.count == 2 else { return true }
            return attached.contains(AttachedVolume.attachment(driver: parts[0], handle: parts[1], node: node.name))
        }
        return kept == node.attachedVolumes ? [] : [patchVolumesAttached(kept, node.target, at: node.resourceVersion)]
    }

    /// Patches the Node's `volumesAttached`. The patch fails if the Node has changed since it was read.
    fileprivate static func patchVolumesAttached(_ names: [String], _ node: Target, at version: String) -> Change {
        let patch: JSON = [
            "metadata": ["resourceVersion": .string(version)],
            "status": ["volumesAttached": AttachedVolume.attachedField(names)]
        ]
        return .patch(.nodes, node, subresource: "status", .merge, patch)
    }
}

/// Plans the changes for the attachments of one volume.
private struct AttachmentPlanner {
    var inputs: AttachInputs
    /// The volume's name in a Node's `volumesAttached` and `volumesInUse`.
    var key: String
    /// The pods that need the volume attached to their node.
    var users: [PodView]

    /// Whether the volume may be attached to several nodes at once.
    var allowsMultiAttach: Bool {
        let modes = inputs.volume["spec", "accessModes"]?.elements ?? []
        return modes.isEmpty || modes.contains("ReadWriteMany") || modes.contains("ReadOnlyMany")
    }

    func isSilent(_ nodeName: String) -> Bool {
        let conditions = inputs.nodes[nodeName]?["status", "conditions"]?.elements ?? []
        return conditions.contains { $0["type"] == "Ready" && $0["status"] == "Unknown" }
    }

    /// Returns an event for each pod that uses the volume on the node.
    private func podEvents(_ node: String, warning: Bool = false, _ reason: String, _ message: String) -> [Change] {
        users.filter { $0.nodeName == node }.map { .event($0, warning: warning, reason, message) }
    }

    private var quotedName: String { Go.quote(inputs.volume.name) }

    /// Reports the state of an attachment: adds an attached volume to the Node's status, and records events on the pods
    /// there.
    func reportAttachment(_ attachment: JSON, _ nodeName: String) -> [Change] {
        if attachment.isBeingDeleted { return [] }  // once it is gone a new one is made
        guard attachment["status", "attached"] == true else {
            guard let problem = attachment["status", "attachError", "message"]?.string else { return [] }
            let text = "AttachVolume.Attach failed for volume \(quotedName) : \(problem)"
            return podEvents(nodeName, warning: true, "FailedAttachVolume", text)
        }
        guard let node = inputs.nodes[nodeName], !AttachedVolume.attached(to: node).contains(key) else { return [] }
        let text = "AttachVolume.Attach succeeded for volume \(quotedName) "
        return [patchVolumesAttached(AttachedVolume.attached(to: node) + [key], node)]
            + podEvents(nodeName, "SuccessfulAttachVolume", text)
    }

    private func patchVolumesAttached(_ names: [String], _ node: JSON) -> Change {
        AttachPlan.patchVolumesAttached(names, Target(node), at: node.resourceVersion)
    }

    /// Detaches in two steps: first removes the volume from the Node's status, then lets the driver detach it. Does
    /// nothing while the node uses the volume.
    func detach(_ attachment: JSON, _ nodeName: String) -> [Change] {
        var changes: [Change] = []
        if let node = inputs.nodes[nodeName] {
            if AttachedVolume.inUse(on: node).contains(key) && !isLost(node) { return [.requeue(milliseconds: 1000)] }
            let names = AttachedVolume.attached(to: node)
            if names.contains(key) { changes.append(patchVolumesAttached(names.filter { $0 != key }, node)) }
        }
        if !attachment.isBeingDeleted {
            changes.append(.delete(AttachedVolume.attachments, Target(attachment), DeleteOptions(uid: attachment.uid)))
        }
        return changes
    }

    /// Whether the node can no longer write to the volume: it is marked out of service or has been silent too long. As
    /// in Kubernetes, a node that reports and is not ready has the same time to unmount the volume.
    private func isLost(_ node: JSON) -> Bool {
        let taints = node["spec", "taints"]?.elements ?? []
        if taints.contains(where: { $0["key"] == "node.kubernetes.io/out-of-service" }) { return true }
        let ready = node["status", "conditions"]?.elements.first { $0["type"] == "Ready" }
        guard inputs.detachesOnTimeout, ready?["status"] != "True" else { return false }
        let waited: Int64? = ready?["status"] == "Unknown" ? inputs.silences[node.name] : inputs.unneeded[node.name]
        return waited ?? 0 >= AttachPlan.forceDetachMilliseconds
    }

    /// Returns Multi-Attach warnings for the pods on `nodes`, which must wait because the volume is in use on
    /// `holders`.
    func multiAttachWarnings(_ nodes: Set<String>, _ holders: Set<String>) -> [Change] {
        let pods = users.filter { holders.contains($0.nodeName) }.map(\.name).sorted()
        guard !pods.isEmpty else { return [] }
        let text =
            "Multi-Attach error for volume \(quotedName) Volume is already used by pod(s) "
            + pods.joined(separator: ", ")
        return nodes.sorted().flatMap { podEvents($0, warning: true, "FailedAttachVolume", text) }
    }
}
