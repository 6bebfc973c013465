// Removes everything that outlives the worker process: containers, containerd, the node proxy, mounts and cgroups, and
// the devices, routes and nftables tables of the pod network. The worker must have exited, or it would recreate them.
// Data on disk stays. `tern stop` uses it.
import CRI
import Glibc
import KernelNetwork
import Logging
import NodeHost
import Pods
import Polling
import ServiceRules
import System

package struct WorkerTeardown {
    /// How long to wait for processes to exit after SIGKILL. One that is blocked on a dead disk or server may take
    /// longer.
    private static let killSecondsMax = 10
    private static let cgroupRoot = "/sys/fs/cgroup"

    package var dataDirectory: String
    /// The Service addresses that the worker answers itself, and has therefore added to the machine.
    package var ownAddresses: [String]

    package init(dataDirectory: String, ownAddresses: [String]) {
        self.dataDirectory = dataDirectory
        self.ownAddresses = ownAddresses
    }

    /// Returns the process ID of the `tern worker` that uses this data directory, or nil if none is running.
    package static func runningWorker(_ dataDirectory: String) -> pid_t? {
        ProcessTable.read().entries.first { entry in
            entry.arguments.dropFirst().first == "worker"
                && entry.arguments.contains { [dataDirectory, "--data-dir=\(dataDirectory)"].contains($0) }
        }?.pid
    }

    /// Stops the containers and removes their remains. They get `graceSeconds` between SIGTERM and SIGKILL. Returns
    /// descriptions of anything that could not be removed.
    package func run(graceSeconds: Int) -> [String] {
        let namespaces: [String] = Self.podNamespaces()
        let logger = Logger(label: "tern.worker")
        // The node proxy serves the pods until they have ended.
        NodeProxyLink(logger: logger).order { ($0.isStopping, $0.stepsAside) = (true, true) }
        var leftovers = killProcesses(graceSeconds)
        NodeProxyProcesses(dataDirectory: dataDirectory).endAll(logger)
        func attempt(_ step: () throws -> Void) {
            do { try step() } catch { leftovers.append("\(error)") }
        }
        for directory in ["/run/tern/containerd"] + Self.volumeDirectories {
            attempt { for path in try Files.mountPoints(below: directory).reversed() { try Files.unmount(path) } }
        }
        for path in namespaces {
            attempt {
                try Files.unmount(path)
                try Files.remove(path)
            }
        }
        // Delete the directory only if all went well, so that no files are removed through a remaining mount.
        if leftovers.isEmpty, Files.exists("/run/tern") { attempt { try Files.removeTree("/run/tern") } }
        for step in [removeOverlay, removeAddresses, removeTables, removeConfiguration] { attempt(step) }
        for folder in Self.cgroups { Self.removeCgroup(folder) }
        // With the systemd cgroup driver, the pods' parent cgroup has another name than `kubepods`.
        attempt { try Cgroups().removeIfUnused(PodCgroupPaths(driver: .systemd).top) }
        return leftovers
    }

    /// Where volumes are mounted. An operator's own disks elsewhere in the kubelet's directory stay mounted.
    private static let volumeDirectories: [String] = ["/var/lib/kubelet/pods", "/var/lib/kubelet/plugins"]

    /// Unmounts the volumes whose data outlives a pod, so that deleting the kubelet's directory cannot reach it.
    /// Containers that still run keep their own mounts, and a worker that starts mounts the volumes again.
    package static func unmountPersistentVolumes() throws {
        let ephemeral: [String] = ["empty-dir", "secret", "projected"].map { "kubernetes.io~\($0)" }
        for path in try volumeDirectories.flatMap({ try Files.mountPoints(below: $0).reversed() })
        where !ephemeral.contains(Files.lastComponent(Files.parent(of: path))) { try Files.unmount(path) }
    }

    /// The files that keep the network namespaces of the running pods. Other runtimes use the same directory.
    private static func podNamespaces() -> [String] {
        let table = ProcessTable.read()
        let processes: [pid_t] = table.children(of: table.shims(ofRuntimeAt: Containerd.socket))
        let inodes = Set(processes.compactMap { Files.status("/proc/\($0)/ns/net")?.inode })
        return Files.names(in: "/run/netns").filter { $0.hasPrefix("cni-") }.map { "/run/netns/\($0)" }
            .filter { Files.status($0).map { inodes.contains($0.inode) } ?? false }
    }

    // MARK: - Processes

    /// Whether the process with this `/proc/PID/cgroup` belongs to one of the pods, under either cgroup driver.
    package static func belongs(cgroups: String, toPods uids: [String]) -> Bool {
        uids.contains { cgroups.contains("pod\($0)") || cgroups.contains("pod\($0.replacing("-", with: "_"))") }
    }

    /// Ends the containers of these pods, and leaves the others running.
    package static func stop(pods uids: [String], graceSeconds: Int) {
        func processes(_ among: (ProcessTable) -> ([pid_t]) -> [pid_t]) -> [pid_t] {
            let table: ProcessTable = ProcessTable.read()
            return among(table)(table.shims(ofRuntimeAt: Containerd.socket)).filter { pid in
                // A process may end meanwhile.
                do { return belongs(cgroups: try Files.text("/proc/\(pid)/cgroup"), toPods: uids) } catch {
                    return false
                }
            }
        }
        for pid in processes(ProcessTable.children) { kill(pid, SIGTERM) }
        Wait(seconds: graceSeconds, every: .milliseconds(50)).blocking { processes(ProcessTable.descendants).isEmpty }
        Wait(seconds: killSecondsMax, every: .milliseconds(50)).blocking {
            let living: [pid_t] = processes(ProcessTable.descendants)
            for pid in living { kill(pid, SIGKILL) }
            return living.isEmpty
        }
    }

    /// Stops the containers, then kills containerd and its shims. Returns a message if any process survives.
    private func killProcesses(_ graceSeconds: Int) -> [String] {
        let podShims = ProcessTable.read().shims(ofRuntimeAt: Containerd.socket)
        // Send SIGTERM to the main process of each container, as a runtime does.
        for pid in ProcessTable.read().children(of: podShims) { kill(pid, SIGTERM) }
        Wait(seconds: graceSeconds, every: .milliseconds(50)).blocking {
            ProcessTable.read().descendants(of: podShims).isEmpty
        }
        let containerdConfiguration = "\(dataDirectory)/containerd/config.toml"
        var leftovers: [pid_t] = []
        Wait(seconds: Self.killSecondsMax, every: .milliseconds(50)).blocking {
            let table = ProcessTable.read()
            let shims = table.shims(ofRuntimeAt: Containerd.socket)
            leftovers = table.processes(with: containerdConfiguration) + table.descendants(of: shims) + shims
            for pid in leftovers { kill(pid, SIGKILL) }
            return leftovers.isEmpty
        }
        return leftovers.isEmpty ? [] : ["processes do not end: \(leftovers.map(String.init).joined(separator: " "))"]
    }

    // MARK: - Network

    private func removeOverlay() throws {
        try Overlay.remove()
        // An interrupted firewall check may have left its veth pair behind.
        try ProbeLink.remove()
        try TrialPod.remove()
    }

    private func removeAddresses() throws { try LocalAddresses.remove(ownAddresses) }

    private func removeTables() throws { try NFTables().remove { $0.name.hasPrefix("tern-") } }

    private func removeConfiguration() throws {
        try CNIConfigurationFile(logger: Logger(label: "tern.worker")).remove()
    }

    /// Extracts Tern's tables from the output of `nft list tables`, as lines of the form `table FAMILY NAME`.
    package static func ownTables(_ listing: String) -> [String] {
        listing.split(separator: "\n").map(String.init).filter { line in
            let words = line.split(separator: " ")
            return words.count == 3 && words[0] == "table" && words[2].hasPrefix("tern-")
        }
    }

    // MARK: - Cgroups

    /// The `kubepods` cgroup in each cgroup hierarchy.
    private static var cgroups: [String] {
        let folders = [cgroupRoot] + Files.names(in: cgroupRoot).map { "\(cgroupRoot)/\($0)" }
        return folders.map { "\($0)/kubepods" }.filter { Files.exists("\($0)/cgroup.procs") }
    }

    /// Removes a cgroup and its children. The kernel refuses to remove those that still have processes, so they stay.
    private static func removeCgroup(_ folder: String) {
        for name in Files.names(in: folder) where Files.exists("\(folder)/\(name)/cgroup.procs") {
            removeCgroup("\(folder)/\(name)")
        }
        rmdir(folder)
    }
}
