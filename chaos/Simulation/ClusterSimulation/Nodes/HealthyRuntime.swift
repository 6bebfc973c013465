// The runtime as the shipped `NodeAgent` sees it: always healthy. The agent asks only for health, version and images.
// Pods do not pass through this interface (see `KubeletProcess`), so every other call is refused.
import CRI

struct HealthyRuntime: ContainerRuntime {
    private let refusal = RuntimeError(code: 12, message: "the simulated runtime does not have this call")

    func version() -> RuntimeVersion { RuntimeVersion() }
    func conditions() -> [RuntimeCondition] { [] }
    func abilities() -> RuntimeCapabilities { RuntimeCapabilities() }
    func groupDriver() -> CgroupDriver? { nil }
    func images() -> [Image] { [] }

    func runSandbox(_ config: SandboxConfig, handler: String) throws(RuntimeError) -> String { throw refusal }
    func stopSandbox(_ id: String) throws(RuntimeError) { throw refusal }
    func removeSandbox(_ id: String) throws(RuntimeError) { throw refusal }
    func sandboxStatus(_ id: String) throws(RuntimeError) -> SandboxStatus { throw refusal }
    func sandboxes(labels: [String: String]) throws(RuntimeError) -> [Sandbox] { throw refusal }
    func createContainer(
        _ config: ContainerConfig, sandboxID: String, sandbox: SandboxConfig
    ) throws(RuntimeError) -> String { throw refusal }
    func startContainer(_ id: String) throws(RuntimeError) { throw refusal }
    func stopContainer(_ id: String, timeoutSeconds: Int64) throws(RuntimeError) { throw refusal }
    func removeContainer(_ id: String) throws(RuntimeError) { throw refusal }
    func containers(labels: [String: String]) throws(RuntimeError) -> [ContainerEntry] { throw refusal }
    func containerStatus(_ id: String) throws(RuntimeError) -> ContainerStatus { throw refusal }
    func containerStats() throws(RuntimeError) -> [ContainerStats] { throw refusal }
    func updateResources(_ id: String, _ resources: ContainerResources) throws(RuntimeError) { throw refusal }
    func updateSandbox(
        _ id: String, resources: ContainerResources, overhead: ContainerResources?
    ) throws(RuntimeError) { throw refusal }
    func checkpoint(_ id: String, to location: String, timeoutSeconds: Int64) throws(RuntimeError) { throw refusal }
    func reopenLog(_ id: String) throws(RuntimeError) { throw refusal }
    func execSync(_ id: String, command: [String], timeoutSeconds: Int64) throws(RuntimeError) -> ExecResult {
        throw refusal
    }
    func exec(_ id: String, command: [String], _ streams: StreamOptions) throws(RuntimeError) -> String {
        throw refusal
    }
    func attach(_ id: String, _ streams: StreamOptions) throws(RuntimeError) -> String { throw refusal }
    func portForward(sandboxID: String, ports: [Int32]) throws(RuntimeError) -> String { throw refusal }
    func image(_ reference: String) throws(RuntimeError) -> Image? { throw refusal }
    func pullImage(
        _ reference: String, credentials: RegistryCredentials?, sandbox: SandboxConfig
    ) throws(RuntimeError) -> String { throw refusal }
    func removeImage(_ reference: String) throws(RuntimeError) { throw refusal }
    func imageFilesystems() throws(RuntimeError) -> [FilesystemUsage] { throw refusal }
    func viewImage(_ reference: String, key: String) throws(RuntimeError) -> [SnapshotMount] { throw refusal }
    func removeView(_ key: String) throws(RuntimeError) { throw refusal }
}
