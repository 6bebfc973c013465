// The kubelet's side of device plugins (GPUs, network cards and so on). A plugin registers on a socket, lists its
// devices, and says what a container needs in order to use them. `DeviceLedger` records which container has which
// device.
import API
import CRI
import Glibc
import Logging
import NIOCore
import NetGRPC
import Pods
import Polling
import Protobuf
import Synchronization
import System

package final class DevicePlugins: Sendable {
    /// How long after a plugin has disconnected its devices are removed from the node's capacity.
    private static let capacityRemovalDelay: Duration = .seconds(300)
    private static let callTimeout = TimeAmount.seconds(30)
    static let pluginsMax = 256

    private struct Plugin {
        var channel: GRPCChannel
        var options: PluginOptions
        /// The task that runs the plugin's `ListAndWatch` stream.
        var watch: Task<Void, Never>?
        /// Called when the `ListAndWatch` stream ends, unless another plugin has replaced this one.
        var onLoss: @Sendable () -> Void = {}
    }
    private struct State {
        var ledger = DeviceLedger()
        /// The connected plugins, by resource name.
        var plugins: [String: Plugin] = [:]
        /// The resources whose latest plugin requires `PreStartContainer`, even if it has disconnected.
        var requiringPreStart: Set<String> = []
    }

    private let directory: String
    private let records: DeviceRecords
    private let group: any EventLoopGroup
    private let logger: Logger
    private let state = Mutex(State())
    /// Lets only one pod allocate at a time, so that no device is allocated twice.
    private let allocationLock: AsyncSemaphore = AsyncSemaphore(1)

    package init(rootDirectory: String, group: any EventLoopGroup, logger: Logger) {
        directory = rootDirectory + "/device-plugins"
        records = DeviceRecords(podsDirectory: rootDirectory + "/pods")
        self.group = group
        self.logger = logger
    }

    /// Whether any pod has devices.
    package var hasAllocations: Bool { state.withLock { !$0.ledger.pods.isEmpty } }
    package var counts: [String: DeviceCount] { state.withLock { $0.ledger.counts } }
    package var ledger: DeviceLedger { state.withLock { $0.ledger } }

    // MARK: plugins

    /// Listens until the task is cancelled. Plugins register again when their own or the kubelet's socket is removed.
    package func run() async {
        let path = directory + "/kubelet.sock"
        var configuration = GRPCServerConfiguration(address: .unix(path: path))
        configuration.messageBytesMax = 1 << 20
        configuration.connectionsMax = Self.pluginsMax
        let server = GRPCServer(configuration: configuration, service: RegistrationService(self), group: group)
        do {
            try Files.makeDirectory(directory, mode: 0o750)
            for file in try Files.list(directory).map({ "\(directory)/\($0)" })
            where Files.linkStatus(file)?.hasFileType(S_IFSOCK) == true { try Files.remove(file) }
            _ = try await server.start()
        } catch {
            return logger.error("failed to listen for device plugin registrations", metadata: ["error": "\(error)"])
        }
        await Wait.untilCancelled()
        await server.stop(grace: .seconds(1))
        for plugin in state.withLock({ $0.plugins.values.map(\.self) }) { await disconnect(plugin) }
    }

    private func disconnect(_ plugin: Plugin) async {
        plugin.watch?.cancel()
        await plugin.channel.close()
    }

    /// Registers a plugin that has called `Register` on the kubelet's socket.
    func register(_ registration: PluginRegistration) async throws(GRPCStatus) {
        let (resource, endpoint) = (registration.resource, registration.endpoint)
        try Self.validate(resource, versions: [registration.version])
        guard AtomicWriter.isSafe(endpoint), !endpoint.contains(byte: "/") else {
            throw GRPCStatus(.invalidArgument, "invalid endpoint \(endpoint)")
        }
        let channel = GRPCChannel(target: .unix(path: "\(directory)/\(endpoint)"), group: group)
        // Many plugins leave their options out of the registration, because Kubernetes asks for them.
        var options: PluginOptions = registration.options
        do { options = try await Self.options(of: channel) } catch {
            logger.warning(
                "failed to get the options of a device plugin",
                metadata: ["resource": "\(resource)", "error": "\(error)"])
        }
        try add(Plugin(channel: channel, options: options), for: resource)
    }

    private static func options(of channel: GRPCChannel) async throws -> PluginOptions {
        try PluginOptions(proto: try await channel.unary(DevicePluginAPI.options, [], timeout: callTimeout))
    }

    /// Registers a plugin that was found in `plugins_registry`; its name is its resource's name. Such a plugin does not
    /// register again by itself, so `onLoss` is called when its `ListAndWatch` stream ends.
    func register(_ info: PluginInfo, socket: String, onLoss: @escaping @Sendable () -> Void) async throws {
        try Self.validate(info.name, versions: info.versions)
        let channel = GRPCChannel(target: .unix(path: info.endpoint.nonEmpty ?? socket), group: group)
        let options: PluginOptions
        do { options = try await Self.options(of: channel) } catch {
            await channel.close()
            throw error
        }
        try add(Plugin(channel: channel, options: options, onLoss: onLoss), for: info.name)
    }

    private static func validate(_ resource: String, versions: [String]) throws(GRPCStatus) {
        guard versions.contains(DevicePluginAPI.version) else {
            throw GRPCStatus(
                .invalidArgument,
                "requested API version \(versions.joined(separator: ", ")) is not supported by kubelet. "
                    + "Supported version is [\(DevicePluginAPI.version)]")
        }
        guard ContainerDeviceRequest.isExtended(resource) else {
            throw GRPCStatus(.invalidArgument, "the ResourceName \"\(resource)\" is invalid")
        }
    }

    /// Adds a plugin and starts watching its devices. It replaces any earlier plugin for the same resource.
    private func add(_ plugin: Plugin, for resource: String) throws(GRPCStatus) {
        let channel = plugin.channel
        // If the table is full, the new plugin is the one to disconnect.
        let (old, isFull) = state.withLock { state -> (Plugin?, Bool) in
            guard state.plugins[resource] != nil || state.plugins.count < Self.pluginsMax else { return (plugin, true) }
            state.requiringPreStart.remove(resource)
            if plugin.options.requiresPreStart { state.requiringPreStart.insert(resource) }
            return (state.plugins.updateValue(plugin, forKey: resource), false)
        }
        if let old { Task { await self.disconnect(old) } }
        if isFull { throw GRPCStatus(.resourceExhausted, "more than \(Self.pluginsMax) device plugins") }
        logger.notice("a device plugin registered", metadata: ["resource": "\(resource)"])
        saveResourceNames()
        let watch = Task { await self.watch(resource, channel) }
        state.withLock { if $0.plugins[resource]?.channel === channel { $0.plugins[resource]?.watch = watch } }
    }

    /// Saves the resource names to disk, because a restarted kubelet must know them before the plugins register again.
    private func saveResourceNames() {
        let names = state.withLock { Set($0.ledger.counts.keys).union($0.plugins.keys) }
        do throws(FileError) {
            try Files.write(
                names.sorted().joined(separator: "\n"), to: directory + "/tern-resources", mode: 0o600, isDurable: true)
        } catch {
            logger.warning("failed to save the names of device plugins", metadata: ["error": "\(error)"])
        }
    }

    /// Updates the resource's devices from the plugin's `ListAndWatch` stream until the stream ends.
    private func watch(_ resource: String, _ channel: GRPCChannel) async {
        do {
            let call = try await channel.serverStream(DevicePluginAPI.listAndWatch, [])
            while let message = try await call.next() {
                let list = try RepeatedMessage<PluginDevice>(proto: message).values
                let healthByID = Dictionary(list.map { ($0.id, $0.isHealthy) }, uniquingKeysWith: { $1 })
                let nodesByID = Dictionary(list.map { ($0.id, $0.nodes) }, uniquingKeysWith: { $1 })
                state.withLock {
                    if $0.plugins[resource]?.channel === channel {
                        $0.ledger.set(resource, healthByID, near: nodesByID)
                    }
                }
            }
        } catch {
            logger.debug(
                "the ListAndWatch stream of a device plugin failed",
                metadata: ["resource": "\(resource)", "error": "\(error)"])
        }
        guard !Task.isCancelled, let plugin = removeLostPlugin(resource, channel) else { return }
        logger.warning("a device plugin disconnected", metadata: ["resource": "\(resource)"])
        plugin.onLoss()
        await channel.close()
        do { try await Task.sleep(for: Self.capacityRemovalDelay) } catch { return }
        state.withLock { if $0.plugins[resource] == nil { $0.ledger.set(resource, [:]) } }
    }

    /// Removes a plugin whose connection was lost, and returns it; nil if another plugin has already replaced it.
    private func removeLostPlugin(_ resource: String, _ channel: GRPCChannel) -> Plugin? {
        state.withLock { state -> Plugin? in
            guard state.plugins[resource]?.channel === channel else { return nil }
            state.ledger.markUnhealthy(resource)
            return state.plugins.removeValue(forKey: resource)
        }
    }

    // MARK: pods

    /// Restores the resource names, and the devices that a previous kubelet process allocated to these pods.
    package func restore(_ pods: [String]) throws {
        let namesPath = directory + "/tern-resources"
        for name in Files.exists(namesPath) ? try Files.text(namesPath).split(byte: "\n") : [] {
            state.withLock { if !$0.ledger.offers(String(name)) { $0.ledger.set(String(name), [:]) } }
        }
        for uid in pods {
            do {
                if let grants = try records.read(uid) { state.withLock { $0.ledger.assign(uid, grants) } }
            } catch {
                logger.error("failed to restore a pod's devices", metadata: ["uid": "\(uid)", "error": "\(error)"])
            }
        }
    }

    /// Frees the devices of all pods whose UIDs are not in `pods`.
    package func releaseAll(except pods: Set<String>) {
        state.withLock { if !$0.ledger.pods.allSatisfy(pods.contains) { $0.ledger.releaseAll(except: pods) } }
    }

    /// Allocates the devices that the pod's containers request; existing allocations are kept. Resources that no plugin
    /// on this node offers are ignored. `nodes` has the preferred NUMA nodes by container name.
    package func assign(_ spec: PodSpec, near nodes: [String: NUMAMask] = [:]) async throws {
        let deviceRequests = ContainerDeviceRequest.all(spec).filter { deviceRequest in
            state.withLock { $0.ledger.offers(deviceRequest.resource) }
        }
        guard !deviceRequests.isEmpty else { return }
        await allocationLock.acquire()
        defer { allocationLock.release() }
        // `reusable` has, by resource, the devices of earlier init containers that later containers may reuse.
        var reusable: [String: Set<String>] = [:]
        for deviceRequest in deviceRequests {
            let existingGrants = state.withLock { $0.ledger.grants(spec.uid)[deviceRequest.container] ?? [] }
            let grant: DeviceGrant
            if let old = existingGrants.first(where: { $0.resource == deviceRequest.resource }) {
                grant = old
            } else {
                grant = try await allocateDevices(
                    deviceRequest, reusable[deviceRequest.resource] ?? [], near: nodes[deviceRequest.container])
                try saveGrant(grant, deviceRequest.container, spec.uid)
            }
            if deviceRequest.isInitContainer {
                reusable[deviceRequest.resource, default: []].formUnion(grant.ids)
            } else {
                reusable[deviceRequest.resource]?.subtract(grant.ids)
            }
        }
    }

    /// Adds a grant to the pod's record on disk, and then to the ledger.
    private func saveGrant(_ grant: DeviceGrant, _ container: String, _ uid: String) throws(FileError) {
        var grants = state.withLock { $0.ledger.grants(uid) }
        grants[container, default: []].append(grant)
        try records.write(uid, grants)
        state.withLock { [grants] in $0.ledger.assign(uid, grants) }
    }

    /// Chooses the devices for one request, asking for the plugin's preference if it has one, and calls `Allocate`.
    /// `reusable` has the IDs that the container may take over from earlier init containers.
    private func allocateDevices(
        _ deviceRequest: ContainerDeviceRequest, _ reusable: Set<String>, near nodes: NUMAMask?
    ) async throws -> DeviceGrant {
        let (free, byLocality, plugin) = state.withLock { state in
            // `free.reused` are the healthy devices among `reusable`, and `free.fresh` those that no container has.
            let free = state.ledger.free(deviceRequest.resource, reusable: reusable)
            let byLocality = state.ledger.sorted(free.reused + free.fresh, of: deviceRequest.resource, near: nodes)
            return (free, byLocality, state.plugins[deviceRequest.resource])
        }
        let candidates = byLocality.near + byLocality.far
        guard candidates.count >= deviceRequest.count, let plugin else {
            throw DeviceShortage(
                resource: deviceRequest.resource, wanted: deviceRequest.count, available: candidates.count)
        }
        // If the chosen NUMA nodes have enough devices, the plugin chooses only among those.
        let available = byLocality.near.count >= deviceRequest.count ? byLocality.near : candidates
        let mustInclude = Array(free.reused.filter(available.contains).prefix(deviceRequest.count))
        var preferred: [String] = []
        if plugin.options.hasPreferredAllocation, mustInclude.count < deviceRequest.count {
            preferred = try await preferredAllocation(plugin.channel, available, mustInclude, deviceRequest.count)
        }
        // Reused devices come first, or the pod would hold more devices than the scheduler has counted.
        let ranked: [String] = mustInclude + preferred.filter { available.contains($0) } + available
        var ids: [String] = []
        for id in ranked where ids.count < deviceRequest.count && !ids.contains(id) { ids.append(id) }
        var request = ProtobufWriter()
        // An `AllocateRequest` with one container request, which lists the device IDs.
        request.message(1) { $0.strings(1, ids) }
        let response = try await plugin.channel.unary(
            DevicePluginAPI.allocate, request.bytes, timeout: Self.callTimeout)
        return DeviceGrant(resource: deviceRequest.resource, ids: ids, response: response)
    }

    /// Calls `GetPreferredAllocation`, and returns the IDs that the plugin prefers. The plugin chooses `count` of the
    /// `available` IDs, which must include those in `mustInclude`.
    private func preferredAllocation(
        _ channel: GRPCChannel, _ available: [String], _ mustInclude: [String], _ count: Int
    ) async throws -> [String] {
        var request = ProtobufWriter()
        request.message(1) {
            $0.strings(1, available)
            $0.strings(2, mustInclude)
            $0.int(3, count)
        }
        let response = try await channel.unary(
            DevicePluginAPI.preferredAllocation, request.bytes, timeout: Self.callTimeout)
        // The response has a list of IDs for each container request, and there is only one.
        return try RepeatedMessage<RepeatedString>(proto: response).values.first?.values ?? []
    }

    /// Returns the settings that a container needs for its devices. Calls `PreStartContainer` on plugins that require
    /// it. Throws if the container has to wait for a plugin.
    package func access(_ container: String, of uid: String) async throws -> DeviceAccess {
        let grants = state.withLock { $0.ledger.grants(uid)[container] ?? [] }
        var access = DeviceAccess()
        for grant in grants {
            let (plugin, isUsable): (Plugin?, Bool) = state.withLock { state in
                let plugin: Plugin? = state.plugins[grant.resource]
                // After a reboot, the devices may not exist before their plugin has listed them.
                let isListed: Bool = (state.ledger.counts[grant.resource]?.all ?? 0) > 0
                return (plugin, isListed && (plugin != nil || !state.requiringPreStart.contains(grant.resource)))
            }
            guard isUsable else { throw DevicePluginMissing(resource: grant.resource) }
            if let plugin, plugin.options.requiresPreStart {
                var request = ProtobufWriter()
                request.strings(1, grant.ids)
                _ = try await plugin.channel.unary(
                    DevicePluginAPI.preStart, request.bytes, timeout: Self.callTimeout)
            }
            // `grant.response` is the saved `Allocate` response, with one entry for each container request.
            for part in try RepeatedMessage<DeviceAccess>(proto: grant.response).values { access.add(part) }
        }
        return access
    }
}

/// A container has to wait for the plugin of its devices.
package struct DevicePluginMissing: Error, Equatable, CustomStringConvertible {
    package var resource: String
    package var description: String { "the device plugin for \(resource) is not running or offers no devices" }
}

extension DeviceAccess {
    mutating func add(_ other: DeviceAccess) {
        environment.merge(other.environment) { $1 }
        mounts += other.mounts
        nodes += other.nodes
        annotations.merge(other.annotations) { $1 }
        namedDevices += other.namedDevices
    }
}

/// The gRPC service at which plugins register.
private struct RegistrationService: GRPCService {
    private let plugins: DevicePlugins
    init(_ plugins: DevicePlugins) { self.plugins = plugins }

    func handle(_ call: GRPCServerCall) {
        guard call.path == DevicePluginAPI.register else { return call.finish(GRPCStatus(.unimplemented)) }
        call.onUnary { message in Task { await register(message, call) } }
    }

    private func register(_ message: [UInt8], _ call: GRPCServerCall) async {
        do {
            try await plugins.register(try PluginRegistration(proto: message))
            call.reply([])
        } catch let error as GRPCStatus {
            call.finish(error)
        } catch {
            call.finish(GRPCStatus(.invalidArgument, "\(error)"))
        }
    }
}

extension ContainerConfig {
    /// The container's own variables and mounts win over the plugin's.
    package mutating func add(_ access: DeviceAccess) {
        let names: Set<String> = Set(environment.map(\.name))
        let paths: Set<String> = Set(mounts.map(\.containerPath))
        for (name, value) in access.environment.sorted(by: { $0.key < $1.key }) where !names.contains(name) {
            environment.append(EnvironmentVariable(name, value))
        }
        mounts += access.mounts.filter { !paths.contains($0.containerPath) }
        devices += access.nodes.map { ($0.containerPath, $0.hostPath, $0.permissions) }
        annotations.merge(access.annotations) { $1 }
        namedDevices += access.namedDevices
    }
}
