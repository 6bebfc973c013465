// The rules for `status.devices` of a ResourceClaim, where drivers report on the devices that the claim has.
import API
import Objects

enum DeviceStatusValidation {
    private static let conditionsMax: Int = 8
    private static let addressesMax: Int = 16
    private static let interfaceNameBytesMax: Int = 256
    private static let hardwareAddressBytesMax: Int = 128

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
        let stored: [[String]: [JSON]] = Dictionary(grouping: old[list: "devices"], by: identity)
        var seen: Set<[String]> = []
        for (index, device) in status[list: "devices"].enumerated() {
            let isFirst: Bool = seen.insert(identity(device)).inserted
            let path: FieldPath = FieldPath("status.devices")[index]
            let name: JSON = .string(identity(device).prefix(3).joined(separator: "/"))
            let isStoredTwice: Bool = unchanged.contains(device) && (stored[identity(device)]?.count ?? 0) > 1
            if !isFirst && !isStoredTwice { issues.duplicate(path, name) }
            guard !unchanged.contains(device) else { continue }
            if !allocated.contains(identity(device)) {
                issues.invalid(path, name, "must be an allocated device in the claim")
            }
            issues.addNewFaults(of: device, since: stored[identity(device)]?.first) { report, issues in
                validateReport(report, at: path, &issues)
            }
        }
    }

    private static func validateReport(_ device: JSON, at path: FieldPath, _ issues: inout Issues) {
        DeviceNames.validateIdentity(of: device, at: path, &issues)
        let conditions: [JSON] = device[list: "conditions"]
        if conditions.count > conditionsMax {
            issues.tooMany(path["conditions"], count: conditions.count, max: conditionsMax)
        }
        ConditionValidation.check(conditions, at: path["conditions"], &issues)
        if device.has("data") { DeviceClaimValidation.validateOpaqueValue(device["data"], at: path["data"], &issues) }
        if let network = device["networkData"] { validateNetwork(network, at: path["networkData"], &issues) }
    }

    private static func validateNetwork(_ network: JSON, at path: FieldPath, _ issues: inout Issues) {
        for (field, limit) in [("interfaceName", interfaceNameBytesMax), ("hardwareAddress", hardwareAddressBytesMax)]
        where network[text: field].utf8.count > limit {
            issues.tooLong(path[field], bytesMax: limit)
        }
        let addresses: [JSON] = network[list: "ips"]
        DeviceClaimValidation.validateEach(addresses, at: path["ips"], max: addressesMax, &issues) {
            address, itemPath, issues in
            issues.invalid(itemPath, address, AddressRules.interfaceProblems(address.string ?? ""))
        }
        DeviceClaimValidation.validateUnique(addresses.map { $0.string ?? "" }, at: path["ips"], &issues)
    }
}
