// The scheduler's parsed form of a ResourceSlice and its devices.

import API
import CEL

/// The node selection of a slice or device: the nodes from which it is accessible.
enum DeviceNodeSelection: Sendable {
    case node(String)
    case everywhere
    /// A node selector: its parsed terms, and its JSON for copying into an allocation.
    case nodes([NodeTerm], JSON)
    /// Each device of the slice has its own node selection (`perDeviceNodeSelection`).
    case perDevice
    /// No node selection is set.
    case nowhere

    init(_ json: JSON) {
        if let name = json["nodeName"]?.string, !name.isEmpty {
            self = .node(name)
        } else if json["allNodes"] == true {
            self = .everywhere
        } else if let selector = json["nodeSelector"], !selector.isNull {
            self = .nodes((selector["nodeSelectorTerms"]?.elements ?? []).map(NodeTerm.init), selector)
        } else {
            self = json["perDeviceNodeSelection"] == true ? .perDevice : .nowhere
        }
    }

    func accepts(_ node: SchedulingNode) -> Bool {
        switch self {
        case .node(let name): name == node.name
        case .everywhere, .perDevice: true
        case .nodes(let terms, _): terms.contains { $0.matches(name: node.name, labels: node.labels) }
        case .nowhere: false
        }
    }
}

/// One entry of a device's `consumesCounters`: the amounts that the device consumes from a counter set.
struct CounterConsumption: Sendable {
    var set: String
    var amounts: [String: Quantity]

    /// Parses a `counters` map, in which each name has an object `{value: quantity}`.
    static func counters(_ json: JSON?) -> [String: Quantity] {
        let pairs = (json?.object?.members ?? []).map { ($0.key, Quantity($0.value["value"]) ?? .zero) }
        return Dictionary(pairs, uniquingKeysWith: { $1 })
    }
}

/// One device of a ResourceSlice. It is an immutable class, so that searches share it without copying.
final class SchedulingDevice: Sendable {
    let id: DeviceID
    let nodeSelection: DeviceNodeSelection
    /// The device as CEL selectors see it. If an attribute cannot be parsed, this is the error that every selector
    /// reports.
    let celDevice: Result<CELDevice, CELFailure>
    let attributes: JSON?
    let capacity: [String: DeviceCapacity]
    /// Whether several claims may share the device (`allowMultipleAllocations`).
    let isShared: Bool
    let consumedCounters: [CounterConsumption]
    let taints: [Taint]
    /// Whether an allocation of the device is valid only on the node for which it was made.
    let bindsToNode: Bool
    /// The device's `bindingConditions`, which the driver must set to true before the pod is bound; nil if there are
    /// none.
    let bindingConditions: JSON?
    /// The device's `bindingFailureConditions`; nil if there are none.
    let bindingFailureConditions: JSON?
    /// A cache of which CEL selectors match this device.
    let selectorResults = SelectorResults()

    /// `driver`, `pool` and `nodeSelection` are those of the device's slice.
    init(_ json: JSON, _ driver: String, _ pool: String, _ nodeSelection: DeviceNodeSelection) {
        id = DeviceID(driver: driver, pool: pool, device: json["name"]?.string ?? "")
        if case .perDevice = nodeSelection {
            self.nodeSelection = DeviceNodeSelection(json)
        } else {
            self.nodeSelection = nodeSelection
        }
        isShared = json["allowMultipleAllocations"]?.bool ?? false
        attributes = json["attributes"]
        do throws(CELFailure) {
            celDevice = .success(
                try CELDevice(
                    driver: driver, allowsMultipleAllocations: isShared, attributes: json["attributes"],
                    capacity: json["capacity"]))
        } catch { celDevice = .failure(error) }
        let amounts = (json["capacity"]?.object?.members ?? []).map { ($0.key, DeviceCapacity($0.value)) }
        capacity = Dictionary(amounts, uniquingKeysWith: { $1 })
        consumedCounters = (json["consumesCounters"]?.elements ?? []).map {
            CounterConsumption(
                set: $0["counterSet"]?.string ?? "", amounts: CounterConsumption.counters($0["counters"]))
        }
        // Keep only the taints that prevent allocation: NoSchedule and NoExecute.
        taints = (json["taints"]?.elements ?? []).map(Taint.init).filter {
            $0.effect.hasPrefix("No") && $0.effect != "None"
        }
        bindsToNode = json["bindsToNode"]?.bool ?? false
        bindingConditions = json["bindingConditions"].flatMap { $0.elements.isEmpty ? nil : $0 }
        bindingFailureConditions = json["bindingFailureConditions"].flatMap { $0.elements.isEmpty ? nil : $0 }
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
    /// The pool's generation (`spec.pool.generation`), not that of the slice's metadata.
    let generation: Int64
    /// The number of slices in the whole pool.
    let resourceSliceCount: Int64
    let nodeSelection: DeviceNodeSelection
    let devices: [SchedulingDevice]
    /// The slice's `sharedCounters`, by counter set and counter name.
    let counters: [String: [String: Quantity]]

    package init(_ json: JSON) {
        let spec = json["spec"] ?? .null
        name = json.name
        uid = json.uid
        revision = json.resourceVersion
        let driver = spec["driver"]?.string ?? ""
        pool = PoolID(driver: driver, pool: spec["pool", "name"]?.string ?? "")
        generation = spec["pool", "generation"]?.int ?? 0
        resourceSliceCount = spec["pool", "resourceSliceCount"]?.int ?? 0
        let nodeSelection = DeviceNodeSelection(spec)
        self.nodeSelection = nodeSelection
        let poolName = pool.pool
        devices = (spec["devices"]?.elements ?? []).map { SchedulingDevice($0, driver, poolName, nodeSelection) }
        let sets = (spec["sharedCounters"]?.elements ?? []).map {
            ($0["name"]?.string ?? "", CounterConsumption.counters($0["counters"]))
        }
        counters = Dictionary(sets, uniquingKeysWith: { $1 })
    }
}
