// The settings and the process of the worker's own containerd, which `ContainerdKeeper` supervises. It runs in its own
// session, so it and all containers survive a restart of the worker; a later worker finds it through its socket. It has
// its own root, state directory and socket, separate from any other containerd on the machine.
import CLinux
import Glibc
import Logging
import NodeHost
import System

package struct Containerd: Sendable {
    /// The path of the CRI socket.
    package static let socket = "/run/tern/containerd.sock"
    private static let searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
    private static let importSecondsMax = 60
    private static let trialSecondsMax = 10

    package var dataDirectory: String
    package var logFile: String
    package var proxy: PullProxy
    package var sandboxImage: String
    package var snapshotter: Snapshotter = .overlayfs

    package init(
        dataDirectory: String, logFile: String, proxy: PullProxy, sandboxImage: String = PauseImage.reference
    ) {
        self.dataDirectory = dataDirectory
        self.logFile = logFile
        self.proxy = proxy
        self.sandboxImage = sandboxImage
    }

    private var configurationFile: String { "\(dataDirectory)/containerd/config.toml" }
    /// The folder with a `hosts.toml` for each registry that has settings.
    package var hostsFolder: String { "\(dataDirectory)/containerd/certs.d" }
    /// The sandbox image as it was last imported.
    package var imageArchive: String { "\(dataDirectory)/containerd/pause.tar" }

    /// Starts containerd with the current settings, as a child of this process. No other may run.
    package func launch(_ logger: Logger) throws -> pid_t {
        try Files.makeDirectory("/run/tern/containerd")
        try Files.makeDirectory("\(dataDirectory)/containerd")
        try Files.write(configuration(logger), to: configurationFile)
        unlink(Self.socket)
        let environment: [String: String] = proxy.variables.merging(["PATH": Self.searchPath]) { $1 }
        return try Subprocess.launch(["containerd", "-c", configurationFile], environment: environment, log: logFile)
    }

    /// Returns the generated configuration, merged with the operator's drop-in files.
    private func configuration(_ logger: Logger) -> String {
        let (text, problems) = ContainerdDropIns(folder: "\(dataDirectory)/containerd/conf.d")
            .merged(into: configurationText(plugins: CNIPlugins().linkIntoOneDirectory(logger)))
        for problem in problems { logger.error("ignoring a containerd drop-in file: \(problem)") }
        return text
    }

    /// The running containerd processes that this or an earlier worker started.
    package func processes() -> [pid_t] {
        ProcessTable.read().entries.filter {
            $0.arguments.first.map(Files.lastComponent) == "containerd" && $0.arguments.contains(configurationFile)
        }.map(\.pid)
    }

    /// Names the setting in which the running containerd differs from one that would start now; nil if none does.
    package func outdatedSetting(_ logger: Logger) throws -> String? {
        let wanted: String = configuration(logger)
        if Files.exists(configurationFile), try Files.text(configurationFile) != wanted { return "configuration" }
        for pid in processes() {
            do throws(FileError) {
                if PullProxy(processEnvironment: try Files.text("/proc/\(pid)/environ")) != proxy { return "proxy" }
            } catch {
                logger.warning("cannot compare containerd's proxy with the worker's", metadata: ["error": "\(error)"])
            }
        }
        return nil
    }

    /// The program that a launch would start now.
    package var installedProgram: FileIdentity? { FileIdentity(of: Subprocess.find("containerd")) }

    /// Throws unless the installed program runs and accepts the configuration.
    package func tryInstalledProgram() async throws {
        let arguments: [String] = ["containerd", "-c", configurationFile, "config", "dump"]
        try await TimedFileOperation.run("try", "containerd") {
            _ = try Subprocess.run(arguments, timeoutSeconds: Self.trialSecondsMax)
        }
    }

    /// Whether a process may listen on the socket.
    package func isListening() -> Bool {
        let descriptor = Glibc.socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue), 0)
        // Without a socket it is unknown, and a second containerd would do more harm than a late one.
        guard descriptor >= 0 else { return true }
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

    /// Imports the built-in pause image.
    package func importSandboxImage() async throws {
        try Files.write(PauseImage.archive(), to: imageArchive)
        let arguments: [String] =
            ["ctr", "-a", Self.socket, "-n", "k8s.io", "images", "import"] + snapshotter.importFlags + [imageArchive]
        try await TimedFileOperation.run("import", imageArchive) {
            _ = try Subprocess.run(arguments, timeoutSeconds: Self.importSecondsMax)
            try ImageDisk.sync("\(dataDirectory)/containerd/root")
        }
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
              image_pull_with_sync_fs = true
              stream_server_address = "127.0.0.1"
              stream_server_port = "0"
              [plugins."io.containerd.grpc.v1.cri".cni]
                bin_dir = "\(plugins)"
                conf_dir = "/etc/cni/net.d"
              [plugins."io.containerd.grpc.v1.cri".registry]
                config_path = "\(hostsFolder)"
              [plugins."io.containerd.grpc.v1.cri".containerd]
                snapshotter = "\(snapshotter.rawValue)"
                [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
                  runtime_type = "io.containerd.runc.v2"
                  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
                    BinaryName = "\(runc)"
                    Root = "/run/tern/containerd/runc"
                    SystemdCgroup = false

            """ + snapshotter.transferSettings
    }
}
