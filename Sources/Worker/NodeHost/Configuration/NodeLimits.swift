// The kubelet's resource limits: how much of the machine pods may use, and how much disk their images and logs may
// take. Defaults match Kubernetes'.
import API
import Pods

package struct NodeLimits: Sendable, Equatable {
    package var podsMax = 110
    /// The resources reserved for the machine's own programs. `kubeReserved` is for the worker and its runtime.
    package var systemReserved = ReservedAmounts()
    package var kubeReserved = ReservedAmounts()
    /// The reserved CPU if `--reserved-cpus` lists specific CPUs. It then replaces the CPU amounts above.
    package var reservedMilliCPU: Int64?
    package var containerLogBytesMax: Int64 = 10 << 20
    package var containerLogFilesMax = 5
    /// Image garbage collection starts when disk usage reaches the high threshold, and stops at the low one.
    package var imageGCHighPercent = 85
    package var imageGCLowPercent = 80
    /// An image that has been unused for so long is removed, however much room the disk has. Nil keeps it.
    package var imageAgeMax: Nanoseconds?
    /// The longest wait before a container that keeps crashing starts again.
    package var restartDelayMax: Nanoseconds = BackOff.maxDelay

    package init() {}
}

extension MachineFacts {
    /// Sets the amounts that are not allocatable: the reserved resources plus the eviction thresholds. If `processors`
    /// is given, their number replaces the reserved CPU amounts.
    package mutating func reserve(_ limits: NodeLimits, processors: CPUSet?, _ thresholds: EvictionThresholds) {
        reserved = limits.systemReserved + limits.kubeReserved
        reservedMilliCPU =
            processors.map { Int64($0.numbers.count) * 1000 } ?? limits.reservedMilliCPU ?? reserved.milliCPU
        reservedMemoryBytes = reserved.memoryBytes + (thresholds.amounts[.memory]?.value(forCapacity: memoryBytes) ?? 0)
        reservedStorageBytes = reserved.storageBytes + (thresholds.amounts[.nodeFS]?.value(forCapacity: diskBytes) ?? 0)
    }
}
