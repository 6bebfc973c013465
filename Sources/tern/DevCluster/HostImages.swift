// The images of the development cluster's workers.
import LocalHosts
import Machine
import NodeSetup
import Operations
import Polling
import Program
import System

/// The images of one host of the development cluster. `ctr` runs in the mount namespace of the host's pid 1
/// (`initPid`), where the socket of its containerd is.
struct HostImages {
    var layout: Layout
    var host: Host

    private static func ctr(inside pid: Int32) -> [String] {
        ["nsenter", "-t", "\(pid)", "-m", "--", "env", "PATH=\(HostScript.searchPath)", "ctr"]
    }

    /// Waits until the host's container runtime answers.
    func waitForRuntime(seconds: Int) async throws {
        let answers = try await Wait(seconds: seconds, every: .milliseconds(50)).until {
            guard let pid = HostProcess(layout: layout, host: host).initPid else { return false }
            return commandSucceeds(Self.ctr(inside: pid) + ["-a", Containerd.socket, "version"])
        }
        guard answers else {
            throw CommandFailure("\(host.name): the container runtime does not answer; see \(layout.log(host.name))")
        }
    }

    /// The names of the images; their digests and identifiers are left out.
    func names() throws -> [String] {
        ImageNames.parse(try run(["list", "-q"]))
    }

    /// Runs `ctr images` on the host, whose worker must be running.
    @discardableResult
    func run(_ arguments: [String]) throws -> String {
        guard let pid = HostProcess(layout: layout, host: host).initPid else {
            throw CommandFailure("\(host.name) does not run")
        }
        var command =
            Self.ctr(inside: pid)
            + LocalWorkerImages.ctrArguments(arguments, socket: Containerd.socket, dataDirectory: layout.data(host))
        // Opens the archive outside the host and passes it on standard input, because the host's overlay file system
        // may show an older file of that name, or none. In the shell, `$0` is the archive and `$@` the command.
        // containerd does not sync what it unpacks.
        if arguments.first == "import", let archive = command.popLast() {
            let script: String = #"data=$1; shift; "$@" - < "$0" && sync -f "$data""#
            command = ["sh", "-c", script, archive, layout.data(host)] + command
        }
        return try Subprocess.run(command, timeoutSeconds: LocalWorkerImages.ctrTimeoutSeconds)
    }
}

extension Layout {
    /// The development cluster whose workers have the images; nil for this machine's own worker, which may run in a
    /// container without settings. Throws if no runtime is within reach.
    package static func withImages() throws -> Layout? {
        let reason = "to reach the workers' container runtime"
        guard let layout = try existing() else {
            guard Files.exists(MachineServices().settingsFile(.worker)) || Files.exists(Containerd.socket) else {
                throw CommandFailure(
                    "this machine is no worker: run this on one, or where 'tern up' or 'make up' was run")
            }
            try requireRoot(reason)
            return nil
        }
        try layout.requireNamespaces("'tern image'")
        try layout.requireRights(reason)
        guard !layout.nodes.isEmpty else { throw CommandFailure("the cluster has no worker: tern up --workers 1") }
        return layout
    }

    /// Imports the archive into every worker, and prints the names of its images.
    package func loadImages(_ archive: SavedArchive, name: String?) throws {
        for host in nodes {
            for line in try archive.load(name: name, HostImages(layout: self, host: host).run) {
                printLine("\(host.name): \(line)")
            }
        }
    }

    /// The names of the running workers that have each image.
    package func workersByImage() throws -> [String: [String]] {
        let running = nodes.filter { HostProcess(layout: self, host: $0).initPid != nil }
        if running.isEmpty { throw CommandFailure("no worker runs: 'tern heal' starts them") }
        var workers: [String: [String]] = [:]
        for host in running {
            for name in try HostImages(layout: self, host: host).names() {
                workers[name, default: []].append(host.name)
            }
        }
        return workers
    }
}
