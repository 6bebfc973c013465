// The CRI v1 client, with one short method per gRPC call. The transport is a closure, so this file has no socket code;
// `RuntimeClient.connect` in `RuntimeConnection.swift` provides the real one. The numbers passed to the writer
// are the protobuf field numbers of `runtime.v1`.
import Protobuf

/// A container runtime behind a CRI v1 socket.
package struct RuntimeClient: ContainerRuntime {
    /// Makes one unary gRPC call to a path such as `/runtime.v1.RuntimeService/Version`, and returns the response.
    package typealias Call =
        @Sendable (_ path: String, _ request: [UInt8], _ timeoutSeconds: Int64) async throws(RuntimeError) -> [UInt8]

    /// Kubernetes' default timeout for calls that neither stop, pull nor execute.
    package static let callSeconds: Int64 = 120
    /// The timeout of a pull. containerd 1.6 never aborts a stalled pull, so all pods that share it would wait forever.
    static let pullSeconds: Int64 = 3600
    /// The timeout of commands that have none of their own. Hooks end with their container or with the pod's grace
    /// period.
    package static let unlimitedSeconds: Int64 = 365 * 86_400

    let call: Call

    package init(call: @escaping Call) { self.call = call }

    /// Calls a CRI method with the request that `body` writes, and returns the response's bytes.
    func unary(
        _ method: String, service: String = "RuntimeService", seconds: Int64 = callSeconds,
        _ body: (inout ProtobufWriter) -> Void = { _ in }
    ) async throws(RuntimeError) -> [UInt8] {
        var writer = ProtobufWriter()
        body(&writer)
        return try await call("/runtime.v1.\(service)/\(method)", writer.bytes, seconds)
    }

    func decode<Message: ProtobufMessage>(_ bytes: [UInt8]) throws(RuntimeError) -> Message {
        do { return try Message(proto: bytes) } catch {
            throw RuntimeError(
                code: RuntimeErrorCode.internalError, message: "cannot decode the runtime's response: \(error.message)")
        }
    }

    /// The return type selects the message that `decode` reads, here and below. `SingleString`, `SingleMessage` and
    /// `RepeatedMessage` are responses whose field 1 is the result.
    package func version() async throws(RuntimeError) -> RuntimeVersion {
        try decode(try await unary("Version") { $0.string(1, "v1") })
    }

    package func conditions() async throws(RuntimeError) -> [RuntimeCondition] {
        let response: SingleMessage<RepeatedMessage<RuntimeCondition>> = try decode(try await unary("Status"))
        return response.value?.values ?? []
    }

    package func abilities() async throws(RuntimeError) -> RuntimeCapabilities { try decode(try await unary("Status")) }

    package func runSandbox(_ config: SandboxConfig, handler: String) async throws(RuntimeError) -> String {
        let bytes = try await unary("RunPodSandbox", seconds: 2 * Self.callSeconds) {
            $0.message(1) { config.write(&$0) }
            $0.string(2, handler)
        }
        let response: SingleString = try decode(bytes)
        return response.value
    }

    package func stopSandbox(_ id: String) async throws(RuntimeError) {
        _ = try await unary("StopPodSandbox") { $0.string(1, id) }
    }
    package func removeSandbox(_ id: String) async throws(RuntimeError) {
        _ = try await unary("RemovePodSandbox") { $0.string(1, id) }
    }

    package func sandboxStatus(_ id: String) async throws(RuntimeError) -> SandboxStatus {
        let response: SingleMessage<SandboxStatus> = try decode(
            try await unary("PodSandboxStatus") { $0.string(1, id) })
        guard let status = response.value else {
            throw RuntimeError(code: RuntimeErrorCode.notFound, message: "sandbox \(id) has no status")
        }
        return status
    }

    package func sandboxes(labels: [String: String]) async throws(RuntimeError) -> [Sandbox] {
        let bytes: [UInt8] = try await unary("ListPodSandbox") { request in
            if !labels.isEmpty { request.message(1) { $0.stringMap(3, labels) } }
        }
        let response: RepeatedMessage<Sandbox> = try decode(bytes)
        return response.values
    }

    package func createContainer(
        _ config: ContainerConfig, sandboxID: String, sandbox: SandboxConfig
    ) async throws(RuntimeError) -> String {
        let bytes = try await unary("CreateContainer") {
            $0.string(1, sandboxID)
            $0.message(2) { config.write(&$0) }
            $0.message(3) { sandbox.write(&$0) }
        }
        let response: SingleString = try decode(bytes)
        return response.value
    }

    package func startContainer(_ id: String) async throws(RuntimeError) {
        _ = try await unary("StartContainer") { $0.string(1, id) }
    }
    package func removeContainer(_ id: String) async throws(RuntimeError) {
        _ = try await unary("RemoveContainer") { $0.string(1, id) }
    }
    package func reopenLog(_ id: String) async throws(RuntimeError) {
        _ = try await unary("ReopenContainerLog") { $0.string(1, id) }
    }

    package func stopContainer(_ id: String, timeoutSeconds: Int64) async throws(RuntimeError) {
        _ = try await unary("StopContainer", seconds: Self.callSeconds &+ max(0, timeoutSeconds)) {
            $0.string(1, id)
            $0.int64(2, timeoutSeconds)
        }
    }

    package func containers(labels: [String: String]) async throws(RuntimeError) -> [ContainerEntry] {
        let bytes: [UInt8] = try await unary("ListContainers") { request in
            if !labels.isEmpty { request.message(1) { $0.stringMap(4, labels) } }
        }
        let response: RepeatedMessage<ContainerEntry> = try decode(bytes)
        return response.values
    }

    package func containerStatus(_ id: String) async throws(RuntimeError) -> ContainerStatus {
        let response: SingleMessage<ContainerStatus> = try decode(
            try await unary("ContainerStatus") { $0.string(1, id) })
        guard let status = response.value else {
            throw RuntimeError(code: RuntimeErrorCode.notFound, message: "container \(id) has no status")
        }
        return status
    }

    package func containerStats() async throws(RuntimeError) -> [ContainerStats] {
        let response: RepeatedMessage<ContainerStats> = try decode(try await unary("ListContainerStats"))
        return response.values
    }

    package func updateResources(_ id: String, _ resources: ContainerResources) async throws(RuntimeError) {
        _ = try await unary("UpdateContainerResources") {
            $0.string(1, id)
            $0.message(2) { resources.write(&$0) }
        }
    }

    package func updateSandbox(
        _ id: String, resources: ContainerResources, overhead: ContainerResources?
    ) async throws(RuntimeError) {
        do throws(RuntimeError) {
            _ = try await unary("UpdatePodSandboxResources") {
                $0.string(1, id)
                if let overhead { $0.message(2) { overhead.write(&$0) } }
                $0.message(3) { resources.write(&$0) }
            }
        } catch {
            guard error.isUnimplemented else { throw error }
        }
    }

    package func checkpoint(
        _ id: String, to location: String, timeoutSeconds: Int64
    ) async throws(RuntimeError) {
        _ = try await unary("CheckpointContainer", seconds: max(Self.callSeconds, timeoutSeconds)) {
            $0.string(1, id)
            $0.string(2, location)
            $0.int64(3, timeoutSeconds)
        }
    }

    package func execSync(
        _ id: String, command: [String], timeoutSeconds: Int64
    ) async throws(RuntimeError)
        -> ExecResult
    {
        // The call gets 10 seconds more than the command, so that the runtime reports the timeout itself.
        let callTimeout = timeoutSeconds > 0 ? timeoutSeconds &+ 10 : Self.unlimitedSeconds
        let bytes = try await unary("ExecSync", seconds: callTimeout) {
            $0.string(1, id)
            $0.strings(2, command)
            $0.int64(3, timeoutSeconds)
        }
        return try decode(bytes)
    }

    package func exec(_ id: String, command: [String], _ streams: StreamOptions) async throws(RuntimeError) -> String {
        let bytes = try await unary("Exec") {
            $0.string(1, id)
            $0.strings(2, command)
            $0.bool(3, streams.tty)
            $0.bool(4, streams.stdin)
            $0.bool(5, streams.stdout)
            $0.bool(6, streams.stderr)
        }
        return try sessionURL(bytes)
    }

    package func attach(_ id: String, _ streams: StreamOptions) async throws(RuntimeError) -> String {
        let bytes = try await unary("Attach") {
            $0.string(1, id)
            $0.bool(2, streams.stdin)
            $0.bool(3, streams.tty)
            $0.bool(4, streams.stdout)
            $0.bool(5, streams.stderr)
        }
        return try sessionURL(bytes)
    }

    package func portForward(sandboxID: String, ports: [Int32]) async throws(RuntimeError) -> String {
        let bytes = try await unary("PortForward") {
            $0.string(1, sandboxID)
            $0.packed(2, ports.map(Int64.init))
        }
        return try sessionURL(bytes)
    }

    /// The URL of a session on the runtime's streaming server. cri-dockerd omits the scheme:
    /// `//127.0.0.1:40000/cri/exec/...`.
    private func sessionURL(_ bytes: [UInt8]) throws(RuntimeError) -> String {
        let response: SingleString = try decode(bytes)
        return response.value.hasPrefix("//") ? "http:\(response.value)" : response.value
    }

    package func images() async throws(RuntimeError) -> [Image] {
        let response: RepeatedMessage<Image> = try decode(try await unary("ListImages", service: "ImageService"))
        return response.values
    }

    package func image(_ reference: String) async throws(RuntimeError) -> Image? {
        let bytes = try await unary("ImageStatus", service: "ImageService") {
            $0.message(1) { $0.string(1, reference) }
        }
        let response: SingleMessage<Image> = try decode(bytes)
        return response.value
    }

    package func pullImage(
        _ reference: String, credentials: RegistryCredentials?, sandbox: SandboxConfig
    ) async throws(RuntimeError) -> String {
        let bytes: [UInt8]
        do throws(RuntimeError) {
            bytes = try await unary("PullImage", service: "ImageService", seconds: Self.pullSeconds) {
                $0.message(1) { $0.string(1, reference) }
                if let credentials { $0.message(2) { credentials.write(&$0) } }
                $0.message(3) { sandbox.write(&$0) }
            }
        } catch {
            guard error.isDeadlineExceeded else { throw error }
            let advice = "a pull may take \(Self.pullSeconds) s at most; load a slower image with 'tern image load'"
            throw RuntimeError(code: error.code, message: "\(error.message) (\(advice))")
        }
        let response: SingleString = try decode(bytes)
        return response.value
    }

    package func removeImage(_ reference: String) async throws(RuntimeError) {
        _ = try await unary("RemoveImage", service: "ImageService") { $0.message(1) { $0.string(1, reference) } }
    }

    package func imageFilesystems() async throws(RuntimeError) -> [FilesystemUsage] {
        let response: RepeatedMessage<FilesystemUsage> = try decode(
            try await unary("ImageFsInfo", service: "ImageService"))
        return response.values
    }
}
