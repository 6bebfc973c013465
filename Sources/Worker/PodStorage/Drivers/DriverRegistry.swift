// Plugin registration. A CSI driver, or its registrar sidecar, creates a socket in `plugins_registry`. The kubelet
// finds it, queries the plugin, publishes the driver to the API, and confirms the registration. When the socket
// disappears, the driver is deregistered. DRA drivers and device plugins register here too, and are passed on to their
// own managers.
import API
import CRI
import Glibc
import Logging
import NIOCore
import NetGRPC
import NodeHost
import Pods
import Polling
import Protobuf
import Synchronization
import System

package final class DriverRegistry: Sendable {
    private static let checkInterval = Duration.seconds(1)
    /// The interval for republishing drivers, in case the Node was deleted or its labels were changed.
    private static let announceInterval: Nanoseconds = .seconds(300)
    private static let pluginsMax = 256
    /// The depth to which directories are searched for sockets.
    private static let depthMax = 3

    private struct Plugin {
        var pin: SocketPin
        /// The time of the next attempt to register the plugin; nil during an attempt and after a successful one.
        var dueAt: Nanoseconds?
        var failures: Int64 = 0
        /// Whether an attempt has ended. Until then, any driver that the API lists may be this one.
        var isTried: Bool = false
    }
    private struct Driver {
        var client: DriverClient
        var identity: DriverIdentity
        /// The socket on which the driver registered.
        var socket: String
        /// When its limit of volumes is next looked at; nil while that is under way.
        var limitDueAt: Nanoseconds? = 0
    }
    private struct State {
        /// All registration sockets that were found, by path.
        var plugins: [String: Plugin] = [:]
        /// The registered CSI drivers, by name.
        var drivers: [String: Driver] = [:]
        /// Whether the directory was read at least once.
        var hasScanned: Bool = false
        /// The time at which the drivers are next published to the API; 0 for immediately.
        var announceAt: Nanoseconds = 0

        /// Whether a driver that is not registered has left.
        var knowsAllDrivers: Bool { hasScanned && plugins.values.allSatisfy(\.isTried) }
    }

    private let root: String
    private let nodeName: String
    private let client: any ObjectClient
    /// The manager of DRA drivers.
    private let claims: ClaimDrivers
    private let devices: DevicePlugins
    private let group: any EventLoopGroup
    private let logger: Logger
    private let state = Mutex(State())
    /// Serializes the writes to the Node and the CSINode. They all use the empty key.
    private let turns = KeyedLock()

    package init(
        _ configuration: KubeletConfiguration, client: any ObjectClient, claims: ClaimDrivers, devices: DevicePlugins,
        group: any EventLoopGroup, logger: Logger
    ) {
        root = configuration.rootDirectory
        nodeName = configuration.nodeName
        self.client = client
        self.claims = claims
        self.devices = devices
        self.group = group
        self.logger = logger
    }

    /// Returns the client for a driver. Throws if the driver is not registered.
    func driver(_ name: String) throws(VolumeError) -> DriverClient {
        guard let driver = state.withLock({ $0.drivers[name] }) else {
            throw VolumeError("driver name \(name) not found in the list of registered CSI drivers")
        }
        return driver.client
    }

    /// Names of the drivers that can be used.
    package var names: [String] { state.withLock { $0.drivers.keys.sorted() } }

    /// Reads the settings from the driver's CSIDriver object. Without that object, the defaults apply.
    func policy(of driver: String) async throws(StatusError) -> DriverPolicy {
        do throws(StatusError) {
            return DriverPolicy(try await client.get(AttachedVolume.drivers, namespace: nil, name: driver))
        } catch  where error.isNotFound { return DriverPolicy(nil) }
    }

    /// Runs until the task is cancelled.
    package func run() async {
        do throws(FileError) {
            // Drivers' manifests mount these directories and expect them to exist.
            for path in ["/plugins", "/pods", "/plugins_registry"] { try Files.makeDirectory(root + path, mode: 0o750) }
            // Velero's node agent exits unless each running pod of its node has a directory, which for the mirror pods
            // of Tern's components has the component's name. The node may be a master too.
            for name in ["kube-proxy", "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"] {
                try Files.makeDirectory("\(root)/pods/\(name)", mode: 0o750)
            }
        } catch {
            return logger.error("failed to create the plugin directories", metadata: ["error": "\(error)"])
        }
        await Periodic(every: Self.checkInterval).run {
            scanSockets()
            startLimitUpdates()
            await announceAll()
            await claims.deleteStaleSlices()
        }
        let drivers = state.withLock { state in
            defer { state = State() }
            return Array(state.drivers.values)
        }
        for driver in drivers { await driver.client.close() }
        await claims.closeAll()
    }

    // MARK: sockets

    /// Scans the registration directory. It starts registering new sockets and deregisters those that are gone.
    private func scanSockets() {
        var sockets: [String: SocketPin] = [:]
        do throws(FileError) { try findSockets(root + "/plugins_registry", depth: 1, &sockets) } catch {
            return logger.warning("failed to look for plugins; the known ones stay", metadata: ["error": "\(error)"])
        }
        let now = Clock.steady()
        let (due, deregistered, goneSockets) = state.withLock { state -> ([String: SocketPin], [Driver], [String]) in
            // A socket that was recreated has another inode, and so counts as gone and then as new.
            let goneSockets = state.plugins.filter { sockets[$0.key]?.inode != $0.value.pin.inode }.keys
            let deregistered = goneSockets.flatMap { path in state.drivers.values.filter { $0.socket == path } }
            for path in goneSockets { state.plugins[path] = nil }
            for driver in deregistered {
                state.drivers[driver.identity.name] = nil
                state.announceAt = 0
            }
            state.hasScanned = true
            var due: [String: SocketPin] = [:]
            for (path, pin) in sockets.sorted(by: { $0.key < $1.key }) {
                var plugin = state.plugins[path] ?? Plugin(pin: pin, dueAt: now)
                guard let dueAt = plugin.dueAt, dueAt <= now else { continue }
                guard state.plugins[path] != nil || state.plugins.count < Self.pluginsMax else { continue }
                plugin.dueAt = nil
                state.plugins[path] = plugin
                due[path] = plugin.pin
            }
            return (due, deregistered, Array(goneSockets))
        }
        for socket in goneSockets { claims.deregister(socket) }
        for driver in deregistered {
            logger.notice("a CSI driver deregistered", metadata: ["driver": "\(driver.identity.name)"])
            Task { await driver.client.close() }
        }
        for (path, pin) in due { Task { await self.register(path, pin) } }
    }

    private func findSockets(_ directory: String, depth: Int, _ sockets: inout [String: SocketPin]) throws(FileError) {
        for name in try Files.listIfPresent(directory) where !name.hasPrefix(".") {
            let path = directory + "/" + name
            if let pin = try SocketPin(path) {
                sockets[path] = pin
            } else if depth < Self.depthMax, Files.isRealDirectory(path) {
                try findSockets(path, depth: depth + 1, &sockets)
            }
        }
    }

    // MARK: registration

    private func register(_ path: String, _ pin: SocketPin) async {
        let registrar = GRPCChannel(target: .unix(path: path), group: group)
        do {
            let response = try await registrar.unary(RegistrationAPI.info, [], timeout: .seconds(10))
            let name = try await registerByType(try PluginInfo(proto: response), path, pin)
            await notifyStatus(registrar, errorMessage: "")
            logger.notice("a driver registered", metadata: ["driver": "\(name)"])
        } catch {
            let text = (error as? VolumeError)?.message ?? "\(error)"
            logger.warning("failed to register a plugin", metadata: ["socket": "\(path)", "error": "\(text)"])
            // Do not report an API error to the plugin, which is not at fault.
            if !(error is StatusError) { await notifyStatus(registrar, errorMessage: text) }
            scheduleRetry(path, pin)
        }
        state.withLock { if $0.plugins[path]?.pin === pin { $0.plugins[path]?.isTried = true } }
        await registrar.close()
    }

    /// Schedules another registration attempt for the socket. The delay grows from 2 s to 60 s.
    private func scheduleRetry(_ path: String, _ pin: SocketPin) {
        state.withLock { state in
            guard var plugin = state.plugins[path], plugin.pin === pin else { return }
            plugin.failures = min(plugin.failures + 1, 30)
            plugin.dueAt = Clock.steady() &+ .seconds(plugin.failures * 2)
            state.plugins[path] = plugin
        }
    }

    /// Calls `NotifyRegistrationStatus`. An empty `errorMessage` reports success.
    private func notifyStatus(_ registrar: GRPCChannel, errorMessage: String) async {
        var message = ProtobufWriter()
        message.bool(1, errorMessage.isEmpty)
        message.string(2, errorMessage)
        do throws(GRPCStatus) {
            _ = try await registrar.unary(RegistrationAPI.notify, message.bytes, timeout: .seconds(10))
        } catch {
            logger.debug("failed to send the registration status to a plugin", metadata: ["error": "\(error)"])
        }
    }

    /// Registers a plugin according to its type (DRA driver, device plugin or CSI driver), and returns its name.
    private func registerByType(_ info: PluginInfo, _ path: String, _ pin: SocketPin) async throws -> String {
        if info.type == ClaimAPI.pluginType {
            try claims.register(info, socket: path)
            // A missing or different pin means that the socket was removed or recreated during the registration.
            if state.withLock({ $0.plugins[path]?.pin === pin }) { return info.name }
            claims.deregister(path)
            throw VolumeError("the socket \(path) is gone")
        }
        if info.type == DevicePluginAPI.pluginType {
            try await devices.register(info, socket: path) { [weak self] in self?.scheduleRetry(path, pin) }
            return info.name
        }
        guard info.type == RegistrationAPI.csiPluginType else {
            throw VolumeError("no handler registered for plugin type: \(info.type) at socket \(path)")
        }
        guard DriverPaths.isSafePathComponent(info.name) else { throw VolumeError("invalid driver name \(info.name)") }
        guard info.versions.contains(where: { $0.hasPrefix("1.") || $0.hasPrefix("v1.") }) else {
            throw VolumeError("none of the versions \(info.versions) of driver \(info.name) is supported")
        }
        var driver = DriverClient(name: info.name, socket: info.endpoint.nonEmpty ?? path, group: group)
        let identity: DriverIdentity
        do throws(VolumeError) { identity = try await driver.fetchIdentity() } catch {
            await driver.close()
            throw error
        }
        let new = Driver(client: driver, identity: identity, socket: path)
        let (isCurrent, old) = state.withLock { state -> (Bool, Driver?) in
            guard state.plugins[path]?.pin === pin else { return (false, nil) }
            return (true, state.drivers.updateValue(new, forKey: info.name))
        }
        await old?.client.close()
        guard isCurrent else {
            await driver.close()
            throw VolumeError("the socket \(path) is gone")
        }
        // The driver is already usable for mounting and unmounting, even if the following API calls fail.
        try await announce(identity)
        return info.name
    }
}

// Publishing drivers to the API.
extension DriverRegistry {
    /// If due, creates the node's CSINode, withdraws the drivers that it lists and that are not registered, and
    /// republishes the others. After a failure it is due again in 2 s.
    private func announceAll() async {
        let now = Clock.steady()
        guard let before = state.withLock({ $0.announceAt <= now ? $0 : nil }) else { return }
        let drivers: [DriverIdentity] = before.drivers.values.map(\.identity).sorted { $0.name < $1.name }
        do {
            let csiNode: JSON = try await turns.withLock("") { try await self.ensureCSINode(of: try await self.node()) }
            for listed in before.knowsAllDrivers ? csiNode["spec", "drivers"]?.elements ?? [] : [] {
                if let name = listed["name"]?.string { try await withdraw(name) }
            }
            for driver in drivers { try await announce(driver) }
            state.withLock { state in
                let isCurrent: Bool =
                    state.drivers.count == drivers.count
                    && state.drivers.values.allSatisfy { drivers.contains($0.identity) }
                state.announceAt = isCurrent && before.knowsAllDrivers ? now &+ Self.announceInterval : 0
            }
        } catch {
            logger.debug("failed to publish the CSI drivers to the API", metadata: ["error": "\(error)"])
            state.withLock { $0.announceAt = now &+ .seconds(2) }
        }
    }

    private func startLimitUpdates() {
        let now: Nanoseconds = Clock.steady()
        let due: [Driver] = state.withLock { state in
            let due: [Driver] = state.drivers.values.filter { ($0.limitDueAt ?? .max) <= now }
            for driver in due { state.drivers[driver.identity.name]?.limitDueAt = nil }
            return due
        }
        for driver in due { Task { await self.updateLimit(of: driver) } }
    }

    /// Asks a driver for its limit of volumes again, if its CSIDriver names a period for that.
    private func updateLimit(of driver: Driver) async {
        let name: String = driver.identity.name
        var (client, volumesMax): (DriverClient, Int64?) = (driver.client, nil)
        var pause: Nanoseconds = Self.announceInterval
        do {
            if let seconds = try await policy(of: name).limitUpdateSeconds {
                pause = .seconds(seconds)
                volumesMax = try await client.fetchIdentity().volumesMax
            }
        } catch {
            pause = min(pause, .seconds(60))
            logger.warning(
                "failed to update a CSI driver's limit of volumes", metadata: ["driver": "\(name)", "error": "\(error)"]
            )
        }
        state.withLock { state in
            // A driver that has registered again meanwhile has a newer limit.
            guard var current = state.drivers[name], current.limitDueAt == nil else { return }
            current.limitDueAt = Clock.steady() &+ pause
            if let volumesMax, volumesMax != current.identity.volumesMax {
                current.identity.volumesMax = volumesMax
                state.announceAt = 0
            }
            state.drivers[name] = current
        }
    }

    private func node() async throws(StatusError) -> JSON {
        try await client.get(.nodes, namespace: nil, name: nodeName)
    }

    /// Returns the node's CSINode, creating it if it is missing.
    private func ensureCSINode(of node: JSON) async throws(StatusError) -> JSON {
        do throws(StatusError) {
            return try await client.get(.csiNodes, namespace: nil, name: nodeName)
        } catch  where error.isNotFound {
            return try await client.create(.csiNodes, namespace: nil, DriverAnnouncement.newCSINode(for: node))
        }
    }

    private func mergePatch(_ resource: GroupVersionResource, _ patch: JSON) async throws(StatusError) -> JSON {
        try await client.patch(resource, namespace: nil, name: nodeName, subresource: nil, type: .merge, patch)
    }

    /// Publishes a driver. The write is retried if it conflicts with a status update of the Node.
    private func announce(_ driver: DriverIdentity) async throws {
        try await turns.withLock("") {
            for attempt in 0..<5 {
                do {
                    let node = try await self.node()
                    if let patch = try DriverAnnouncement.patchNode(node, adding: driver) {
                        _ = try await self.mergePatch(.nodes, patch)
                    }
                    var csiNode = try await self.ensureCSINode(of: node)
                    // Replacing an outdated entry takes two patches, because its fields are immutable.
                    while let patch = DriverAnnouncement.patchCSINode(csiNode, adding: driver) {
                        csiNode = try await self.mergePatch(.csiNodes, patch)
                    }
                    return
                } catch let error as StatusError where error.isConflict && attempt < 4 {
                    self.logger.debug(
                        "conflict while publishing a CSI driver; retrying", metadata: ["error": "\(error)"])
                }
            }
        }
    }

    /// Removes a driver from the Node and the CSINode, unless it is registered. The CSINode comes last, because its
    /// list says what is left to do.
    private func withdraw(_ name: String) async throws {
        try await turns.withLock("") {
            guard self.state.withLock({ $0.drivers[name] == nil }) else { return }
            let node = try await self.node()
            if let patch = try DriverAnnouncement.patchNode(node, removing: name) {
                _ = try await self.mergePatch(.nodes, patch)
            }
            if let patch = DriverAnnouncement.patchCSINode(try await self.ensureCSINode(of: node), removing: name) {
                _ = try await self.mergePatch(.csiNodes, patch)
            }
        }
    }
}

/// An open descriptor of a socket's file. While it is open, no other file gets the same inode number, so a recreated
/// socket can be distinguished from the old one.
private final class SocketPin: Sendable {
    private let file: OpenFile
    let inode: UInt64

    /// Pins the socket at `path`; nil if there is no socket.
    init?(_ path: String) throws(FileError) {
        let opened = Glibc.open(path, OpenFile.pathOnly | O_CLOEXEC | O_NOFOLLOW)
        guard opened >= 0 else {
            let error = FileError("open", path)
            if error.isShortage { throw error }
            return nil
        }
        let file = OpenFile(opened, path)
        guard let status = file.status, status.hasFileType(S_IFSOCK) else { return nil }
        self.file = file
        inode = status.inode
    }
}
