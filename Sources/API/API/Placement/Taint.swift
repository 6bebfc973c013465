// Node taints and pod tolerations, as used by the scheduler, taint-based eviction and the DaemonSet controller.

/// A taint of a node.
package struct Taint: Sendable, Hashable {
    package var key: String
    package var value: String
    package var effect: String

    package init(key: String, value: String = "", effect: String) {
        self.key = key
        self.value = value
        self.effect = effect
    }

    package init(_ json: JSON) {
        self.init(
            key: json["key"]?.string ?? "", value: json["value"]?.string ?? "", effect: json["effect"]?.string ?? "")
    }
}

/// A toleration of a pod.
package struct Toleration: Sendable, Hashable {
    package var key: String
    package var operation: String
    package var value: String
    package var effect: String

    package init(_ json: JSON) {
        key = json["key"]?.string ?? ""
        operation = json["operator"]?.string ?? "Equal"
        value = json["value"]?.string ?? ""
        effect = json["effect"]?.string ?? ""
    }

    /// An empty effect matches all effects. An empty key matches all keys, but only with the operator `Exists`.
    package func tolerates(_ taint: Taint) -> Bool {
        guard effect.isEmpty || effect == taint.effect else { return false }
        guard key.isEmpty ? operation == "Exists" : key == taint.key else { return false }
        return operation == "Exists" || value == taint.value
    }
}
