// The controllers' view of a ResourceSlice: only the taints that evict pods.

import API

package struct TaintedDevices: Sendable, Hashable {
    let uid: String
    /// `driver/pool`.
    let pool: String
    /// Only the slices of a pool's newest generation count.
    let generation: Int64
    /// The NoExecute taints, by the device's name.
    private(set) var taints: [String: [TimedTaint]] = [:]

    package init(_ slice: JSON) {
        uid = slice.uid
        pool = "\(slice["spec", "driver"]?.string ?? "")/\(slice["spec", "pool", "name"]?.string ?? "")"
        generation = slice["spec", "pool", "generation"]?.int ?? 0
        for device in slice["spec", "devices"]?.elements ?? [] {
            let evicting: [JSON] = device["taints"]?.elements.filter { $0["effect"] == "NoExecute" } ?? []
            if !evicting.isEmpty { taints[device["name"]?.string ?? ""] = evicting.map { TimedTaint($0) } }
        }
    }

    /// The devices that are allocated to a ResourceClaim, each with its pool.
    static func allocations(of claim: JSON) -> [(pool: String, result: JSON)] {
        (claim["status", "allocation", "devices", "results"]?.elements ?? []).map {
            ("\($0["driver"]?.string ?? "")/\($0["pool"]?.string ?? "")", $0)
        }
    }
}
