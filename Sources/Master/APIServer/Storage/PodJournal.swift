// An in-memory journal of the writes that created and bound recent pods through this master, with microsecond
// timestamps (objects have only seconds). When it is full, the oldest pods are dropped. `tern trace pod` merges the
// journals of all masters.
import API
import Admission
import KVCore
import Objects
import Synchronization
import Tracing

/// A write that created or bound a pod.
struct PodWrite: Sendable {
    enum Action: String, Sendable { case create, bind }
    var action: Action
    var user: String
    /// The write's field manager, such as `kubectl-run`.
    var manager: String
    /// The ID of the request; nil for a write by one of this master's control loops.
    var request: String?
    var began: Double
    /// When the write was proposed and committed, and its revision.
    var marks: WriteTimes.Marks

    var tree: JSON {
        var json: JSON = [
            "action": .string(action.rawValue), "user": .string(user), "manager": .string(manager),
            "began": .double(began), "revision": .int(marks.revision.rawValue)
        ]
        json["request"] = request.map { .string($0) }
        json["proposed"] = marks.proposed.map { .double($0) }
        json["committed"] = marks.committed.map { .double($0) }
        return json
    }
}

package final class PodJournal: Sendable {
    static let podsMax = 2048
    /// The length limit of client-supplied strings.
    private static let stringLengthMax = 128

    private struct State {
        var writes: [String: [PodWrite]] = [:]
        /// The pods' uids in the order of their first write. When the ring is full, `next` is the index of the oldest.
        var uids: [String] = []
        var next = 0
    }
    private let state = Mutex(State())
    private let tracer: Tracer?

    init(tracer: Tracer? = nil) { self.tracer = tracer }

    /// Records that `call` has created or bound the pod.
    func record(_ action: PodWrite.Action, _ pod: JSON, _ call: WriteCall) {
        let times = call.consultation.times
        let write = PodWrite(
            action: action, user: String(call.attributes.user.name.prefix(Self.stringLengthMax)),
            manager: String(call.fieldManager.prefix(Self.stringLengthMax)),
            request: RequestScope.auditID.map { String($0.prefix(Self.stringLengthMax)) }, began: times.began,
            marks: times.marks)
        // Tells the request's tracing span which pod it has created.
        if action == .create { times.create(pod: pod.uid) }
        append(write, uid: pod.uid)
        trace(write, pod)
    }

    private func append(_ write: PodWrite, uid: String) {
        state.withLock { state in
            if state.writes[uid] == nil {
                if state.uids.count < Self.podsMax {
                    state.uids.append(uid)
                } else {
                    state.writes[state.uids[state.next]] = nil
                    state.uids[state.next] = uid
                    state.next = (state.next + 1) % Self.podsMax
                }
            }
            state.writes[uid, default: []].append(write)
        }
    }

    /// The writes of one pod that went through this master, as `PodTrace` reads them.
    package func writes(of uid: String) -> [JSON] { state.withLock { $0.writes[uid] ?? [] }.map(\.tree) }

    /// HTTP requests have their own span, so only writes by this master's controllers are recorded here.
    private func trace(_ write: PodWrite, _ pod: JSON) {
        guard let tracer, write.request == nil, let committed = write.marks.committed,
            let podContext = tracer.context(ofPod: pod.uid, annotation: pod.annotations[TraceContext.annotation])
        else { return }
        // The creation is the root span of the pod's trace (parent 0), and the binding is its child.
        let isCreation = write.action == .create
        tracer.record(
            Span(
                "\(write.action.rawValue) pod", isCreation ? podContext : tracer.newContext(after: podContext),
                parent: isCreation ? 0 : podContext.span, start: write.began, end: committed,
                attributes: [
                    ("k8s.pod.uid", .text(pod.uid)), ("k8s.pod.name", .text(pod.name)),
                    ("k8s.namespace.name", .text(pod.namespace)), ("enduser.id", .text(write.user))
                ]))
    }
}
