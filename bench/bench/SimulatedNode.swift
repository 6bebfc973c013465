// A node without containers that talks to the masters as a worker does, on a connection of its own and in protobuf: it
// registers, sends heartbeats, renews its lease, lists and watches its pods, and reports each of them as running.
// Confined to the event loop.
import NIOCore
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
    /// The pods that are no longer waited for, in the same form.
    private(set) var overdue: [String: UInt64] = [:]
    var isRunning = true
    let reconnections = Reconnections()
    let heartbeats: Heartbeats = Heartbeats()
    private(set) var fault: String?

    func fail(_ text: String) { fault = fault ?? text }

    func countStart(_ name: String) {
        guard let began = waiting.removeValue(forKey: name) ?? overdue.removeValue(forKey: name) else { return }
        starts.add(Clock.nanoseconds() - began)
        startedCount += 1
    }

    /// Stops waiting for the pods that are older than `seconds`, and returns their names.
    func giveUp(after seconds: Int) -> [String] {
        let now: UInt64 = Clock.nanoseconds()
        let names: [String] = waiting.filter { now - $0.value > UInt64(seconds) * 1_000_000_000 }.keys.sorted()
        for name in names { overdue[name] = waiting.removeValue(forKey: name) }
        return names
    }

    func forgetSamples() {
        (writes, gets, lists, starts, retries) = (Samples(), Samples(), Samples(), Samples(), 0)
        heartbeats.counts = Heartbeats.Counts()
    }
}

final class SimulatedNode: @unchecked Sendable {
    private static let reportMilliseconds: Int64 = 300_000
    private let name: String
    private let tally: ScaleTally
    private let habit: NodeHabit
    let caller: Caller
    let heartbeat: APIRequest
    /// Whether the last heartbeat got 204.
    var isHeard: Bool = false
    private var lease: NodeLease?
    /// Whether a write of the Lease is under way or waits to be repeated.
    private var isRenewing: Bool = false
    /// The pods that were reported as running.
    private var reported: Set<String> = []
    /// Where the watch goes on; nil: after a new list.
    private var version: String?
    /// Whether the watch has ended and waits for its turn to connect.
    private var isWatchWaiting = false
    private var lastWatch: Exchange?

    init(_ number: Int, _ client: APIClient, _ tally: ScaleTally, _ habit: NodeHabit) {
        name = "node-\(number)"
        self.habit = habit
        heartbeat = APIRequest(method: "POST", path: "/tern/heartbeat?node=\(name)", recurs: true, status: 204)
        self.tally = tally
        caller = Caller(client, server: number, tally)
    }

    private var path: String { "/api/v1/nodes/\(name)" }
    private var podsPath: String { "/api/v1/pods?fieldSelector=spec.nodeName%3D\(name)" }

    func register() {
        let manifest: String = Manifests.node(name, run: "scale", isClosed: false, kubeletVersion: habit.kubeletVersion)
        caller.call(.create("/api/v1/nodes", manifest), repeated: 409) { [self] _ in
            caller.call(APIRequest(path: path, keepsBody: true)) { [self] node in
                let uid: String = try node.string("uid")
                let lease = NodeLease(name, namespace: "kube-node-lease", nodeUID: uid, seconds: habit.leaseSeconds)
                begin(with: lease.creation, lease)
            }
        }
    }

    /// For a node that was saved with `NodeHabit.saved`, and whose pods all run. Its report replaces that version.
    func resume(watchingFrom version: String) {
        self.version = version
        let lease = NodeLease(name, namespace: "kube-node-lease", seconds: habit.leaseSeconds)
        caller.call(lease.reading) { [self] answer in
            try lease.take(answer)
            begin(with: lease.renewal, lease)
            report()
        }
    }

    private func begin(with request: APIRequest, _ lease: NodeLease) {
        self.lease = lease
        write(request, lease)
        if habit.sendsHeartbeats { tally.heartbeats.add(self) }
        every(habit.renewalMilliseconds, jitter: habit.jitterMilliseconds) { [self] in renew() }
        every(Self.reportMilliseconds, jitter: 0) { [self] in report() }
        tally.nodes += 1
        follow()
    }

    // MARK: Signs of life

    /// The first pause is a random part of the period, since real nodes do not start together.
    private func every(_ period: Int64, jitter: Int64, isFirst: Bool = true, _ work: @escaping @Sendable () -> Void) {
        caller.after(milliseconds: isFirst ? .random(in: 0...period) : period + .random(in: 0...jitter)) { [self] in
            work()
            every(period, jitter: jitter, isFirst: false, work)
        }
    }

    func repeatHeartbeat() { tally.heartbeats.send(for: self) }

    /// Renews the Lease, unless a renewal is under way.
    func renew() {
        if let lease, !isRenewing { write(lease.renewal, lease) }
    }

    private func write(_ request: APIRequest, _ lease: NodeLease) {
        isRenewing = true
        caller.call(request, repeated: 409, backsOff: habit.sendsHeartbeats) { [self] answer in
            guard answer.status != 409 else { return write(lease.reading, lease) }
            try lease.take(answer)
            isRenewing = false
            resumeWatch()
        }
    }

    /// Writes the node's status as ready.
    func report() {
        let ready = #"{"type":"Ready","status":"True","lastHeartbeatTime":"\#(Manifests.now)"}"#
        let status: String = #"{"conditions":[\#(ready)],"nodeInfo":{"kubeletVersion":"\#(habit.kubeletVersion)"}}"#
        let patch = APIRequest.patch("\(path)/status", #"{"status":\#(status)}"#, as: .strategicPatch)
        caller.call(patch.with { ($0.objects, $0.accept) = (nil, .protobuf) })
    }

    // MARK: Pods

    /// How far this node has got with a pod that is bound to it.
    func progress(with pod: String) -> String {
        let seen: String = reported.contains(pod) ? "has seen it, and its status write is open" : "has not seen it"
        let watch: String = lastWatch.map { "\($0.hasEnded ? "ended" : "open"), status \($0.status)" } ?? "none"
        return "\(name) \(seen); watch: \(watch), at revision \(version ?? "none"); \(caller.summary)"
    }

    func resumeWatch() {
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
        lastWatch = watch
        caller.connection.send(watch)
    }

    private func list() {
        caller.call(APIRequest.list(podsPath, as: .protobuf).with { $0.keepsBody = true }) { [self] answer in
            let list = try Envelope.object(in: Array(answer.body.readableBytesView)[...])
            for pod in try Envelope.fields(2, of: list) { try take(pod: pod, isDeleted: false) }
            version = try Envelope.text(2, of: try Envelope.field(1, of: list))
            follow()
        }
    }

    private func take(event: ArraySlice<UInt8>) throws {
        let type = try Envelope.text(1, of: event)
        guard type != "ERROR" else { return version = nil }
        let pod = try Envelope.object(inEvent: event)
        version = try Envelope.text(6, of: try Envelope.field(1, of: pod))
        if type != "BOOKMARK" { try take(pod: pod, isDeleted: type == "DELETED") }
    }

    private func take(pod: ArraySlice<UInt8>, isDeleted: Bool) throws {
        let metadata = try Envelope.field(1, of: pod)
        let (podName, namespace) = (try Envelope.text(1, of: metadata), try Envelope.text(3, of: metadata))
        let node = try Envelope.text(10, of: try Envelope.field(2, of: pod))
        guard node == name else { throw BenchError.failed("the pod \(podName) belongs to the node '\(node)'") }
        guard !isDeleted else { return _ = reported.remove(podName) }
        let phase = try Envelope.text(1, of: try Envelope.field(3, of: pod))
        guard phase != "Running", reported.insert(podName).inserted else { return }
        let path = "/api/v1/namespaces/\(namespace)/pods/\(podName)/status"
        let patch = APIRequest.patch(path, Manifests.runningStatus, as: .strategicPatch).with { $0.accept = .protobuf }
        caller.call(patch) { [tally] _ in tally.countStart(podName) }
    }
}
