// The scheduler's parsed form of a ResourceSlice and its devices.

import API
import CEL

/// The node selection of a slice or device: the nodes from which it is accessible.
enum DevicePlace: Sendable {
    case node(String)
    case everywhere
    case nodes([NodeTerm], JSON)
    /// Each device of the slice has its own node selection (`perDeviceNodeSelection`).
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

/// One entry of a device's `consumesCounters`: the amounts that the device consumes from a counter set.
struct CounterUse: Sendable {
    var set: String
    var amounts: [String: Quantity]

    static func counters(_ tree: JSON?) -> [String: Quantity] {
        let pairs = (tree?.object?.members ?? []).map { ($0.key, Quantity($0.value["value"]) ?? .zero) }
        return Dictionary(pairs, uniquingKeysWith: { $1 })
    }
}

/// One device of a ResourceSlice. It is an immutable class, so that searches share it without copying.
final class SchedulingDevice: Sendable {
    let id: DeviceID
    let place: DevicePlace
    /// The device as CEL selectors see it. If an attribute cannot be parsed, this is the error that every selector
    /// reports.
    let selected: Result<CELDevice, CELFailure>
    let attributes: JSON?
    let capacity: [String: DeviceCapacity]
    let isShared: Bool
    let uses: [CounterUse]
    let taints: [Taint]
    let bindsToNode: Bool
    /// The device's `bindingConditions`, which the driver must set to true before the pod is bound; nil if there are
    /// none.
    let conditions: JSON?
    /// The device's `bindingFailureConditions`; nil if there are none.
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

    /// Looks up an attribute by its fully qualified name. A slice may list an attribute of the driver's own domain
    /// without the domain.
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
