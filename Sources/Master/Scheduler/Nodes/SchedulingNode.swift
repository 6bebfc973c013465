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
    }
}
