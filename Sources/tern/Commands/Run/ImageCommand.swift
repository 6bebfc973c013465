// `tern image load FILE...` loads image archives into every worker of the development cluster, elsewhere into the
// worker of this machine; `tern image list` shows the images.
import ArgumentParser
import LocalHosts
import NodeSetup
import Operations
import System

struct ImageCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "image",
        abstract: "Load and list images on this machine's worker, or on the development cluster's workers.",
        subcommands: [Load.self, List.self])

    struct Load: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "load",
            abstract: "Import image archives into this machine's worker, or the development cluster's workers.",
            discussion: """
                In a cluster made with 'tern init' and 'tern join', run it on each worker that needs the images. \
                Accepts archives from 'docker save' and OCI layouts, also compressed with gzip, zstd, xz or bzip2.
                """)
        @Argument(help: "The image archives to import.")
        var files: [String]
        @Option(help: "The name of an image whose archive has none: example.com/app:1")
        var name: String?

        func validate() throws {
            guard name == nil || files.count == 1 else { throw ValidationError("--name is for a single archive") }
        }

        func run() throws {
            // The development cluster's hosts and paths; nil if there is only this machine's own worker.
            let layout = try ImageCommand.developmentCluster()
            for file in files {
                let path = file.hasPrefix("/") ? file : "\(currentDirectory())/\(file)"
                try SavedArchive.open(path) { archive in
                    guard let layout else {
                        // There is no development cluster: loads into this machine's own worker.
                        for line in try archive.load(name: name, LocalWorkerImages.run) { printLine(line) }
                        return
                    }
                    for host in layout.nodes {
                        let images = HostImages(layout: layout, host: host)
                        for line in try archive.load(name: name, images.run) { printLine("\(host.name): \(line)") }
                    }
                }
            }
        }
    }
}

extension ImageCommand {
    /// The development cluster; nil if there is only this machine's own worker. Throws if no runtime is within reach.
    private static func developmentCluster() throws -> Layout? {
        let layout = try Layout.current(unlessInstalled: .worker)
        try layout?.requireNamespaces("'tern image'")
        let reason = "to reach the workers' container runtime"
        if let layout { try layout.requireRights(reason) } else { try requireRoot(reason) }
        if let layout, layout.nodes.isEmpty { throw CommandFailure("the cluster has no worker: tern up --workers 1") }
        return layout
    }

    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the images on this machine's worker, or on each worker of the development cluster.")

        func run() throws {
            guard let layout = try ImageCommand.developmentCluster() else {
                for name in ImageNames.parse(try LocalWorkerImages.run(["list", "-q"])).sorted() { printLine(name) }
                return
            }
            var hostsByImage: [String: [String]] = [:]
            let running = layout.nodes.filter { HostProcess(layout: layout, host: $0).initPid != nil }
            if running.isEmpty { throw CommandFailure("no worker runs") }
            for host in running {
                for name in try HostImages(layout: layout, host: host).names() {
                    hostsByImage[name, default: []].append(host.name)
                }
            }
            let width = hostsByImage.keys.map(\.count).max() ?? 0
            for (name, hosts) in hostsByImage.sorted(by: { $0.key < $1.key }) {
                let gap = String(repeating: " ", count: width - name.count + 2)
                printLine("\(name)\(gap)\(hosts.joined(separator: ","))")
            }
        }
    }
}

enum ImageNames {
    /// The names in a listing of the runtime, without digests and identifiers.
    static func parse(_ listing: String) -> [String] {
        listing.split(separator: "\n").map(String.init).filter { !$0.contains("@") && !$0.hasPrefix("sha256:") }
    }
}

/// The images of this machine's worker.
enum LocalWorkerImages {
    /// The timeout for `ctr images`. It is long, because an archive may have many gigabytes and the disk may be slow.
    static let ctrTimeoutSeconds = 3600

    /// Runs `ctr images` with these arguments against the worker's containerd, and returns the output.
    static func run(_ arguments: [String]) throws -> String {
        let file = "\(MachineServices.defaultSettingsDirectory)/worker.env"
        let settings = Files.exists(file) ? try ServiceFlags(.worker, file: Files.text(file))?.withKubeletFile() : nil
        let socket = try settings?["--container-runtime-endpoint"].map(socket) ?? Containerd.socket
        let folder: String? = socket == Containerd.socket ? settings?["--data-dir"] : nil
        let output: String = try Subprocess.run(
            ["ctr"] + ctrArguments(arguments, socket: socket, dataDirectory: folder), timeoutSeconds: ctrTimeoutSeconds)
        // containerd does not sync what it unpacks. Another runtime's folder is not known, so all disks are synced.
        if arguments.first == "import" {
            let place: [String] = folder.map { ["-f", "\($0)/containerd/root"] } ?? []
            try Subprocess.run(["sync"] + place, timeoutSeconds: ctrTimeoutSeconds)
        }
        return output
    }

    /// The arguments of `ctr` for `ctr images`. An import unpacks for the snapshotter of the worker's `dataDirectory`.
    static func ctrArguments(_ arguments: [String], socket: String, dataDirectory: String?) -> [String] {
        var arguments = arguments
        if arguments.first == "import", let dataDirectory {
            arguments.insert(contentsOf: Snapshotter(chosenIn: dataDirectory).importFlags, at: 1)
        }
        return ["-a", socket, "-n", "k8s.io", "images"] + arguments
    }

    /// Returns the socket path of an external containerd. Throws for other runtimes, which `ctr` cannot manage.
    static func socket(_ endpoint: String) throws -> String {
        let path = endpoint.hasPrefix("unix://") ? String(endpoint.dropFirst("unix://".count)) : endpoint
        guard path.contains("containerd") else {
            throw CommandFailure(
                "this worker's images are kept by the runtime at \(path): use 'docker load' or 'podman load'")
        }
        return path
    }
}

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
        let deadline = monotonicMilliseconds() + seconds * 1000
        while true {
            if let pid = HostProcess(layout: layout, host: host).initPid,
                commandSucceeds(Self.ctr(inside: pid) + ["-a", Containerd.socket, "version"])
            {
                return
            }
            guard monotonicMilliseconds() < deadline else {
                throw CommandFailure(
                    "\(host.name): the container runtime does not answer; see \(layout.log(host.name))")
            }
            try await Task.sleep(for: .milliseconds(50))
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
