// The scheduler's parsed form of a ResourceSlice and its devices.

import API
import CEL

/// The nodes that reach a device.
enum DevicePlace: Sendable {
    case node(String)
    case everywhere
    case nodes([NodeTerm], JSON)
    /// Each device of the slice says it.
    case eachDevice
    case nowhere

    init(_ tree: JSON) {
        if let name = tree["nodeName"]?.string, !name.isEmpty {
            self = .node(name)
        } else if tree["allNodes"] == true {
            self = .everywhere
        } else if let selector = tree["nodeSelector"], !selector.isNull {
            self = .nodes((selector["nodeSelectorTerms"]?.elements ?? []).map(NodeTerm.init), selector)
        } else {
            self = tree["perDeviceNodeSelection"] == true ? .eachDevice : .nowhere
        }
    }

    func accepts(_ node: SchedulingNode) -> Bool {
        switch self {
        case .node(let name): name == node.name
        case .everywhere, .eachDevice: true
        case .nodes(let terms, _): terms.contains { $0.matches(name: node.name, labels: node.labels) }
        case .nowhere: false
        }
    }
}

/// Counters of a set that a device uses up.
struct CounterUse: Sendable {
    var set: String
    var amounts: [String: Quantity]

    static func counters(_ tree: JSON?) -> [String: Quantity] {
        let pairs = (tree?.object?.members ?? []).map { ($0.key, Quantity($0.value["value"]) ?? .zero) }
        return Dictionary(pairs, uniquingKeysWith: { $1 })
    }
}

/// One device. Immutable and shared by reference: searches name devices by identity.
final class SchedulingDevice: Sendable {
    let id: DeviceID
    let place: DevicePlace
    /// A device with an attribute that cannot be read fails every selector.
    let selected: Result<CELDevice, CELFailure>
    let attributes: JSON?
    let capacity: [String: DeviceCapacity]
    let isShared: Bool
    let uses: [CounterUse]
    let taints: [Taint]
    let bindsToNode: Bool
    /// The driver sets these before the pod may start.
    let conditions: JSON?
    let failures: JSON?
    let answers = DeviceAnswers()

    init(_ tree: JSON, _ driver: String, _ pool: String, _ place: DevicePlace) {
        id = DeviceID(driver: driver, pool: pool, device: tree["name"]?.string ?? "")
        if case .eachDevice = place { self.place = DevicePlace(tree) } else { self.place = place }
        isShared = tree["allowMultipleAllocations"]?.bool ?? false
        attributes = tree["attributes"]
        do throws(CELFailure) {
            selected = .success(
                try CELDevice(
                    driver: driver, allowsMultipleAllocations: isShared, attributes: tree["attributes"],
                    capacity: tree["capacity"]))
        } catch { selected = .failure(error) }
        let amounts = (tree["capacity"]?.object?.members ?? []).map { ($0.key, DeviceCapacity($0.value)) }
        capacity = Dictionary(amounts, uniquingKeysWith: { $1 })
        uses = (tree["consumesCounters"]?.elements ?? []).map {
            CounterUse(set: $0["counterSet"]?.string ?? "", amounts: CounterUse.counters($0["counters"]))
        }
        taints = (tree["taints"]?.elements ?? []).map(Taint.init).filter {
            $0.effect.hasPrefix("No") && $0.effect != "None"
        }
        bindsToNode = tree["bindsToNode"]?.bool ?? false
        conditions = tree["bindingConditions"].flatMap { $0.elements.isEmpty ? nil : $0 }
        failures = tree["bindingFailureConditions"].flatMap { $0.elements.isEmpty ? nil : $0 }
    }

    /// The value of an attribute by its full name; the driver's own ones may be there without their domain.
    func attribute(_ name: String) -> JSON? {
        if let value = attributes?[name] { return value }
        guard name.hasPrefix(id.driver + "/") else { return nil }
        return attributes?[String(name.dropFirst(id.driver.count + 1))]
    }
}

/// A ResourceSlice.
package final class DeviceSlice: Sendable {
    let name: String
    let uid: String
    let revision: String
    let pool: PoolID
    let generation: Int64
    /// The number of slices in the whole pool.
    let count: Int64
    let place: DevicePlace
    let devices: [SchedulingDevice]
    let counters: [String: [String: Quantity]]

    package init(_ tree: JSON) {
        let spec = tree["spec"] ?? .null
        name = tree.name
        uid = tree.uid
        revision = tree.resourceVersion
        let driver = spec["driver"]?.string ?? ""
        pool = PoolID(driver: driver, pool: spec["pool", "name"]?.string ?? "")
        generation = spec["pool", "generation"]?.int ?? 0
        count = spec["pool", "resourceSliceCount"]?.int ?? 0
        let place = DevicePlace(spec)
        self.place = place
        let poolName = pool.pool
        devices = (spec["devices"]?.elements ?? []).map { SchedulingDevice($0, driver, poolName, place) }
        let sets = (spec["sharedCounters"]?.elements ?? []).map {
            ($0["name"]?.string ?? "", CounterUse.counters($0["counters"]))
        }
        counters = Dictionary(sets, uniquingKeysWith: { $1 })
    }
}
