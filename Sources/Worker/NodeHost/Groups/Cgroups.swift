// Manages the pods' cgroups: creates one with the pod's limits before its sandbox, updates it on a resize, removes it
// afterwards, and reads it for metrics. A cgroup named `*.slice` is managed through systemd, and those calls block.
// `CgroupLayout` hides the differences between v1 and v2. Missing controllers are tolerated. It never touches a cgroup
// outside `PodCgroupPaths.top`.
import CRI
import Glibc
import Polling
import System

/// One version of the kernel's cgroup interface: the paths of cgroups and the meaning of their files. It only reads.
protocol CgroupLayout: Sendable {
    /// The mount points of the hierarchies in which every cgroup is created.
    var hierarchies: [String] { get }
    /// Returns the directory whose `cgroup.procs` lists the cgroup's processes.
    func processDirectory(_ group: String) -> String
    /// Returns the files and values that apply the limits. A limit of 0 is left unchanged.
    func limitWrites(_ group: String, _ resources: ContainerResources) -> [(path: String, value: String)]
    /// Returns the files and values to write before child cgroups can be created in `directory`.
    func setupWrites(_ directory: String) throws(FileError) -> [(path: String, value: String)]
    func usage(_ group: String) throws(FileError) -> CgroupUsage?
    /// Returns the file with the cgroup's memory limit in bytes. Without a limit, it holds `max` or a huge number.
    func memoryLimitFile(_ group: String) -> String
}

package struct Cgroups: Sendable {
    private let layout: any CgroupLayout
    private let units: SystemdUnits
    /// Limits the concurrent calls of `runBlocking`.
    let semaphore = AsyncSemaphore(8)
    let mount: String

    package init(mount: String = "/sys/fs/cgroup", units: SystemdUnits = SystemdUnits()) {
        self.mount = mount
        self.units = units
        layout = Files.exists(mount + "/cgroup.controllers") ? CgroupV2(mount: mount) : CgroupV1(mount: mount)
    }

    package var isVersion2: Bool { layout is CgroupV2 }

    /// Whether a cgroup has this cgroup v2 file. Some files depend on the kernel's build and boot options.
    package func hasFile(_ file: String, _ group: String) -> Bool {
        isVersion2 && Files.exists("\(mount)\(group)/\(file)")
    }

    /// Creates the cgroup with its parents and sets the limits. Returns the kernel's errors; throws if systemd does not
    /// create the cgroup.
    package func make(_ group: String, _ resources: ContainerResources) throws -> [FileError] {
        try startSlices(group, resources)
        var problems: [FileError] = []
        for hierarchy in layout.hierarchies {
            do throws(FileError) { try makeDirectories(group, in: hierarchy, &problems) } catch {
                problems.append(error)
            }
        }
        return problems + write(layout.limitWrites(group, resources))
    }

    /// Has systemd create the slice and its missing parents. `make` then adds the directories for controllers that
    /// systemd does not manage.
    private func startSlices(_ group: String, _ resources: ContainerResources) throws {
        guard Self.sliceName(group) != nil else { return }
        // `-.slice` is systemd's root slice.
        var (parent, path) = ("-.slice", "")
        for name in group.split(separator: "/").map(String.init) {
            path += "/" + name
            let limits = path == group ? SliceProperties.limits(resources, isVersion2: isVersion2) : []
            if path == group || !exists(path) {
                try units.start(name, SliceProperties.new(in: parent) + limits, changes: limits)
            }
            parent = name
        }
    }

    /// Returns the name of the cgroup's systemd slice, or nil if systemd does not manage the cgroup.
    private static func sliceName(_ group: String) -> String? {
        let name = Files.lastComponent(group)
        return name.hasSuffix(".slice") ? name : nil
    }

    package func exists(_ group: String) -> Bool { Files.isDirectory(layout.processDirectory(group)) }

    private func makeDirectories(_ group: String, in hierarchy: String, _ problems: inout [FileError]) throws(FileError)
    {
        var path = hierarchy
        for part in group.split(separator: "/") {
            // Collect errors and continue, because a missing controller only means that its limits cannot be set.
            problems += write(try layout.setupWrites(path))
            path += "/" + part
            try Files.makeDirectory(path)
        }
        problems += write(try layout.setupWrites(path))
    }

    /// Changes the limits of an existing cgroup. Returns the kernel's errors.
    package func setLimits(_ group: String, _ resources: ContainerResources) throws -> [FileError] {
        if let unit = Self.sliceName(group) {
            try units.set(unit, SliceProperties.limits(resources, isVersion2: isVersion2))
        }
        return write(layout.limitWrites(group, resources))
    }

    private func write(_ values: [(path: String, value: String)]) -> [FileError] {
        var problems: [FileError] = []
        for (path, value) in values {
            do throws(FileError) { try Files.set(path, value) } catch { problems.append(error) }
        }
        return problems
    }

    /// Removes a pod's cgroup and its children, after the runtime has removed the containers. Any remaining process is
    /// a leftover from a killed runtime; it gets SIGKILL, and a later call completes the removal. Returns the kernel's
    /// errors, and throws if systemd fails to stop the slice.
    package func remove(_ group: String) throws -> [FileError] { try remove(group, killsProcesses: true) }

    /// Removes a cgroup only if neither it nor any descendant has a process.
    package func removeIfUnused(_ group: String) throws {
        guard exists(group), try !hasProcesses(layout.processDirectory(group)) else { return }
        if let problem = try remove(group, killsProcesses: false).first { throw problem }
    }

    /// Sends SIGKILL to the processes of a cgroup and its descendants. Returns whether there were any.
    package func killAll(_ group: String) throws(FileError) -> Bool {
        guard exists(group), try hasProcesses(layout.processDirectory(group)) else { return false }
        // With cgroup v1, a frozen process dies only when it is resumed. It must not run in between.
        try killTree(layout.processDirectory(group))
        try thaw(group)
        return true
    }

    private func remove(_ group: String, killsProcesses: Bool) throws -> [FileError] {
        if let unit = Self.sliceName(group), exists(group) {
            // Kill the processes first, because systemd would send each a SIGTERM and wait for it.
            if killsProcesses { try killTree(layout.processDirectory(group)) }
            try units.stop(unit)
        }
        var problems: [FileError] = []
        for hierarchy in layout.hierarchies {
            do throws(FileError) { try removeTree(hierarchy + group, killsProcesses) } catch { problems.append(error) }
        }
        return problems
    }

    private func removeTree(_ path: String, _ killsProcesses: Bool) throws(FileError) {
        // Most cgroups are empty by now, and each has dozens of files.
        guard rmdir(path) != 0, Files.isRealDirectory(path) else { return }
        for name in try Files.list(path) where Files.isRealDirectory(path + "/" + name) {
            try removeTree(path + "/" + name, killsProcesses)
        }
        guard rmdir(path) != 0, errno != ENOENT else { return }
        let problem = FileError("rmdir", path)
        if problem.code == EBUSY && killsProcesses { try killProcesses(path) }
        throw problem
    }

    private func killTree(_ path: String) throws(FileError) {
        try killProcesses(path)
        for name in try Files.list(path) where Files.isRealDirectory(path + "/" + name) {
            try killTree(path + "/" + name)
        }
    }

    private func hasProcesses(_ path: String) throws(FileError) -> Bool {
        if try !Files.text(path + "/cgroup.procs").isEmpty { return true }
        for name in try Files.list(path) where Files.isRealDirectory(path + "/" + name) {
            if try hasProcesses(path + "/" + name) { return true }
        }
        return false
    }

    /// Kills the processes of a cgroup. Those of other PID namespaces are listed as 0, and are skipped.
    private func killProcesses(_ path: String) throws(FileError) {
        for line in try Files.text(path + "/cgroup.procs").split(separator: "\n") {
            if let process = pid_t(line), process > 1 { kill(process, SIGKILL) }
        }
    }

    // MARK: reading

    /// Returns the usage of a cgroup including its descendants, or nil if it does not exist.
    package func usage(_ group: String) throws(FileError) -> CgroupUsage? { try layout.usage(group) }

    /// Returns the cgroup's memory limit in bytes. Without a limit it is nil (v2) or a huge number (v1).
    package func memoryLimit(_ group: String) throws(FileError) -> Int64? {
        try CgroupFile.number(layout.memoryLimitFile(group))
    }

    /// The cgroup of one of the pod's containers. Each runtime names it differently.
    package func group(of container: String, in pod: String) -> String {
        let names =
            Self.sliceName(pod) == nil
            ? [container, "crio-\(container)"]
            : ["cri-containerd", "crio", "docker"].map { "\($0)-\(container).scope" }
        let name = names.first { exists("\(pod)/\($0)") } ?? names[0]
        return "\(pod)/\(name)"
    }

    /// Extracts a process's memory cgroup from the text of `/proc/<pid>/cgroup`. Returns nil for the root cgroup, whose
    /// usage is that of the whole machine, and for a cgroup outside this cgroup namespace.
    package func group(listedIn text: String) -> String? {
        for line in text.split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            // A line is `hierarchy:controllers:path`. With cgroup v2 the list of controllers is empty.
            guard fields.count == 3 else { continue }
            let (controllers, path) = (fields[1], fields[2])
            guard isVersion2 ? controllers.isEmpty : controllers.split(separator: ",").contains("memory") else {
                continue
            }
            return path == "/" || path.hasPrefix("/..") ? nil : String(path)
        }
        return nil
    }

    /// Returns the ID of any process in the cgroup or in a direct child, where crun puts them; nil if there is none.
    package func firstProcess(_ group: String) -> Int? {
        do throws(FileError) {
            let path = layout.processDirectory(group)
            if let process = try Self.firstProcess(in: path) { return process }
            for name in try Files.list(path) where Files.isRealDirectory(path + "/" + name) {
                if let process = try Self.firstProcess(in: path + "/" + name) { return process }
            }
            return nil
        } catch { return nil }
    }

    private static func firstProcess(in path: String) throws(FileError) -> Int? {
        try Files.text(path + "/cgroup.procs", limit: 4096).split(separator: "\n").first.flatMap { Int($0) }
    }
}
