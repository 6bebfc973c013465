// The DRA drivers (for ResourceClaims) that are registered on this node; `DriverRegistry` finds their sockets. When a
// driver stays away, its ResourceSlices are deleted, because no pod could use its devices.
import API
import CRI
import Logging
import NIOCore
import NetGRPC
import Pods
import Protobuf
import Synchronization
import System

package final class ClaimDrivers: Sendable {
    /// The timeout of a call to a driver, as in Kubernetes.
    private static let timeout = TimeAmount.seconds(45)
    /// How long a driver may be unregistered before its ResourceSlices are deleted.
    private static let sliceDeletionDelay: Nanoseconds = .seconds(30)

    private struct Driver {
        var channel: GRPCChannel
        /// The version in the name of the driver's gRPC package, such as `v1`.
        var apiVersion: String
        /// The socket on which the driver registered.
        var socket: String
    }
    private struct State {
        /// The registrations by driver name. During an upgrade a driver can have several; the latest is used.
        var drivers: [String: [Driver]] = [:]
        /// The time at which each driver's devices are removed from the API. The empty key stands for all drivers.
        var sliceDeletionTimes: [String: Nanoseconds] = ["": 0]
    }

    private let nodeName: String
    private let client: any ObjectClient
    private let group: any EventLoopGroup
    private let logger: Logger
    private let state = Mutex(State())

    package init(nodeName: String, client: any ObjectClient, group: any EventLoopGroup, logger: Logger) {
        self.nodeName = nodeName
        self.client = client
        self.group = group
        self.logger = logger
    }

    /// Registers a driver from its `GetInfo` response. `socket` is its registration socket, which also serves the
    /// driver's calls if `info.endpoint` is empty.
    func register(_ info: PluginInfo, socket: String) throws(VolumeError) {
        guard DriverPaths.isSafePathComponent(info.name) else { throw VolumeError("invalid driver name \(info.name)") }
        guard let apiVersion = info.versions.lazy.compactMap({ ClaimAPI.services[$0] }).first else {
            throw VolumeError(
                "none of services supported by the plugin (\(info.versions)) are supported by the kubelet "
                    + "(\(ClaimAPI.services.keys.sorted()))")
        }
        let channel = GRPCChannel(target: .unix(path: info.endpoint.nonEmpty ?? socket), group: group)
        state.withLock { state in
            state.drivers[info.name, default: []].append(
                Driver(channel: channel, apiVersion: apiVersion, socket: socket))
            state.sliceDeletionTimes[info.name] = nil
        }
    }

    /// Removes the registrations that used this socket. If a driver has none left, its ResourceSlices are scheduled for
    /// deletion.
    func deregister(_ socket: String) {
        let now = Clock.steady()
        let removed = state.withLock { state -> [(String, Driver)] in
            var removed: [(String, Driver)] = []
            for (name, drivers) in state.drivers {
                let remaining = drivers.filter { $0.socket != socket }
                guard remaining.count < drivers.count else { continue }
                removed += drivers.filter { $0.socket == socket }.map { (name, $0) }
                state.drivers[name] = remaining.isEmpty ? nil : remaining
                if remaining.isEmpty { state.sliceDeletionTimes[name] = now &+ Self.sliceDeletionDelay }
            }
            return removed
        }
        for (name, driver) in removed {
            logger.notice("a DRA driver deregistered", metadata: ["driver": "\(name)"])
            Task { await driver.channel.close() }
        }
    }

    func closeAll() async {
        let allDrivers = state.withLock { state in
            defer { state.drivers = [:] }
            return state.drivers.values.flatMap(\.self)
        }
        for driver in allDrivers { await driver.channel.close() }
    }

    /// Deletes the ResourceSlices of absent drivers. At startup it does this for all drivers, because the kubelet does
    /// not know yet which of them will register again.
    func deleteStaleSlices() async {
        let now = Clock.steady()
        for name in state.withLock({ $0.sliceDeletionTimes.filter { $0.value <= now }.keys.sorted() }) {
            let driverSelector = name.isEmpty ? "" : ",spec.driver=\(name)"
            do throws(StatusError) {
                try await client.deleteCollection(
                    .resourceSlices, namespace: nil,
                    ListOptions(fieldSelector: "spec.nodeName=\(nodeName)\(driverSelector)"),
                    DeleteOptions())
                // Keep a deletion that was scheduled anew during the call.
                state.withLock {
                    if $0.sliceDeletionTimes[name].map({ $0 <= now }) == true { $0.sliceDeletionTimes[name] = nil }
                }
            } catch {
                logger.debug("failed to delete the ResourceSlices of absent drivers", metadata: ["error": "\(error)"])
                state.withLock {
                    if $0.sliceDeletionTimes[name] != nil { $0.sliceDeletionTimes[name] = now &+ .seconds(2) }
                }
            }
        }
    }

    // MARK: calls

    /// Throws if the driver is not registered.
    package func check(_ driver: String) throws(VolumeError) { _ = try registeredDriver(driver) }

    private func registeredDriver(_ name: String) throws(VolumeError) -> Driver {
        guard let driver = state.withLock({ $0.drivers[name]?.last }) else {
            throw VolumeError("DRA driver \(name) is not registered")
        }
        return driver
    }

    /// Calls a method of the driver `name` for one claim, and returns the encoded response.
    private func call(_ method: String, _ name: String, _ claim: ClaimRecord) async throws(VolumeError) -> [UInt8] {
        let driver = try registeredDriver(name)
        var request = ProtobufWriter()
        // The field numbers are those of `Claim` in the DRA API. Both methods take a list of claims in field 1.
        request.message(1) {
            $0.string(1, claim.namespace)
            $0.string(2, claim.uid)
            $0.string(3, claim.name)
        }
        do throws(GRPCStatus) {
            return try await driver.channel.unary(
                ClaimAPI.path(driver.apiVersion, method), request.bytes, timeout: Self.timeout)
        } catch {
            let failure = RuntimeError(code: error.code.rawValue, message: error.message)
            throw VolumeError("\(method): \(failure.rpcDescription)")
        }
    }

    /// Calls `NodePrepareResources`, and returns the devices that the driver has prepared.
    package func prepare(_ claim: ClaimRecord, _ driver: String) async throws(VolumeError) -> [PreparedDevice] {
        try await result(of: "NodePrepareResources", driver, claim, as: PrepareResult.self).devices
    }

    /// Calls `NodeUnprepareResources`.
    package func release(_ claim: ClaimRecord, _ driver: String) async throws(VolumeError) {
        _ = try await result(of: "NodeUnprepareResources", driver, claim, as: UnprepareResult.self)
    }

    /// Calls a method whose response maps the uids of claims to results, and throws unless this claim's is a success.
    private func result<Value: ClaimResult>(
        of method: String, _ driver: String, _ claim: ClaimRecord, as type: Value.Type
    ) async throws(VolumeError) -> Value {
        let bytes = try await call(method, driver, claim)
        let entries: [MapEntry<Value>]
        do { entries = try RepeatedMessage<MapEntry<Value>>(proto: bytes).values } catch {
            throw VolumeError("invalid response from driver \(driver): \(error.message)")
        }
        guard let result = entries.last(where: { $0.key == claim.uid })?.value else {
            throw VolumeError("\(method) skipped 1 ResourceClaims")
        }
        if result.error.isEmpty { return result }
        throw VolumeError("\(method) failed for ResourceClaim \(claim.name): \(result.error)")
    }
}
