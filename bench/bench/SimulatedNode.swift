// A node without containers that talks to the masters as a kubelet does, on a connection of its own and in protobuf: it
// registers, renews its lease, lists and watches its pods, and reports each of them as running. Confined to the event
// loop.
import NIOCore
import Protobuf
import System

/// The counts of a simulated cluster. Unchecked: confined to the event loop.
final class ScaleTally: @unchecked Sendable {
    var writes = Samples()
    var gets = Samples()
    var lists = Samples()
    var starts = Samples()
    var retries = 0
    var nodes = 0
    var startedCount = 0
    /// When each pod that does not run yet was created, by name.
    var waiting: [String: UInt64] = [:]
    var isRunning = true
    let reconnections = Reconnections()
    private(set) var fault: String?

    func fail(_ text: String) { fault = fault ?? text }

    func countStart(_ name: String) {
        guard let began = waiting.removeValue(forKey: name) else { return }
        starts.add(Clock.nanoseconds() - began)
        startedCount += 1
    }

    func forgetSamples() { (writes, gets, lists, starts, retries) = (Samples(), Samples(), Samples(), Samples(), 0) }
}

/// Repeats a request until a master answers it, and changes to the next master when its connection is lost.
final class Caller: @unchecked Sendable {
    typealias Then = @Sendable (Exchange) throws -> Void
    private let client: APIClient
    private let tally: ScaleTally
    private var server: Int
    private var current: APIConnection?

    init(_ client: APIClient, server: Int, _ tally: ScaleTally) {
        self.client = client
        self.server = server
        self.tally = tally
    }

    var connection: APIConnection {
        if let current, current.loss == nil { return current }
        if current != nil { server += Int.random(in: 1...2) }
        let new = client.dial(server)
        current = new
        tally.reconnections.count(new)
        return new
    }

    func close() { current?.close() }

    /// The time counts from the first attempt. An attempt whose answer was lost may have had its effect: `repeated` is
    /// the status that a later attempt then gets.
    func call(_ request: APIRequest, repeated: Int? = nil, then: @escaping Then = { _ in }) {
        attempt(request, repeated, began: Clock.nanoseconds(), isFirst: true, then)
    }

    private func attempt(_ request: APIRequest, _ repeated: Int?, began: UInt64, isFirst: Bool, _ then: @escaping Then)
    {
        guard tally.isRunning else { return }
        connection.send(
            Exchange(request) { [self] answer in
                guard answer.loss == nil, answer.status != 429, answer.status < 500 else {
                    tally.retries += 1
                    return after(milliseconds: answer.loss == nil ? 1000 : .random(in: 20...100)) { [self] in
                        attempt(request, repeated, began: began, isFirst: false, then)
                    }
                }
                if let fault = answer.fault, isFirst || answer.status != repeated { return tally.fail(fault) }
                let kind = request.method != "GET" ? \ScaleTally.writes : request.acceptsGzip ? \.gets : \.lists
                tally[keyPath: kind].add(Clock.nanoseconds() - began)
                do { try then(answer) } catch { tally.fail("\(request.path): \(error)") }
            })
    }

    func after(milliseconds: Int64, _ work: @escaping @Sendable () -> Void) {
        client.loop.scheduleTask(in: .milliseconds(milliseconds)) { [tally] in if tally.isRunning { work() } }
    }
}

final class SimulatedNode: @unchecked Sendable {
    /// A kubelet adds up to 4 % to each pause between renewals.
    private static let jitterMilliseconds: Int64 = 400
    private static let reportMilliseconds: Int64 = 300_000
    private let name: String
    private let tally: ScaleTally
    private let renewalMilliseconds: Int64
    let caller: Caller
    /// The pods that were reported as running.
    private var reported: Set<String> = []
    /// Where the watch goes on; nil: after a new list.
    private var version: String?
    /// Whether the watch has ended and waits for its turn to connect.
    private var isWatchWaiting = false

    init(_ number: Int, _ client: APIClient, _ tally: ScaleTally, renewalSeconds: Int) {
        name = "node-\(number)"
        renewalMilliseconds = Int64(renewalSeconds) * 1000
        self.tally = tally
        caller = Caller(client, server: number, tally)
    }

    private var path: String { "/api/v1/nodes/\(name)" }
    private var podsPath: String { "/api/v1/pods?fieldSelector=spec.nodeName%3D\(name)" }

    func register() {
        caller.call(.create("/api/v1/nodes", Manifests.node(name, run: "scale", isClosed: false)), repeated: 409) {
            [self] _ in
            caller.call(APIRequest(path: path, keepsBody: true)) { [self] node in
                let lease = NodeLease(name, namespace: "kube-node-lease", nodeUID: try node.string("uid"))
                begin(with: lease.creation, lease)
            }
        }
    }

    /// For a node that is registered, and whose pods all run.
    func resume(watchingFrom version: String) {
        self.version = version
        let lease = NodeLease(name, namespace: "kube-node-lease")
        caller.call(lease.reading) { [self] answer in
            try lease.take(answer)
            begin(with: lease.renewal, lease)
        }
    }

    private func begin(with request: APIRequest, _ lease: NodeLease) {
        write(request, lease, next: .random(in: 0...renewalMilliseconds))
        caller.after(milliseconds: .random(in: 0...Self.reportMilliseconds)) { [self] in report() }
        tally.nodes += 1
        follow()
    }

    // MARK: Signs of life

    private func write(_ request: APIRequest, _ lease: NodeLease, next milliseconds: Int64) {
        caller.call(request, repeated: 409) { [self] answer in
            guard answer.status != 409 else { return write(lease.reading, lease, next: milliseconds) }
            try lease.take(answer)
            resumeWatch()
            caller.after(milliseconds: milliseconds) { [self] in
                write(lease.renewal, lease, next: renewalMilliseconds + .random(in: 0...Self.jitterMilliseconds))
            }
        }
    }

    private func report() {
        let ready = #"{"type":"Ready","status":"True","lastHeartbeatTime":"\#(Manifests.now)"}"#
        let patch = APIRequest.patch("\(path)/status", #"{"status":{"conditions":[\#(ready)]}}"#, as: .strategicPatch)
        caller.call(patch.with { ($0.objects, $0.accept) = (nil, .protobuf) })
        caller.after(milliseconds: Self.reportMilliseconds) { [self] in report() }
    }

    // MARK: Pods

    private func resumeWatch() {
        guard isWatchWaiting else { return }
        isWatchWaiting = false
        follow()
    }

    private func follow() {
        guard let version else { return list() }
        let path = "\(podsPath)&watch=true&allowWatchBookmarks=true&resourceVersion=\(version)"
        let watch = Exchange(APIRequest.list(path, as: .protobuf).with { $0.keepsBody = true }) { [self] watch in
            if watch.status == 410 || watch.status == 504 { self.version = nil }
            if (400..<410).contains(watch.status) { tally.fail(watch.fault ?? path) }
            caller.after(milliseconds: .random(in: 0...1000)) { [self] in
                isWatchWaiting = true
                tally.reconnections.enqueue { [self] in resumeWatch() }
            }
        }
        watch.onBytes = { [self] watch in
            do {
                while let event = watch.body.readLengthPrefixedSlice(as: UInt32.self) {
                    try take(event: Array(event.readableBytesView)[...])
                }
                watch.body.discardReadBytes()
            } catch { tally.fail("\(path): \(error)") }
        }
        caller.connection.send(watch)
    }

    private func list() {
        caller.call(APIRequest.list(podsPath, as: .protobuf).with { $0.keepsBody = true }) { [self] answer in
            let list = try Envelope.object(in: Array(answer.body.readableBytesView)[...])
            var reader = ProtobufReader(list)
            while try reader.next() {
                if reader.field == 2 { try take(pod: try reader.slice(), isDeleted: false) }
            }
            version = try text(2, of: try Envelope.field(1, of: list))
            follow()
        }
    }

    private func take(event: ArraySlice<UInt8>) throws {
        let type = try text(1, of: event)
        guard type != "ERROR" else { return version = nil }
        let pod = try Envelope.object(in: try Envelope.field(1, of: try Envelope.field(2, of: event)))
        version = try text(6, of: try Envelope.field(1, of: pod))
        if type != "BOOKMARK" { try take(pod: pod, isDeleted: type == "DELETED") }
    }

    private func take(pod: ArraySlice<UInt8>, isDeleted: Bool) throws {
        let metadata = try Envelope.field(1, of: pod)
        let (podName, namespace) = (try text(1, of: metadata), try text(3, of: metadata))
        let node = try text(10, of: try Envelope.field(2, of: pod))
        guard node == name else { throw BenchError.failed("the pod \(podName) belongs to the node '\(node)'") }
        guard !isDeleted else { return _ = reported.remove(podName) }
        let phase = try text(1, of: try Envelope.field(3, of: pod))
        guard phase != "Running", reported.insert(podName).inserted else { return }
        let path = "/api/v1/namespaces/\(namespace)/pods/\(podName)/status"
        let patch = APIRequest.patch(path, Manifests.runningStatus, as: .strategicPatch).with { $0.accept = .protobuf }
        caller.call(patch) { [tally] _ in tally.countStart(podName) }
    }

    private func text(_ field: UInt32, of message: ArraySlice<UInt8>) throws -> String {
        String(decoding: try Envelope.field(field, of: message), as: UTF8.self)
    }
}
