// Counts how many devices of each class a ResourceClaim may be allocated, so that quotas apply before the scheduler
// chooses any. Pure.

/// Quota usage under names such as `gpu.deviceclass.resource.k8s.io/devices`, which begin with the device class.
enum DeviceQuota {
    private static let suffix = ".deviceclass.resource.k8s.io/devices"
    /// The maximum number of devices in one allocation. A request for all devices is charged this number.
    private static let allocatedMax: Int64 = 32

    static func applies(to resource: GroupVersionResource) -> Bool {
        resource.group == "resource.k8s.io" && resource.resource == "resourceclaims"
    }

    /// Whether ResourceClaims can consume the quota resource with this name.
    static func canUse(_ name: String) -> Bool { name.hasSuffix(suffix) }

    /// The number of devices that a ResourceClaim's spec is charged, by quota resource name.
    static func usage(_ spec: JSON) -> [String: Quantity] {
        var usage: [String: Quantity] = [:]
        for request in spec["devices", "requests"]?.elements ?? [] {
            usage.merge(largestCounts(request)) { $0 + $1 }
        }
        return usage
    }

    /// The largest count of each class among the request's alternatives, of which the scheduler picks one.
    private static func largestCounts(_ request: JSON) -> [String: Quantity] {
        var counts: [String: Quantity] = [:]
        let alternatives: [JSON] = request["firstAvailable"]?.elements ?? request["exactly"].map({ [$0] }) ?? []
        for alternative in alternatives {
            guard let count = deviceCount(alternative), let name = alternative["deviceClassName"]?.string else {
                continue
            }
            counts.merge([name + suffix: Quantity(count)]) { max($0, $1) }
        }
        return counts
    }

    /// The number of devices that a request is charged; nil for an unknown allocation mode.
    private static func deviceCount(_ request: JSON) -> Int64? {
        switch request["allocationMode"]?.string ?? "ExactCount" {
        case "ExactCount": request["count"]?.int ?? 1
        case "All": allocatedMax
        default: nil
        }
    }
}
