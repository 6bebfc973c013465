// Computes the changes that publish a node's CSI drivers in the API: the CSINode object, and an annotation and labels
// on the Node. No I/O.
import API

/// A CSI driver's name and its `NodeGetInfo` response.
package struct DriverIdentity: Sendable, Equatable {
    package var name: String
    /// The driver's name for this node.
    package var nodeID: String
    /// The maximum number of volumes that can be attached; 0 for no limit.
    package var volumesMax: Int64
    package var topology: [String: String]

    package init(name: String, nodeID: String, volumesMax: Int64 = 0, topology: [String: String] = [:]) {
        (self.name, self.nodeID) = (name, nodeID)
        (self.volumesMax, self.topology) = (volumesMax, topology)
    }
}

package enum DriverAnnouncement {
    package static let annotation = "csi.volume.kubernetes.io/nodeid"

    /// A new CSINode, which is deleted with its Node.
    package static func newCSINode(for node: JSON) -> JSON {
        [
            "apiVersion": "storage.k8s.io/v1", "kind": "CSINode",
            "metadata": [
                "name": .string(node.name),
                "ownerReferences": [
                    ["apiVersion": "v1", "kind": "Node", "name": .string(node.name), "uid": .string(node.uid)]
                ]
            ], "spec": ["drivers": []]
        ]
    }

    /// Returns the patch that adds a driver to the Node, or nil if it is already there. Throws if a topology label
    /// exists with a different value, because volumes would then be provisioned in the wrong zone.
    package static func patchNode(_ node: JSON, adding driver: DriverIdentity) throws(VolumeError) -> JSON? {
        for (key, value) in driver.topology.sorted(by: { $0.key < $1.key }) {
            guard let existing = node.labels[key], existing != value else { continue }
            throw VolumeError(
                "detected topology value collision: driver reported \"\(key)\":\"\(value)\" but existing label is "
                    + "\"\(key)\":\"\(existing)\"")
        }
        var ids = try nodeIDs(node)
        let isUpToDate =
            ids[driver.name] == driver.nodeID && driver.topology.allSatisfy { node.labels[$0.key] == $0.value }
        if isUpToDate { return nil }
        ids[driver.name] = driver.nodeID
        var patch = patch(node, ids)
        if !driver.topology.isEmpty { patch["metadata", "labels"] = JSON(driver.topology) }
        return patch
    }

    /// Returns the patch that removes a driver from the Node, or nil if it is not there. The topology labels stay,
    /// because existing volumes refer to them.
    package static func patchNode(_ node: JSON, removing driver: String) throws(VolumeError) -> JSON? {
        var ids = try nodeIDs(node)
        // In a ternary expression, `nil` would become JSON null.
        guard ids.removeValue(forKey: driver) != nil else { return .none }
        return patch(node, ids)
    }

    /// Returns a merge patch that sets the annotation to `ids`, the node ID by driver name. The `resourceVersion` makes
    /// it fail if the Node has changed meanwhile.
    private static func patch(_ node: JSON, _ ids: [String: String]) -> JSON {
        let text = String(decoding: JSON(ids).serialized(), as: UTF8.self)
        return [
            "metadata": [
                "resourceVersion": .string(node.resourceVersion),
                "annotations": [annotation: ids.isEmpty ? .null : .string(text)]
            ]
        ]
    }

    /// Parses the Node's annotation, which maps each driver's name to its ID for this node.
    private static func nodeIDs(_ node: JSON) throws(VolumeError) -> [String: String] {
        guard let text = node.annotations[annotation], !text.isEmpty else { return [:] }
        do throws(JSONError) { return try JSON.parse(text).stringMap } catch {
            throw VolumeError("the annotation \(annotation) of node \(node.name) cannot be read")
        }
    }

    /// Returns the next patch towards a CSINode that lists the driver, or nil if it already does. An entry's node ID
    /// and topology keys are immutable, so an outdated entry takes two patches: one to remove it and one to add the new
    /// one.
    package static func patchCSINode(_ csiNode: JSON, adding driver: DriverIdentity) -> JSON? {
        let entries = csiNode["spec", "drivers"]?.elements ?? []
        let others = entries.filter { $0["name"]?.string != driver.name }
        let new = entry(driver)
        guard var old = entries.first(where: { $0["name"]?.string == driver.name }) else {
            return patch(csiNode, others + [new])
        }
        let keys = (old["topologyKeys"]?.elements ?? []).compactMap(\.string)
        guard old["nodeID"] == new["nodeID"], Set(keys) == Set(driver.topology.keys) else {
            return patch(csiNode, others)
        }
        let oldVolumesMax = old["allocatable", "count"]?.int ?? 0
        if oldVolumesMax == max(0, driver.volumesMax) { return nil }
        old["allocatable"] = new["allocatable"]
        return patch(csiNode, others + [old])
    }

    package static func patchCSINode(_ csiNode: JSON, removing driver: String) -> JSON? {
        let entries = csiNode["spec", "drivers"]?.elements ?? []
        let others = entries.filter { $0["name"]?.string != driver }
        guard others.count < entries.count else { return .none }
        return patch(csiNode, others)
    }

    private static func patch(_ csiNode: JSON, _ drivers: [JSON]) -> JSON {
        ["metadata": ["resourceVersion": .string(csiNode.resourceVersion)], "spec": ["drivers": .array(drivers)]]
    }

    private static func entry(_ driver: DriverIdentity) -> JSON {
        var entry: JSON = ["name": .string(driver.name), "nodeID": .string(driver.nodeID)]
        if !driver.topology.isEmpty { entry["topologyKeys"] = .array(driver.topology.keys.sorted().map(JSON.string)) }
        if driver.volumesMax > 0 { entry["allocatable"] = ["count": .int(driver.volumesMax)] }
        return entry
    }
}
