// The processes of one host of the development cluster. A host has its own network, PID, mount, UTS, IPC and cgroup
// namespaces. Its pid 1 is a small shell loop that runs `tern master` or `tern worker`, restarts it, and reaps orphans.
// The "outer process" is the `unshare` that created the namespaces; killing it ends everything on the host at once,
// like a power cut. All files of a host are in its data directory. On loopback a host is only that loop and its master.
// `HostScript` has the steps that make a host.
import Glibc
import LocalHosts
import NodeSetup
import Polling
import Program
import System

package struct HostProcess {
    package var layout: Layout
    package var host: Host

    package init(layout: Layout, host: Host) { (self.layout, self.host) = (layout, host) }

    private var outerProcess: TrackedProcess { TrackedProcess(pidFile: layout.pidFile(host.name)) }

    /// The whole host, in a cluster on loopback.
    private var plain: SupervisedProgram? {
        layout.isOnLoopback ? SupervisedProgram(pidFile: layout.pidFile(host.name)) : nil
    }

    /// The PID of the outer process; nil if the host does not run.
    package var pid: pid_t? { outerProcess.pid }

    /// When the outer process was started; nil when it does not run.
    var startedAt: WallTime? { pid.flatMap { NodeReadiness.startTime(of: $0) } }

    /// The host's pid 1 as the machine sees it.
    var initPid: pid_t? {
        if let plain { return plain.pid }
        guard let pid, let text = Result(catching: { try Files.text("/proc/\(pid)/task/\(pid)/children") }).success
        else { return nil }
        return text.split(separator: " ").first.flatMap { pid_t($0) }
    }

    /// The `tern master` or `tern worker` that the host's pid 1 keeps running.
    var programPid: pid_t? {
        guard let initPid else { return nil }
        let children = Result(catching: { try Files.text("/proc/\(initPid)/task/\(initPid)/children") }).success ?? ""
        return children.split(separator: " ").compactMap { pid_t($0) }.first { child in
            let commandLine = Result(catching: { try Files.text("/proc/\(child)/cmdline") }).success ?? ""
            let subcommand = commandLine.split(separator: "\0").dropFirst().first.map(String.init)
            return subcommand == host.role.rawValue
        }
    }

    /// Starts the host unless it is running. Its pid 1 keeps `command` running.
    package func start(_ command: [String], environment: [String: String]) throws {
        if pid != nil { return }
        var variables = environment
        variables["PATH"] = HostScript.searchPath
        if let plain {
            try requireFreePorts()
            variables["TERN_SUPERVISED"] = "1"
            return try plain.start(command, environment: variables, log: layout.log(host.name))
        }
        killLeftovers()
        let data = layout.data(host)
        for folder in ["pki", "run"] { try Files.makeDirectory("\(data)/\(folder)") }
        try Files.makeDirectory(layout.run)
        try Files.makeDirectory(layout.logs)
        variables["TERN_HOST"] = host.name
        variables["TERN_CLONE"] = layout.baseDirectory
        variables["TERN_DATA"] = data
        variables["TERN_CGROUP"] = layout.cgroup(host)
        variables["TERN_DNS"] = layout.gatewayAddress
        variables["TERN_HOSTS"] = layout.hosts.map { "\($0.address) \($0.name)" }.joined(separator: "\n")
        for warning in try HostScript.makeCgroups(variables).split(separator: "\n") { printError(String(warning)) }
        let pid = try HostScript.launch(
            command, network: layout.namespacePath(layout.namespace(host)), variables, log: layout.log(host.name))
        try outerProcess.record(pid)
    }

    /// Waits for the program of a host that was started, and throws if the host ends instead.
    package func awaitBoot() throws {
        _ = Wait(seconds: 10, every: .milliseconds(20)).blocking { pid == nil || programPid != nil }
        if pid == nil { throw CommandFailure("\(host.name) did not start; see \(layout.log(host.name))") }
    }

    /// Kills the host at once. Its disk keeps the data that was written.
    package func kill() {
        if let plain { return plain.kill() }
        if let pid { Glibc.kill(pid, SIGKILL) }
        killLeftovers()
        unlink(layout.pidFile(host.name))
    }

    /// Silences and kills the host, and takes what only its kernel had: unsynced data, rules, devices and connections.
    package func cutPower() throws {
        try Switch(layout: layout).setPort(host, up: false)
        try setFrozen(true)
        // The end of the host unmounts its overlays, which syncs the disk. So the data is looked for before.
        let data: String = layout.data(host)
        let unsynced = Result { try UnsyncedData.isKnown(below: data) ? UnsyncedData(below: data) : nil }
        kill()
        try HostKernelState(layout: layout, host: host).erase()
        guard let lost = try unsynced.get()?.lose() else {
            return printError("\(host.name) keeps its unsynced data, because \(data) is on neither ext4 nor XFS")
        }
        printLine("\(host.name) has lost unsynced data in \(lost.count) of its files")
    }

    /// Asks the host to stop gracefully, and kills it after `graceSeconds`.
    package func stop(graceSeconds: Int) {
        if let initPid { Glibc.kill(initPid, SIGTERM) }
        _ = Wait(seconds: graceSeconds, every: .milliseconds(20)).blocking { pid == nil }
        kill()
    }

    /// Ends the host's program in order, and returns the PID of the one that the host's pid 1 starts in its place.
    func restartProgram(seconds: Int) async throws -> pid_t {
        let old: pid_t = try askProgramToEnd()
        let wait = Wait(seconds: seconds, every: .milliseconds(20)).showing("\(host.name) has restarted")
        guard let new = try await wait.value({ programPid.flatMap { $0 == old ? nil : $0 } }) else {
            throw CommandFailure("\(host.name) did not restart in time; see \(layout.log(host.name))")
        }
        return new
    }

    /// Returns the PID of the program that is to end.
    func askProgramToEnd() throws -> pid_t {
        guard let old = programPid, Glibc.kill(old, SIGTERM) == 0 else {
            throw CommandFailure("\(host.name) does not run")
        }
        // A frozen program would never act on the signal.
        if isFrozen { try setFrozen(false) }
        return old
    }

    /// Silences the host, or connects it again.
    package func setPlugged(_ isPlugged: Bool) throws { try Switch(layout: layout).setPort(host, up: isPlugged) }

    /// Replaces this process with a command that runs inside the host.
    package func execute(_ command: [String]) throws -> Never {
        try layout.requireNamespaces("'tern host'", instead: "your own shell reaches \(host.address)")
        throw replaceProcess(with: try entering(command))
    }

    /// The words that run a command inside the host.
    func entering(_ command: [String]) throws -> [String] {
        guard let initPid else { throw CommandFailure("\(host.name) does not run") }
        // Enters the network, mount, UTS, IPC, PID and cgroup namespaces of the host's pid 1.
        return ["nsenter", "-t", "\(initPid)", "-n", "-m", "-u", "-i", "-p", "-C", "--"] + command
    }

    /// Whether `tern pause` has frozen the host. Checks the files of both cgroup v2 and v1.
    var isFrozen: Bool {
        if let plain { return plain.isFrozen }
        let cgroupRoot = "/sys/fs/cgroup"
        let files = [
            "\(cgroupRoot)/\(layout.cgroup(host))/cgroup.freeze",
            "\(cgroupRoot)/freezer/\(layout.cgroup(host))/freezer.state"
        ]
        return files.contains { file in
            let state = Result(catching: { try Files.text(file) }).success?.filter { !$0.isWhitespace }
            return state == "1" || state == "FROZEN"
        }
    }

    /// Thaws a host that runs.
    package func resume() throws {
        guard pid != nil else { throw CommandFailure("\(host.name) does not run: tern start \(host.name)") }
        try setFrozen(false)
    }

    /// Freezes or thaws every process of the host.
    package func setFrozen(_ frozen: Bool) throws {
        if frozen && pid == nil { throw CommandFailure("\(host.name) does not run") }
        if let plain { return plain.setFrozen(frozen) }
        if Files.exists("/sys/fs/cgroup/cgroup.controllers") {
            try Files.set("/sys/fs/cgroup/\(layout.cgroup(host))/cgroup.freeze", frozen ? "1" : "0")
        } else {
            try Files.set(
                "/sys/fs/cgroup/freezer/\(layout.cgroup(host))/freezer.state", frozen ? "FROZEN" : "THAWED")
        }
    }

    /// Removes the host's cgroups. The kernel refuses that until their last process has ended, which it may no longer list.
    func removeCgroups() {
        killLeftovers()
        let isGone: Bool = Wait(seconds: 10, every: .milliseconds(20)).blocking {
            for folder in cgroupFolders { removeTree(folder) }
            return !cgroupFolders.contains { Files.exists($0) }
        }
        if !isGone { printError("the cgroup \(layout.cgroup(host)) is left, because a process in it does not end") }
    }

    // MARK: - Private

    private func requireFreePorts() throws {
        for port in layout.shape.ports {
            guard let holder = try PortHolder(host: host.address, port: port) else { continue }
            throw CommandFailure("\(host.name) cannot start, because \(holder.trouble): \(holder.remedy)")
        }
    }

    /// The host's cgroup directories: one with cgroup v2, and one per controller with v1.
    private var cgroupFolders: [String] {
        let cgroupRoot = "/sys/fs/cgroup"
        if Files.exists("\(cgroupRoot)/cgroup.controllers") { return ["\(cgroupRoot)/\(layout.cgroup(host))"] }
        return Files.names(in: cgroupRoot).map { "\(cgroupRoot)/\($0)" }.filter { Files.exists("\($0)/cgroup.procs") }
            .map {
                "\($0)/\(layout.cgroup(host))"
            }
    }

    /// Kills every process that is still in the host's cgroups, such as containers that outlived their host.
    private func killLeftovers() {
        _ = Wait(seconds: 1, every: .milliseconds(20)).blocking {
            let pids = cgroupFolders.flatMap(processes(below:))
            if pids.isEmpty { return true }
            for pid in pids { Glibc.kill(pid, SIGKILL) }
            // With cgroup v1, a frozen process dies only when it is thawed.
            do { try setFrozen(false) } catch { printError("\(host.name) may stay frozen: \(error)") }
            return false
        }
    }

    private func processes(below folder: String) -> [pid_t] {
        guard Files.exists(folder) else { return [] }
        let ownPids = (Result(catching: { try Files.text("\(folder)/cgroup.procs") }).success ?? "").split(
            separator: "\n"
        )
        .compactMap { pid_t($0) }
        // Cgroup v2 lists a process that it cannot name as 0, which `kill` takes for the caller's own group.
        return ownPids.filter { $0 > 0 } + children(of: folder).flatMap(processes(below:))
    }

    private func removeTree(_ folder: String) {
        for child in children(of: folder) { removeTree(child) }
        rmdir(folder)
    }

    private func children(of folder: String) -> [String] {
        Files.names(in: folder).map { "\(folder)/\($0)" }.filter { Files.exists("\($0)/cgroup.procs") }
    }
}
