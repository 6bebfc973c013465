// Decides on which thread a write is planned. A small write stays on its connection's event loop, which saves two
// hand-overs between threads. Whatever may compute for long goes to the shared pool, because the loop serves other
// connections meanwhile, health checks among them.
import API
import Admission
import KVCore
import NIOCore
import NIOPosix
import NetHTTP
import Objects

/// Runs tasks on one event loop.
private final class LoopExecutor: TaskExecutor {
    private let eventLoop: any EventLoop

    init(_ eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    func enqueue(_ job: consuming ExecutorJob) {
        let job: UnownedJob = UnownedJob(job)
        eventLoop.execute { [self] in job.runSynchronously(on: asUnownedTaskExecutor()) }
    }
}

package struct WritePlacement: Sendable {
    /// The size limit of the body and of the stored object.
    private static let bytesMax: Int = 8 << 10
    /// With more writes under way, the loops are kept free for reads and health checks.
    private static let writesMax: Int = 64
    /// Frequent writes, whose plans run no expression of the client's and visit few other objects.
    private static let resources: Set<String> = ["configmaps", "secrets", "pods", "events", "endpoints"]

    private var executors: [ObjectIdentifier: LoopExecutor] = [:]

    /// The loops of a simulation are not threads, and get no tasks.
    init(_ group: any EventLoopGroup) {
        guard group is MultiThreadedEventLoopGroup else { return }
        for eventLoop in group.makeIterator() { executors[ObjectIdentifier(eventLoop)] = LoopExecutor(eventLoop) }
    }

    /// The executor of the request's own loop; nil if the write belongs on the pool.
    func executor(for exchange: Exchange, _ objects: ResourceStore, writes: Int) -> (any TaskExecutor)? {
        let (view, path) = (objects.store.view(), exchange.path)
        let resource: GroupVersionResource = GroupVersionResource(path.group, path.version, path.resource)
        // Webhooks and policies may run CEL expressions in the plan.
        guard Self.staysOnLoop(exchange.request, path, view, writes: writes),
            objects.admissions.ignores(resource, subresource: path.subresource, view, exchange.schema)
        else { return nil }
        return executors[ObjectIdentifier(exchange.response.eventLoop)]
    }

    /// Whether the built-in plan is sure to be short. `writes` is the number of writes under way.
    package static func staysOnLoop(_ request: HTTPRequest, _ path: RequestPath, _ view: KVView, writes: Int) -> Bool {
        guard writes <= writesMax, path.group.isEmpty, resources.contains(path.resource),
            path.subresource.isEmpty || path.subresource == "status", isSmall(request, verb: path.verb)
        else { return false }
        if path.name.isEmpty { return true }
        let resource: GroupVersionResource = GroupVersionResource("", path.version, path.resource)
        let key: Key = StoreKey.object(resource, namespace: path.scope, name: path.name)
        return view.get(key)?.value.count ?? 0 <= bytesMax
    }

    /// Whether the body is short, and cannot grow: by the `copy` of a JSON patch, or by YAML's aliases.
    private static func isSmall(_ request: HTTPRequest, verb: String) -> Bool {
        let body: ByteBuffer = request.body
        guard ["create", "update", "patch"].contains(verb), body.readableBytes <= bytesMax else { return false }
        let type: String = request.header("content-type") ?? ""
        if type.utf8.starts(with: PatchType.apply.rawValue.utf8) {
            return !body.readableBytesView.contains(UInt8(ascii: "*"))
        }
        return [
            "application/json", "application/vnd.kubernetes.protobuf", PatchType.merge.rawValue,
            PatchType.strategic.rawValue
        ].contains(type)
    }
}
