// Parses and validates the worker's settings that use the kubelet's text notations. A malformed value, or one that
// exceeds this machine's resources, is rejected before anything starts.
import API
import NodeHost
import Pods
import System

extension WorkerConfiguration {
    /// Sets the node's labels from `key=value,...`. Throws for labels that a node may not set on itself.
    package mutating func setLabels(_ texts: [String]) throws(WorkerError) {
        var labels: [String: String] = [:]
        for pair in texts.flatMap({ $0.split(separator: ",") }) {
            let keyAndValue = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(
                String.init)
            let value = keyAndValue.count > 1 ? keyAndValue[1] : ""
            if let problem = (Names.qualifiedName(keyAndValue[0]) + Names.labelValue(value)).first {
                throw WorkerError("\(pair): \(problem)")
            }
            labels[keyAndValue[0]] = value
        }
        let restricted = KubeletLabels.restricted(labels.keys)
        guard restricted.isEmpty else {
            let assignments = restricted.map { "\($0)=\(labels[$0] ?? "")" }.joined(separator: " ")
            throw WorkerError(
                "a node may not give itself the label \(restricted.joined(separator: ", ")); an administrator may: "
                    + "kubectl label node \(name) \(assignments)")
        }
        self.labels = labels
    }

    /// Sets the cloud provider: `external` if a cloud controller initialises the node, or empty. Returns false for any
    /// other value. `isAddressChosen` says that the operator named the node's address.
    package mutating func setCloud(_ provider: String, id: String, isAddressChosen: Bool) -> Bool {
        cloud.hasController = provider == "external"
        (cloud.providerID, cloud.isAddressChosen) = (id, isAddressChosen)
        return cloud.hasController || provider.isEmpty
    }

    /// Sets the pod limit. Returns false if it is negative or above `podsMax`.
    package mutating func setPodsMax(_ count: Int) -> Bool {
        limits.podsMax = count
        return (0...Self.podsMax).contains(count)
    }

    /// Sets `--system-reserved` and `--kube-reserved` (`worker`), such as `cpu=500m,memory=1Gi,pid=1000`.
    package mutating func setReserved(system: String, worker: String) throws(WorkerError) {
        guard let system = ReservedAmounts(system), let worker = ReservedAmounts(worker) else {
            throw WorkerError("amounts are like cpu=500m,memory=1Gi,ephemeral-storage=1Gi,pid=1000")
        }
        let machine = MachineFacts.read(rootDirectory: "/")
        let total = system + worker
        guard total.milliCPU < machine.milliCPU, total.memoryBytes < machine.memoryBytes,
            total.processes < machine.processesMax
        else {
            let memory = Quantity(machine.memoryBytes, format: .binary).text
            throw WorkerError(
                "nothing would be left for pods: this machine has \(machine.milliCPU / 1000) processors, \(memory) of "
                    + "memory and \(machine.processesMax) process ids")
        }
        (limits.systemReserved, limits.kubeReserved) = (system, worker)
    }

    /// Sets the limits for container log rotation. `bytesMax` is a quantity such as `10Mi`.
    package mutating func setLogs(bytesMax: String, filesMax: Int) throws(WorkerError) {
        guard let size = Quantity(bytesMax), size.value > 0 else {
            throw WorkerError("--container-log-max-size is a size such as 10Mi, not \(bytesMax)")
        }
        guard filesMax > 1 else { throw WorkerError("--container-log-max-files is at least 2, not \(filesMax)") }
        (limits.containerLogBytesMax, limits.containerLogFilesMax) = (size.value, filesMax)
    }

    /// Sets the disk usage at which the removal of unused images starts, and the usage down to which it continues.
    package mutating func setImageLimits(highPercent: Int, lowPercent: Int) throws(WorkerError) {
        guard (0...100).contains(highPercent), (0..<max(1, highPercent)).contains(lowPercent) else {
            throw WorkerError(
                "--image-gc-high-threshold is a share of the disk up to 100, --image-gc-low-threshold a lower one; not "
                    + "\(highPercent) and \(lowPercent)")
        }
        (limits.imageGCHighPercent, limits.imageGCLowPercent) = (highPercent, lowPercent)
    }

    /// Sets the time after which an unused image is removed. `text` is a duration such as `168h`; 0 keeps images.
    package mutating func setImageAgeMax(_ text: String) throws(WorkerError) {
        guard let age = GoDuration.nanoseconds(text), age == 0 || age > .seconds(120) else {
            throw WorkerError("--image-maximum-gc-age is 0s or a time above 2m, such as 168h; not \(text)")
        }
        limits.imageAgeMax = age == 0 ? nil : age
    }

    /// Sets the longest wait in `CrashLoopBackOff`. `text` is a duration such as `30s`.
    package mutating func setRestartDelayMax(_ text: String) throws(WorkerError) {
        guard let delay = GoDuration.nanoseconds(text), (.second...BackOff.maxDelay).contains(delay) else {
            throw WorkerError("--max-container-restart-period is a time from 1s to 5m, not \(text)")
        }
        limits.restartDelayMax = delay
    }
}
