// The rules for `status.devices` of a ResourceClaim, where drivers report on the devices that the claim has.
import API
import Objects

enum DeviceStatusValidation {
    private static func identity(_ device: JSON) -> [String] {
        ["driver", "pool", "device", "shareID"].map { device[text: $0] }
    }

    private static func allocated(_ status: JSON?) -> Set<[String]> {
        Set((status?["allocation", "devices", "results"]?.elements ?? []).map(identity))
    }

    /// Removes the reports on devices that this update takes from the claim.
    static func dropDeallocated(_ claim: inout JSON, old: JSON) {
        guard let devices = claim["status", "devices"]?.array else { return }
        let released: Set<[String]> = allocated(old["status"]).subtracting(allocated(claim["status"]))
        let kept: [JSON] = devices.filter { !released.contains(identity($0)) }
        claim["status", "devices"] = kept.isEmpty ? JSON?.none : .array(kept)
    }

    /// Checks the reports that are new or changed.
    static func check(_ status: JSON, old: JSON, _ issues: inout Issues) {
        let (allocated, unchanged) = (allocated(status), Set(old[list: "devices"]))
        var seen: Set<[String]> = []
        for (index, device) in status[list: "devices"].enumerated() {
            let isFirst: Bool = seen.insert(identity(device)).inserted
            guard !unchanged.contains(device) else { continue }
            let path: FieldPath = FieldPath("status.devices")[index]
            let name: JSON = .string(identity(device).prefix(3).joined(separator: "/"))
            if !isFirst { issues.duplicate(path, name) }
            if !allocated.contains(identity(device)) {
                issues.invalid(path, name, "must be an allocated device in the claim")
            }
            ConditionValidation.check(device[list: "conditions"], at: path["conditions"], &issues)
        }
    }
}
