// Configures, starts and supervises the worker's own containerd. It runs in its own session, so it and all containers
// survive a restart of the worker. It is a child of the worker that started it; a later worker finds it through its
// socket. It has its own root, state directory and socket, separate from any other containerd on the machine.
import Glibc
import Logging

package struct Containerd: Sendable {
    /// The path of the CRI socket.
    package static let socket = "/run/tern/containerd.sock"
    /// Seconds to wait for the socket to open after a start, or to close after SIGTERM. It is also the pause after a
    /// failed attempt to launch containerd.
    static let startSecondsMax = 20
    private static let checkIntervalNanoseconds: UInt64 = 500_000_000

    package var dataDirectory: String
    var logFile: String
    package var environment: [String: String]
    package var sandboxImage: String

    package init(
        dataDirectory: String, logFile: String, environment: [String: String],
        sandboxImage: String = PauseImage.reference
    ) {
        self.dataDirectory = dataDirectory
        self.logFile = logFile
        self.environment = environment
        self.sandboxImage = sandboxImage
    }

    private var configurationFile: String { "\(dataDirectory)/containerd/config.toml" }

    /// Ensures that containerd runs with the current configuration and has the sandbox image. Returns its process ID if
    /// it had to be started, and nil if it was already running.
    package func ensureRunning(_ logger: Logger) throws -> pid_t? {
        var child: pid_t?
        let configuration = configuration(logger)
        try stopIfOutdated(configuration, logger)
        if !isListening() {
            child = try start(configuration)
            try waitForSocket()
        }
        try ensureSandboxImage()
        return child
    }

    private func start(_ configuration: String) throws -> pid_t {
        try Files.makeDirectory("/run/tern/containerd")
        try Files.makeDirectory("\(dataDirectory)/containerd")
        try Files.write(configuration, to: configurationFile)
        unlink(Self.socket)
        return try Subprocess.launch(["containerd", "-c", configurationFile], environment: environment, log: logFile)
    }

    /// Returns the generated configuration, merged with the operator's drop-in files.
    private func configuration(_ logger: Logger) -> String {
        let (text, problems) = ContainerdDropIns(folder: "\(dataDirectory)/containerd/conf.d")
            .merged(into: configurationText(plugins: CNIPlugins().linkIntoOneDirectory(logger)))
        for problem in problems { logger.error("ignoring a containerd drop-in file: \(problem)") }
        return text
    }

    /// Stops a containerd that an earlier worker started with a different configuration. Its containers keep running.
    private func stopIfOutdated(_ configuration: String, _ logger: Logger) throws {
        guard isListening(), Files.exists(configurationFile), try Files.text(configurationFile) != configuration else {
            return
        }
        logger.notice("restarting containerd because its configuration has changed")
        for process in ProcessTable.read().entries {
            let isContainerd = process.arguments.first.map(Files.lastComponent) == "containerd"
            if isContainerd, process.arguments.contains(configurationFile) { kill(process.pid, SIGTERM) }
        }
        let deadline = monotonicMilliseconds() + Self.startSecondsMax * 1000
        while isListening(), monotonicMilliseconds() < deadline { usleep(10_000) }
    }

    /// Restarts containerd whenever it has exited, until the task is cancelled. Containers keep running meanwhile,
    /// because their shims are separate processes. A containerd that is only slow is never killed. `started` is the
    /// result of `ensureRunning`.
    package func keepRunning(_ started: pid_t?, logger: Logger) async {
        // `child` is the containerd that this process started. One that an earlier worker started is watched only
        // through its socket. `retryAt` is in monotonic milliseconds; 0 allows a start at once.
        var child = started
        var retryAt = 0
        while !Task.isCancelled {
            do { try await Task.sleep(nanoseconds: Self.checkIntervalNanoseconds) } catch { return }
            if let pid = child, Subprocess.hasEnded(pid) { (child, retryAt) = (nil, 0) }
            guard child == nil, !isListening(), monotonicMilliseconds() >= retryAt else { continue }
            retryAt = monotonicMilliseconds() + Self.startSecondsMax * 1000
            do {
                child = try start(configuration(logger))
                logger.warning("containerd exited and was restarted")
            } catch {
                logger.error("cannot start containerd", metadata: ["error": "\(error)"])
            }
        }
    }

    /// Whether a process listens on the socket.
    package func isListening() -> Bool {
        let descriptor = Glibc.socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { path in
            for (i, byte) in Self.socket.utf8.enumerated() { path[i] = byte }
        }
        // EAGAIN means that the listener's backlog is full, so there is a listener.
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size)) == 0 || errno == EAGAIN
            }
        }
    }

    private func waitForSocket() throws {
        let deadline = monotonicMilliseconds() + Self.startSecondsMax * 1000
        while !isListening() {
            guard monotonicMilliseconds() < deadline else {
                throw SubprocessError.timedOut(command: "containerd (see \(logFile))", seconds: Self.startSecondsMax)
            }
            usleep(10_000)
        }
    }

    /// Imports the built-in pause image unless containerd has it. Any other sandbox image is pulled by containerd.
    private func ensureSandboxImage() throws {
        guard sandboxImage == PauseImage.reference else { return }
        let listing = try Subprocess.run([
            "ctr", "-a", Self.socket, "-n", "k8s.io", "images", "ls", "-q", "name==\(sandboxImage)"
        ])
        if listing.contains(sandboxImage) { return }
        let path = "\(dataDirectory)/containerd/pause.tar"
        try Files.write(PauseImage.archive(), to: path)
        try Subprocess.run(["ctr", "-a", Self.socket, "-n", "k8s.io", "images", "import", path])
    }

    /// containerd's configuration. `plugins` is the directory of the CNI plugin binaries.
    private func configurationText(plugins: String) -> String {
        let runc = Subprocess.find("runc") ?? "runc"
        let disabled = [
            "snapshotter.v1.btrfs", "snapshotter.v1.zfs", "snapshotter.v1.aufs", "snapshotter.v1.devmapper",
            "internal.v1.opt",
            "tracing.processor.v1.otlp"
        ].map { "\"io.containerd.\($0)\"" }.joined(separator: ", ")
        let capabilities = HostCapabilities.read()
        return """
            version = 2
            root = "\(dataDirectory)/containerd/root"
            state = "/run/tern/containerd/state"
            oom_score = \(capabilities.canLowerOOMScores ? -999 : 0)
            disabled_plugins = [\(disabled)]
            [grpc]
              address = "\(Self.socket)"
            [ttrpc]
              address = "\(Self.socket).ttrpc"
            [plugins."io.containerd.grpc.v1.cri"]
              sandbox_image = "\(sandboxImage)"
              restrict_oom_score_adj = \(!capabilities.canLowerOOMScores)
              disable_apparmor = \(!capabilities.hasAppArmor)
              enable_selinux = \(capabilities.hasSELinux)
              enable_cdi = true
              stream_server_address = "127.0.0.1"
              stream_server_port = "0"
              [plugins."io.containerd.grpc.v1.cri".cni]
                bin_dir = "\(plugins)"
                conf_dir = "/etc/cni/net.d"
              [plugins."io.containerd.grpc.v1.cri".registry]
                config_path = "\(dataDirectory)/containerd/certs.d"
              [plugins."io.containerd.grpc.v1.cri".containerd]
                snapshotter = "overlayfs"
                [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
                  runtime_type = "io.containerd.runc.v2"
                  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
                    BinaryName = "\(runc)"
                    Root = "/run/tern/containerd/runc"
                    SystemdCgroup = false

            """
    }
}
