// The PodResources v1 API (KEP-606) on `pod-resources/kubelet.sock`. It tells local programs, such as GPU metric
// exporters and Multus, which devices, CPUs and memory each container has. It only reads the kubelet's allocation
// records.
import API
import Logging
import NIOCore
import NetGRPC
import NodeHost
import PodStorage
import Pods
import Polling
import Protobuf
import System

package struct PodResources: GRPCService {
    private static let service = "/v1.PodResourcesLister/"
    /// The `v1alpha1` method, which older exporters call. Its response is wire-compatible with that of `v1`.
    private static let legacyListMethod = "/v1alpha1.PodResourcesLister/List"
    private let executor: PodExecutor
    private let loop: KubeletLoop
    private let group: any EventLoopGroup
    private let logger: Logger

    package init(executor: PodExecutor, loop: KubeletLoop, group: any EventLoopGroup, logger: Logger) {
        (self.executor, self.loop, self.group, self.logger) = (executor, loop, group, logger)
    }

    /// Listens until the task is cancelled.
    package func run() async {
        let directory = executor.configuration.rootDirectory + "/pod-resources"
        let server = GRPCServer(
            configuration: GRPCServerConfiguration(address: .unix(path: directory + "/kubelet.sock")), service: self,
            group: group)
        do {
            try Files.makeDirectory(directory, mode: 0o750)
            _ = try await server.start()
        } catch {
            return logger.error("failed to serve the pod resources API", metadata: ["error": "\(error)"])
        }
        await Wait.untilCancelled()
        await server.stop(grace: .seconds(1))
    }

    package func handle(_ call: GRPCServerCall) {
        switch call.path {
        case Self.service + "List", Self.legacyListMethod:
            call.onUnary { _ in Task { if let pods = await activePods(for: call) { call.reply(list(pods)) } } }
        case Self.service + "Get":
            call.onUnary { message in Task { await get(call, message) } }
        case Self.service + "GetAllocatableResources":
            call.onUnary { _ in call.reply(allocatable()) }
        default: call.finish(GRPCStatus(.unimplemented, "unknown method \(call.path)"))
        }
    }

    /// Refuses the call and returns nil while the pods are unknown.
    private func activePods(for call: GRPCServerCall) async -> [PodLife]? {
        guard await loop.awaitPods() else {
            call.finish(GRPCStatus(.unavailable, "this kubelet does not know its pods yet"))
            return nil
        }
        return await loop.query { pods in pods.uids.sorted().compactMap { pods.life($0) }.filter { !$0.isFinished } }
            ?? []
    }

    private func list(_ lives: [PodLife]) -> [UInt8] {
        var writer = ProtobufWriter()
        for life in lives { writer.message(1) { writePod(life, &$0) } }
        return writer.bytes
    }

    private func get(_ call: GRPCServerCall, _ message: [UInt8]) async {
        // The request has the fields `pod_name` (1) and `pod_namespace` (2).
        var (name, namespace) = ("", "")
        do throws(ProtobufError) {
            var reader = ProtobufReader(message)
            while try reader.next() {
                if reader.field == 1 { name = try reader.string() }
                if reader.field == 2 { namespace = try reader.string() }
            }
        } catch { return call.finish(GRPCStatus(.invalidArgument, "\(error)")) }
        guard let pods = await activePods(for: call) else { return }
        let pod = pods.first { $0.spec.name == name && $0.spec.namespace == namespace }
        guard let pod else {
            return call.finish(GRPCStatus(.notFound, "pod \(name) in namespace \(namespace) not found"))
        }
        var writer = ProtobufWriter()
        writer.message(1) { writePod(pod, &$0) }
        call.reply(writer.bytes)
    }
}

// Encoding of the protobuf messages. The numbers are the field numbers in Kubernetes' `podresources/v1/api.proto`.
extension PodResources {
    /// Encodes a `PodResources` message. A ledger is a manager's record of its resources; a grant is one assignment.
    private func writePod(_ life: PodLife, _ writer: inout ProtobufWriter) {
        writer.string(1, life.spec.name)
        writer.string(2, life.spec.namespace)
        let devices = executor.devices.ledger
        for container in life.spec.containers where container.kind == .sidecar || container.kind == .app {
            // One `ContainerResources` message for each container.
            writer.message(3) { writer in
                writer.string(1, container.name)
                for grant in devices.grants(life.spec.uid)[container.name] ?? [] {
                    for id in grant.ids.sorted() { writeDevice(grant.resource, id, devices, field: 2, &writer) }
                }
                let cpus =
                    executor.topology.cpus?.current.assignedCPUs(of: life.spec.uid, container.name)?.numbers ?? []
                writer.packed(3, cpus.sorted().map(Int64.init))  // cpu_ids
                let memory = executor.topology.memory?.ledger.grants[life.spec.uid] ?? []
                for grant in memory where grant.container == container.name {
                    for (type, bytes) in grant.amounts.sorted(by: { $0.key < $1.key }) {
                        writeMemory(type, bytes, on: grant.nodes, field: 4, &writer)
                    }
                }
                for claim in executor.claims.records(container.json, of: life.pod) {
                    writer.message(5) { writeClaim(claim, &$0) }
                }
            }
        }
    }

    /// Encodes one device and its NUMA nodes.
    /// `field` is the number of the device list in the enclosing message.
    private func writeDevice(
        _ resource: String, _ id: String, _ ledger: DeviceLedger, field: UInt32, _ writer: inout ProtobufWriter
    ) {
        writer.message(field) { writer in
            writer.string(1, resource)
            writer.strings(2, [id])
            if let nodes = ledger.nodes(near: id, of: resource) { writeTopology(nodes, &writer) }
        }
    }

    private func writeMemory(
        _ type: String, _ bytes: Int64, on nodes: NUMAMask, field: UInt32, _ writer: inout ProtobufWriter
    ) {
        writer.message(field) { writer in
            writer.string(1, type)
            writer.int64(2, bytes)
            writeTopology(nodes, &writer)
        }
    }

    private func writeTopology(_ nodes: NUMAMask, _ writer: inout ProtobufWriter) {
        writer.message(3) { topology in
            for node in nodes.numbers { topology.message(1) { $0.int(1, node) } }
        }
    }

    private func writeClaim(_ claim: ClaimRecord, _ writer: inout ProtobufWriter) {
        writer.string(2, claim.name)
        writer.string(3, claim.namespace)
        for driver in claim.drivers {
            for device in claim.devices[driver] ?? [] {
                writer.message(4) { writer in
                    for name in device.names { writer.message(1) { $0.string(1, name) } }
                    writer.string(2, driver)
                }
            }
        }
    }

    /// Encodes the allocatable devices, CPUs and memory, including those that are already assigned.
    private func allocatable() -> [UInt8] {
        var writer = ProtobufWriter()
        let devices = executor.devices.ledger
        for (resource, ids) in devices.healthy.sorted(by: { $0.key < $1.key }) {
            for id in ids { writeDevice(resource, id, devices, field: 1, &writer) }
        }
        writer.packed(2, (executor.topology.cpus?.current.allocatable.numbers ?? []).sorted().map(Int64.init))
        for (node, amounts) in (executor.topology.memory?.ledger.allocatable ?? [:]).sorted(by: { $0.key < $1.key }) {
            for (type, bytes) in amounts.sorted(by: { $0.key < $1.key }) {
                writeMemory(type, bytes, on: NUMAMask([node]), field: 3, &writer)
            }
        }
        return writer.bytes
    }
}
