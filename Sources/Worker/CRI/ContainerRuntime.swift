// The protocol between the kubelet and a container runtime. `RuntimeClient` implements it with CRI v1, and tests have
// fakes. Any call may fail, and none may be retried blindly: the pod's next sync decides what to do.

/// The gRPC status codes that this module checks or produces.
enum RuntimeErrorCode {
    static let unknown = 2
    static let deadlineExceeded = 4
    static let notFound = 5
    static let alreadyExists = 6
    static let unimplemented = 12
    static let internalError = 13
    static let unavailable = 14
}

/// An error from the runtime, or from the connection to it. `code` is the gRPC status code.
package struct RuntimeError: Error, Sendable, Equatable, CustomStringConvertible {
    package var code: Int
    package var message: String

    package init(code: Int, message: String) {
        self.code = code
        self.message = message
    }

    /// Whether the object was not found. cri-dockerd passes on Docker's message without the gRPC code.
    package var isNotFound: Bool {
        code == RuntimeErrorCode.notFound || (code == RuntimeErrorCode.unknown && message.contains("No such container"))
    }
    package var isDeadlineExceeded: Bool { code == RuntimeErrorCode.deadlineExceeded }
    /// Whether the call timed out or found no connection.
    package var isUnanswered: Bool { isDeadlineExceeded || code == RuntimeErrorCode.unavailable }
    var isUnimplemented: Bool { code == RuntimeErrorCode.unimplemented }
    package var description: String { message }
    /// The error as Kubernetes prints it in events.
    package var rpcDescription: String { "rpc error: code = \(Self.name(code)) desc = \(message)" }

    private static let names = [
        "OK", "Canceled", "Unknown", "InvalidArgument", "DeadlineExceeded", "NotFound", "AlreadyExists",
        "PermissionDenied",
        "ResourceExhausted", "FailedPrecondition", "Aborted", "OutOfRange", "Unimplemented", "Internal", "Unavailable",
        "DataLoss", "Unauthenticated"
    ]

    private static func name(_ code: Int) -> String { names.indices.contains(code) ? names[code] : "Code(\(code))" }
}

/// A container runtime.
package protocol ContainerRuntime: Sendable {
    func version() async throws(RuntimeError) -> RuntimeVersion
    func conditions() async throws(RuntimeError) -> [RuntimeCondition]
    /// The optional features that the runtime and its handlers support.
    func abilities() async throws(RuntimeError) -> RuntimeCapabilities
    /// The runtime's cgroup driver; nil if the runtime does not report it.
    func groupDriver() async throws(RuntimeError) -> CgroupDriver?
    /// Returns the sandbox's id. `handler` is the RuntimeClass's handler, "" for the default.
    func runSandbox(_ config: SandboxConfig, handler: String) async throws(RuntimeError) -> String
    func stopSandbox(_ id: String) async throws(RuntimeError)
    func removeSandbox(_ id: String) async throws(RuntimeError)
    func sandboxStatus(_ id: String) async throws(RuntimeError) -> SandboxStatus
    /// Lists the sandboxes that have all of these labels.
    func sandboxes(labels: [String: String]) async throws(RuntimeError) -> [Sandbox]
    /// Returns the container's id.
    func createContainer(
        _ config: ContainerConfig, sandboxID: String, sandbox: SandboxConfig
    )
        async throws(RuntimeError) -> String
    func startContainer(_ id: String) async throws(RuntimeError)
    /// Stops a container and returns once it has exited. It is killed after `timeoutSeconds`.
    func stopContainer(_ id: String, timeoutSeconds: Int64) async throws(RuntimeError)
    func removeContainer(_ id: String) async throws(RuntimeError)
    /// Lists the containers that have all of these labels.
    func containers(labels: [String: String]) async throws(RuntimeError) -> [ContainerEntry]
    func containerStatus(_ id: String) async throws(RuntimeError) -> ContainerStatus
    func containerStats() async throws(RuntimeError) -> [ContainerStats]
    func updateResources(_ id: String, _ resources: ContainerResources) async throws(RuntimeError)
    /// Reports a resized pod's resources to the runtime. Succeeds if the runtime does not implement the call.
    func updateSandbox(
        _ id: String, resources: ContainerResources, overhead: ContainerResources?
    ) async throws(RuntimeError)
    /// Writes the container's state to an archive at `location`. A timeout of 0 selects the runtime's default.
    func checkpoint(_ id: String, to location: String, timeoutSeconds: Int64) async throws(RuntimeError)
    /// Makes the runtime reopen the container's log file, after it was rotated.
    func reopenLog(_ id: String) async throws(RuntimeError)
    /// Runs a command in a container until it ends. A timeout of 0 means no limit.
    func execSync(_ id: String, command: [String], timeoutSeconds: Int64) async throws(RuntimeError) -> ExecResult
    /// Prepares an exec session, and returns its single-use URL on the runtime's streaming server.
    func exec(_ id: String, command: [String], _ streams: StreamOptions) async throws(RuntimeError) -> String
    /// Like `exec`, but attaches to the container's own process.
    func attach(_ id: String, _ streams: StreamOptions) async throws(RuntimeError) -> String
    /// Prepares a port-forward session, and returns its URL like `exec`.
    func portForward(sandboxID: String, ports: [Int32]) async throws(RuntimeError) -> String
    func images() async throws(RuntimeError) -> [Image]
    /// The status of an image; nil if it is not present.
    func image(_ reference: String) async throws(RuntimeError) -> Image?
    /// Returns the image's reference.
    func pullImage(
        _ reference: String, credentials: RegistryCredentials?, sandbox: SandboxConfig
    )
        async throws(RuntimeError) -> String
    func removeImage(_ reference: String) async throws(RuntimeError)
    func imageFilesystems() async throws(RuntimeError) -> [FilesystemUsage]
    /// Creates a read-only snapshot of an image and returns its mounts. It is kept under `key` until `removeView`.
    /// The caller chooses `key`. A second call with the same key returns the existing snapshot.
    func viewImage(_ reference: String, key: String) async throws(RuntimeError) -> [SnapshotMount]
    func removeView(_ key: String) async throws(RuntimeError)
    /// The same runtime for a caller that must not hang with it: a call without a prompt answer fails with
    /// `DeadlineExceeded`.
    func impatient() -> any ContainerRuntime
}

extension ContainerRuntime {
    /// A runtime in this process answers at once.
    package func impatient() -> any ContainerRuntime { self }
}

/// The streams that an exec or attach session uses.
package struct StreamOptions: Sendable, Equatable {
    package var stdin = false
    package var stdout = false
    package var stderr = false
    package var tty = false
    package init(stdin: Bool = false, stdout: Bool = false, stderr: Bool = false, tty: Bool = false) {
        self.stdin = stdin
        self.stdout = stdout
        self.stderr = stderr
        self.tty = tty
    }
}

extension ContainerRuntime {
    package func sandboxes() async throws(RuntimeError) -> [Sandbox] { try await sandboxes(labels: [:]) }
    package func containers() async throws(RuntimeError) -> [ContainerEntry] { try await containers(labels: [:]) }
}
