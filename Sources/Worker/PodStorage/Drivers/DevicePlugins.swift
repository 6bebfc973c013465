// The kubelet's side of device plugins (GPUs, network cards and so on): plugins register on a socket, say which devices
// there are, and tell what a container needs to use some of them. `DeviceLedger` decides who gets which device.
import API
import CRI
import Logging
import NIOCore
import NetGRPC
import Pods
import Protobuf
import Synchronization
import System

package final class DevicePlugins: Sendable {
    /// A plugin that is silent for so long has left: its resource counts no devices then.
    private static let goneAfter: Duration = .seconds(300)
    private static let callTimeout = TimeAmount.seconds(30)
    static let pluginsMax = 256

    private struct Plugin {
        var channel: GRPCChannel
        var options: PluginOptions
        /// The task that follows the plugin's list of devices.
        var watch: Task<Void, Never>?
        /// Called when its list has ended and no other plugin has taken its place.
        var onLoss: @Sendable () -> Void = {}
    }
    private struct State {
        var ledger = DeviceLedger()
        var plugins: [String: Plugin] = [:]
        /// One pod after the other: two must not be given the same device.
        var isGiving = false
        var waiting: [CheckedContinuation<Void, Never>] = []
    }

    private let directory: String
    private let records: DeviceRecords
    private let group: any EventLoopGroup
    private let logger: Logger
    private let state = Mutex(State())

    package init(rootDirectory: String, group: any EventLoopGroup, logger: Logger) {
        directory = rootDirectory + "/device-plugins"
        records = DeviceRecords(podsDirectory: rootDirectory + "/pods")
        self.group = group
        self.logger = logger
    }

    package var areGiven: Bool { state.withLock { !$0.ledger.pods.isEmpty } }
    package var counts: [String: DeviceCount] { state.withLock { $0.ledger.counts } }
    package var ledger: DeviceLedger { state.withLock { $0.ledger } }

    // MARK: plugins

    /// Listens until the task is cancelled. Plugins register again when the kubelet's socket is recreated.
    package func run() async {
        let path = directory + "/kubelet.sock"
        var configuration = GRPCServerConfiguration(address: .unix(path: path))
        configuration.messageBytesMax = 1 << 20
        configuration.connectionsMax = Self.pluginsMax
        let server = GRPCServer(configuration: configuration, service: RegistrationService(self), group: group)
        do {
            try Files.makeDirectory(directory, mode: 0o750)
            _ = try await server.start()
        } catch {
            return logger.error("no device plugins can register", metadata: ["error": "\(error)"])
        }
        while !Task.isCancelled { do { try await Task.sleep(for: .seconds(3600)) } catch { break } }
        await server.stop(grace: .seconds(1))
        for plugin in state.withLock({ $0.plugins.values.map(\.self) }) { await end(plugin) }
    }

    private func end(_ plugin: Plugin) async {
        plugin.watch?.cancel()
        await plugin.channel.close()
    }

    /// Takes in a plugin that calls the kubelet's socket.
    func register(_ registration: PluginRegistration) throws(GRPCStatus) {
        let (resource, endpoint) = (registration.resource, registration.endpoint)
        try Self.check(resource, versions: [registration.version])
        guard AtomicWriter.isSafe(endpoint), !endpoint.contains("/") else {
            throw GRPCStatus(.invalidArgument, "invalid endpoint \(endpoint)")
        }
        let channel = GRPCChannel(target: .unix(path: "\(directory)/\(endpoint)"), group: group)
        try add(Plugin(channel: channel, options: registration.options), for: resource)
    }

    /// Takes in a plugin whose socket is below `plugins_registry`. Its name is that of its resource. Such a
    /// plugin does not register again by itself: `onLoss` is called when its list ends.
    func register(_ info: PluginInfo, socket: String, onLoss: @escaping @Sendable () -> Void) async throws {
        try Self.check(info.name, versions: info.versions)
        let channel = GRPCChannel(target: .unix(path: info.endpoint.nonEmpty ?? socket), group: group)
        let options: PluginOptions
        do {
            options = try PluginOptions(
                proto: try await channel.unary(DevicePluginAPI.options, [], timeout: Self.callTimeout))
        } catch {
            await channel.close()
            throw error
        }
        try add(Plugin(channel: channel, options: options, onLoss: onLoss), for: info.name)
    }

    private static func check(_ resource: String, versions: [String]) throws(GRPCStatus) {
        guard versions.contains(DevicePluginAPI.version) else {
            throw GRPCStatus(
                .invalidArgument,
                "requested API version \(versions.joined(separator: ", ")) is not supported by kubelet. "
                    + "Supported version is [\(DevicePluginAPI.version)]")
        }
        guard DeviceWish.isExtended(resource) else {
            throw GRPCStatus(.invalidArgument, "the ResourceName \"\(resource)\" is invalid")
        }
    }

    /// The plugin takes the place of an earlier one for the same resource.
    private func add(_ plugin: Plugin, for resource: String) throws(GRPCStatus) {
        let channel = plugin.channel
        let (old, isFull) = state.withLock { state -> (Plugin?, Bool) in
            guard state.plugins[resource] != nil || state.plugins.count < Self.pluginsMax else { return (plugin, true) }
            return (state.plugins.updateValue(plugin, forKey: resource), false)
        }
        if let old { Task { await self.end(old) } }
        if isFull { throw GRPCStatus(.resourceExhausted, "more than \(Self.pluginsMax) device plugins") }
        logger.notice("a device plugin registered", metadata: ["resource": "\(resource)"])
        remember()
        let watch = Task { await self.watch(resource, channel) }
        state.withLock { if $0.plugins[resource]?.channel === channel { $0.plugins[resource]?.watch = watch } }
    }

    /// A kubelet that starts again must know which resources plugins give, before the plugins are back.
    private func remember() {
        let names = state.withLock { Set($0.ledger.counts.keys).union($0.plugins.keys) }
        do throws(FileError) {
            try Files.write(
                names.sorted().joined(separator: "\n"), to: directory + "/tern-resources", mode: 0o600, isDurable: true)
        } catch {
            logger.warning("the names of device plugins are not kept", metadata: ["error": "\(error)"])
        }
    }

    /// Follows the plugin's list until it ends.
    private func watch(_ resource: String, _ channel: GRPCChannel) async {
        do {
            let call = try await channel.serverStream(DevicePluginAPI.listAndWatch, [])
            while let message = try await call.next() {
                let list = try RepeatedMessage<PluginDevice>(proto: message).values
                let found = Dictionary(list.map { ($0.id, $0.isHealthy) }, uniquingKeysWith: { $1 })
                let places = Dictionary(list.map { ($0.id, $0.nodes) }, uniquingKeysWith: { $1 })
                state.withLock {
                    if $0.plugins[resource]?.channel === channel { $0.ledger.set(resource, found, near: places) }
                }
            }
        } catch {
            logger.debug("a device plugin's list ended", metadata: ["resource": "\(resource)", "error": "\(error)"])
        }
        guard !Task.isCancelled, let plugin = lose(resource, channel) else { return }
        logger.warning("a device plugin left", metadata: ["resource": "\(resource)"])
        plugin.onLoss()
        await channel.close()
        do { try await Task.sleep(for: Self.goneAfter) } catch { return }
        state.withLock { if $0.plugins[resource] == nil { $0.ledger.set(resource, [:]) } }
    }

    /// Removes a plugin whose connection was lost, and returns it; nil if another plugin has already replaced it.
    private func lose(_ resource: String, _ channel: GRPCChannel) -> Plugin? {
        state.withLock { state -> Plugin? in
            guard state.plugins[resource]?.channel === channel else { return nil }
            state.ledger.doubt(resource)
            return state.plugins.removeValue(forKey: resource)
        }
    }

    // MARK: pods

    /// Reads the devices that a previous kubelet process gave to these pods.
    package func restore(_ pods: [String]) throws {
        let names = directory + "/tern-resources"
        for name in Files.exists(names) ? try Files.text(names).split(separator: "\n") : [] {
            state.withLock { if !$0.ledger.offers(String(name)) { $0.ledger.set(String(name), [:]) } }
        }
        for uid in pods {
            do {
                if let grants = try records.read(uid) { state.withLock { $0.ledger.give(uid, grants) } }
            } catch {
                logger.error("a pod's devices are not known", metadata: ["uid": "\(uid)", "error": "\(error)"])
            }
        }
    }

    /// Frees the devices of all pods but these.
    package func keep(_ pods: Set<String>) {
        state.withLock { if !$0.ledger.pods.allSatisfy(pods.contains) { $0.ledger.keep(pods) } }
    }

    /// Gives the pod's containers the devices that they ask for; those that have them keep them. Resources that no
    /// plugin of this node offers are not ours to give. `nodes`: the NUMA nodes from which they should come.
    package func give(_ spec: PodSpec, near nodes: [String: NodeMask] = [:]) async throws {
        let wishes = DeviceWish.all(spec).filter { wish in state.withLock { $0.ledger.offers(wish.resource) } }
        guard !wishes.isEmpty else { return }
        await begin()
        defer { finish() }
        var handedOn: [String: Set<String>] = [:]
        for wish in wishes {
            let known = state.withLock { $0.ledger.grants(spec.uid)[wish.container] ?? [] }
            let grant: DeviceGrant
            if let old = known.first(where: { $0.resource == wish.resource }) {
                grant = old
            } else {
                grant = try await choose(wish, handedOn[wish.resource] ?? [], near: nodes[wish.container])
                try note(grant, wish.container, spec.uid)
            }
            if wish.endsFirst {
                handedOn[wish.resource, default: []].formUnion(grant.ids)
            } else {
                handedOn[wish.resource]?.subtract(grant.ids)
            }
        }
    }

    private func note(_ grant: DeviceGrant, _ container: String, _ uid: String) throws(FileError) {
        var grants = state.withLock { $0.ledger.grants(uid) }
        grants[container, default: []].append(grant)
        try records.write(uid, grants)
        state.withLock { [grants] in $0.ledger.give(uid, grants) }
    }

    private func choose(
        _ wish: DeviceWish, _ handedOn: Set<String>, near nodes: NodeMask?
    ) async throws -> DeviceGrant {
        let (free, order, plugin) = state.withLock { state in
            let free = state.ledger.free(wish.resource, handedOn: handedOn)
            let order = state.ledger.sorted(free.reused + free.fresh, of: wish.resource, near: nodes)
            return (free, order, state.plugins[wish.resource])
        }
        let all = order.near + order.far
        guard all.count >= wish.count, let plugin else {
            throw DeviceShortage(resource: wish.resource, wanted: wish.count, available: all.count)
        }
        // If the chosen NUMA nodes have enough devices, the plugin chooses only among those.
        let available = order.near.count >= wish.count ? order.near : all
        let must = Array(free.reused.filter(available.contains).prefix(wish.count))
        var ids = Array(available.prefix(wish.count))
        if plugin.options.hasPreference {
            let preferred = try await prefer(plugin.channel, available, must, wish.count)
            // A plugin may prefer some devices, but not get those that others have.
            if Set(preferred).count == wish.count, Set(preferred).isSubset(of: available) { ids = preferred }
        }
        var request = ProtobufWriter()
        request.message(1) { $0.strings(1, ids) }
        let answer = try await plugin.channel.unary(
            DevicePluginAPI.allocate, request.bytes, timeout: Self.callTimeout)
        return DeviceGrant(resource: wish.resource, ids: ids, answer: answer)
    }

    private func prefer(
        _ channel: GRPCChannel, _ available: [String], _ must: [String], _ count: Int
    ) async throws -> [String] {
        var request = ProtobufWriter()
        request.message(1) {
            $0.strings(1, available)
            $0.strings(2, must)
            $0.int(3, count)
        }
        let answer = try await channel.unary(DevicePluginAPI.prefer, request.bytes, timeout: Self.callTimeout)
        return try RepeatedMessage<RepeatedString>(proto: answer).values.first?.values ?? []
    }

    /// The settings that one container needs for its devices. Plugins that ask for it are called before its start.
    package func access(_ container: String, of uid: String) async throws -> DeviceAccess {
        let grants = state.withLock { $0.ledger.grants(uid)[container] ?? [] }
        var access = DeviceAccess()
        for grant in grants {
            let plugin = state.withLock { $0.plugins[grant.resource] }
            if let plugin, plugin.options.wantsPreStart {
                var request = ProtobufWriter()
                request.strings(1, grant.ids)
                _ = try await plugin.channel.unary(
                    DevicePluginAPI.preStart, request.bytes, timeout: Self.callTimeout)
            }
            for part in try RepeatedMessage<DeviceAccess>(proto: grant.answer).values { access.add(part) }
        }
        return access
    }

    private func begin() async {
        await withCheckedContinuation { continuation in
            let isNow = state.withLock { state in
                guard state.isGiving else {
                    state.isGiving = true
                    return true
                }
                state.waiting.append(continuation)
                return false
            }
            if isNow { continuation.resume() }
        }
    }

    private func finish() {
        let next = state.withLock { state -> CheckedContinuation<Void, Never>? in
            state.isGiving = !state.waiting.isEmpty
            return state.waiting.isEmpty ? nil : state.waiting.removeFirst()
        }
        next?.resume()
    }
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
        call.onUnary { message in
            do {
                try plugins.register(try PluginRegistration(proto: message))
                call.reply([])
            } catch let error as GRPCStatus {
                call.finish(error)
            } catch {
                call.finish(GRPCStatus(.invalidArgument, "\(error)"))
            }
        }
    }
}

extension ContainerConfig {
    package mutating func add(_ access: DeviceAccess) {
        environment += access.environment.sorted { $0.key < $1.key }.map { EnvironmentVariable($0.key, $0.value) }
        mounts += access.mounts
        devices += access.nodes.map { ($0.containerPath, $0.hostPath, $0.permissions) }
        annotations.merge(access.annotations) { $1 }
        namedDevices += access.namedDevices
    }
}
