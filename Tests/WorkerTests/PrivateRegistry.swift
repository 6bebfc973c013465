// A registry with accounts (Debian's docker-registry) and a containerd of the tests' own, both on loopback. Pods stay
// in the node's network, so that nothing of the machine's network is touched. Everything ends with the suite.
import API
import CLinux
import Glibc
import NIOCore
import NodeSetup
import System
import TestSupport
import Testing

final class PrivateRegistry: Sendable {
    @TaskLocal static var current: PrivateRegistry?

    static let isPossible =
        Abilities.canMakeHosts
        && ["docker-registry", "containerd", "ctr", "runc"].allSatisfy { Subprocess.find($0) != nil }
    static let user = "puller"
    static let password = "right"
    /// `password` as htpasswd keeps it.
    private static let entry = "puller:$2b$05$abcdefghijklmnopqrstuu8xaCxxL82bnl.UY74PMksDxIJShppPC"

    let root: String
    let port: Int
    private let registry: pid_t
    private let containerd: pid_t

    var socket: String { root + "/containerd.sock" }
    /// Host and port, as images name it.
    var host: String { "127.0.0.1:\(port)" }

    init(root: String) throws {
        self.root = root
        port = try Self.freePort()
        try Files.makeDirectory(root + "/certs.d")
        try Files.write(Self.entry + "\n", to: root + "/htpasswd")
        try Files.write(Self.registryText(root, port), to: root + "/registry.yml")
        try Files.write(Self.containerdText(root), to: root + "/containerd.toml")
        registry = try Subprocess.launch(
            ["docker-registry", "serve", root + "/registry.yml"], environment: [:], log: root + "/registry.log")
        containerd = try Subprocess.launch(
            ["containerd", "-c", root + "/containerd.toml"],
            environment: ["PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
            log: root + "/containerd.log")
        try blockUntil("containerd starts, see \(root)") {
            try Subprocess.attempt(["ctr", "-a", socket, "version"]).status == 0
        }
        try blockUntil("the registry starts, see \(root)") { connected(to: port).map { close($0) } != nil }
        try load(PauseImage.archive(), into: "k8s.io")
    }

    private static func freePort() throws -> Int {
        let socket = try bound(SOCK_STREAM, "127.0.0.1", 0)
        defer { close(socket) }
        return localPort(of: socket)
    }

    private static func registryText(_ root: String, _ port: Int) -> String {
        """
        version: 0.1
        log: {level: warn}
        storage: {filesystem: {rootdirectory: \(root)/registry}}
        http: {addr: "127.0.0.1:\(port)"}
        auth: {htpasswd: {realm: test, path: \(root)/htpasswd}}

        """
    }

    private static func containerdText(_ root: String) -> String {
        """
        version = 2
        root = "\(root)/root"
        state = "\(root)/state"
        [grpc]
          address = "\(root)/containerd.sock"
        [ttrpc]
          address = "\(root)/containerd.sock.ttrpc"
        [plugins."io.containerd.grpc.v1.cri"]
          sandbox_image = "\(PauseImage.reference)"
          restrict_oom_score_adj = true
          disable_apparmor = true
          stream_server_address = "127.0.0.1"
          stream_server_port = "0"
          [plugins."io.containerd.grpc.v1.cri".registry]
            config_path = "\(root)/certs.d"
          [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
            runtime_type = "io.containerd.runc.v2"
            [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
              Root = "\(root)/runc"

        """
    }

    // MARK: images

    @discardableResult
    private func ctr(_ namespace: String, _ words: String...) throws -> String {
        try Subprocess.run(["ctr", "-a", socket, "-n", namespace] + words)
    }

    private func load(_ archive: [UInt8], into namespace: String) throws {
        try Files.write(archive, to: root + "/image.tar")
        try ctr(namespace, "images", "import", root + "/image.tar")
    }

    /// Puts an image into the registry whose only layer has at least `bytes` bytes, and returns its name there. The
    /// node does not keep it.
    func push(_ name: String, bytes: Int = 0) throws -> String {
        let reference = "\(host)/\(name)"
        var image = ImageArchive(reference: reference, entrypoint: ["/pause"])
        image.add(file: "pause", PauseImage.program(), mode: 0o755)
        var dice = SystemRandomNumberGenerator()
        let padding = (0..<(bytes / 8)).flatMap { _ in withUnsafeBytes(of: dice.next()) { Array($0) } }
        image.add(file: "padding", Array(name.utf8) + padding)
        // The kubelet never sees images of another containerd namespace.
        try load(image.archive(), into: "build")
        try ctr("build", "images", "push", "--plain-http", "--user", "\(Self.user):\(Self.password)", reference)
        try ctr("build", "images", "rm", "--sync", reference)
        return reference
    }

    // MARK: end

    func remove() throws {
        for process in [containerd, registry] {
            kill(process, SIGTERM)
            _ = Subprocess.wait(for: process)
        }
        for mount in try Files.mountPoints(below: root).reversed() { try Files.unmount(mount) }
        try Subprocess.run(["rm", "-rf", root])
    }
}

/// Starts the registry before the first test of a suite and ends it after the last.
struct RegistryTrait: SuiteTrait, TestScoping {
    func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
        let registry = try PrivateRegistry(root: "/tmp/tern-registry-test-\(getpid())")
        do {
            try await PrivateRegistry.$current.withValue(registry) { try await function() }
        } catch {
            Issue.record("\(error)")
        }
        try registry.remove()
    }
}

extension Trait where Self == RegistryTrait {
    static var registry: Self { RegistryTrait() }
}
