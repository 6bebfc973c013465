// Translates cgroup limits into the properties of a systemd slice, with the names and values of
// systemd.resource-control(5). cgroup v1 uses different properties for CPU and memory. No I/O.
import CRI
import Pods

/// One property of a unit.
package struct UnitProperty: Sendable, Equatable {
    package var name: String
    package var value: BusValue
    package init(_ name: String, _ value: BusValue) { (self.name, self.value) = (name, value) }

    /// The property as an argument of systemd's D-Bus calls.
    var argument: BusValue { .structure([.string(name), .variant(value)]) }
}

package enum SliceProperties {
    /// systemd stores a CPU quota in whole percent of one CPU, that is, in steps of this many microseconds per second.
    private static let quotaStep: Int64 = 10_000
    private static let microsecondsPerSecond: Int64 = 1_000_000

    /// Returns the properties of a new slice, apart from its limits. `parent` is the name of its parent slice.
    package static func new(in parent: String) -> [UnitProperty] {
        let accountingFlags = ["MemoryAccounting", "CPUAccounting", "IOAccounting", "TasksAccounting"]
        // Disable the default dependencies, so that systemd does not stop the slice before the kubelet during a
        // shutdown.
        return [
            UnitProperty("Description", .string("Kubernetes pods")),
            UnitProperty("Wants", .array(.string, [.string(parent)])),
            UnitProperty("DefaultDependencies", .bool(false))
        ] + accountingFlags.map { UnitProperty($0, .bool(true)) }
    }

    /// Returns the properties for the limits in `resources`. A limit of 0 means unchanged and gets no property.
    package static func limits(_ resources: ContainerResources, isVersion2: Bool) -> [UnitProperty] {
        // A negative value means no limit, which systemd writes as the largest number.
        func amount(_ value: Int64) -> BusValue { .long(value < 0 ? .max : UInt64(value)) }
        var properties: [UnitProperty] = []
        if resources.cpuShares > 0 {
            properties.append(
                isVersion2
                    ? UnitProperty("CPUWeight", amount(Resources.weight(shares: resources.cpuShares)))
                    : UnitProperty("CPUShares", amount(resources.cpuShares)))
        }
        if resources.cpuQuota != 0 {
            properties.append(UnitProperty("CPUQuotaPerSecUSec", amount(quota(resources))))
        }
        if resources.memoryLimitBytes != 0 {
            properties.append(
                UnitProperty(isVersion2 ? "MemoryMax" : "MemoryLimit", amount(resources.memoryLimitBytes)))
        }
        if resources.processesMax > 0 { properties.append(UnitProperty("TasksMax", amount(resources.processesMax))) }
        return properties
    }

    /// Returns the CPU quota in microseconds per second, or -1 for no limit. It is rounded up, so that the containers
    /// in the slice get their full quotas.
    private static func quota(_ resources: ContainerResources) -> Int64 {
        guard resources.cpuQuota > 0 else { return -1 }
        let period = resources.cpuPeriod > 0 ? resources.cpuPeriod : Resources.cpuPeriodMicroseconds
        let (time, didOverflow) = resources.cpuQuota.multipliedReportingOverflow(by: microsecondsPerSecond)
        guard !didOverflow, time / period < .max - quotaStep else { return -1 }
        return (time / period + quotaStep - 1) / quotaStep * quotaStep
    }
}
