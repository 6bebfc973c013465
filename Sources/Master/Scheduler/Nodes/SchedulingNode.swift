// The scheduler's view of a node: only the fields that scheduling reads, a few hundred bytes in all. A heartbeat
// changes none of these fields and therefore causes no new decisions.

import API

/// A node as scheduling sees it.
package struct SchedulingNode: Sendable, Hashable {
    package var name: String
    package var labels: [String: String]
    package var taints: [Taint]
    package var unschedulable: Bool
    var isStock: Bool = false
    var features: Set<DeclaredFeature> = []
    package var allocatable: Resources
    /// The size of each image in bytes, by name.
    package var images: [String: Int64]
    /// A kubelet lists only its 50 largest images.
    private var listsAllImages: Bool = true
    var keepsSpareImages: Bool = false
    /// When the node was tainted as unreachable, in seconds since 1970.
    package var lostAt: Double?
    /// While claims above their size cause its `DiskPressure`, a worker names here its other local claims.
    private(set) var admittedClaims: Set<String> = []

    /// Creates a placeholder without resources for a node of which only the name is known.
    init(name: String) {
        self.name = name
        labels = [:]
        taints = []
        unschedulable = false
        allocatable = Resources()
        images = [:]
    }

    package init(_ json: JSON) {
        name = json.name
        isStock = json.isStockNode
        features = DeclaredFeature.declared(by: json)
        labels = json.labels
        taints = (json["spec", "taints"]?.elements ?? []).map(Taint.init)
        unschedulable = json["spec", "unschedulable"]?.bool ?? false
        allocatable = Resources(json["status", "allocatable"] ?? json["status", "capacity"])
        images = [:]
        for image in json["status", "images"]?.elements ?? [] {
            let bytes = image["sizeBytes"]?.int ?? 0
            for name in image["names"]?.elements ?? [] { images[name.string ?? ""] = bytes }
        }
        listsAllImages = json["status", "images"]?.elements.count ?? 0 < 50
        keepsSpareImages = WorkerTrait.declared(by: json).contains(.keepsSpareImages)
        lostAt = (json["spec", "taints"]?.elements ?? []).filter { $0["key"] == "node.kubernetes.io/unreachable" }
            .compactMap { $0["timeAdded"]?.string.flatMap(Timestamp.parse) }.min()
        if !isStock, let keys = json["metadata", "annotations", "tern.local/claims-admitted"]?.string {
            admittedClaims = Set(keys.split(separator: ",").map(String.init))
        }
    }

    /// Whether the node is known not to have the image with this qualified name.
    package func lacks(_ image: String) -> Bool { listsAllImages && images[image] == nil }
}
