// An in-memory log of the steps of each pod's start on this node, with microsecond timestamps (objects and events have
// only seconds). It is served at `/steps/UID`, and exported as spans if a collector is configured. The oldest pods are
// dropped first; for a pod that keeps restarting, the first and the latest steps are kept.
import API
import NodeHost
import Pods
import Synchronization
import System
import Tracing

/// The start time of a step, on the wall clock and on the monotonic clock.
package struct StepBegin: Sendable {
    let wall = Clock.now()
    let steady = Clock.steady()
    package init() {}
}

package final class StepLog: Sendable {
    package static let podsMax = 512
    package static let stepsMax = 48
    /// The number of a pod's first steps that are never dropped.
    private static let firstMax = 32
    private static let textMax = 512

    private struct Step: Sendable {
        var part: String
        var text: String
        var at: Nanoseconds
        var took: Nanoseconds
        var isFailure: Bool
    }
    private struct State {
        var steps: [String: [Step]] = [:]
        /// The phase and readiness that were last reported, by pod UID.
        var reported: [String: String] = [:]
        var uids: [String] = []
        /// The index of the oldest pod in `uids`, which is used as a ring buffer once it is full.
        var next = 0
    }
    private let state = Mutex(State())
    private let nodeName: String
    private let tracer: Tracer?
    private let times: KubeletTimes?

    package init(nodeName: String, tracer: Tracer? = nil, times: KubeletTimes? = nil) {
        self.times = times
        self.nodeName = nodeName
        self.tracer = tracer
    }

    /// Records the arrival of a pod from the API as its first step. Does nothing for a pod that already has steps.
    package func meet(_ pod: JSON) {
        guard state.withLock({ $0.steps[pod.uid] == nil }) else { return }
        let isNew = ["", "Pending"].contains(pod["status", "phase"]?.string ?? "")
        note("kubelet", isNew ? "\(nodeName) received the pod" : "\(nodeName) found the pod running", pod, StepBegin())
    }

    /// Records a step that began at `begin` and ends now.
    package func note(_ part: String, _ text: String, _ pod: JSON, _ begin: StepBegin, isFailure: Bool = false) {
        let step = Step(
            part: part, text: String(text.prefix(Self.textMax)), at: begin.wall,
            took: max(0, Clock.steady() - begin.steady), isFailure: isFailure)
        let uid = pod.uid
        state.withLock { state in
            if state.steps[uid] == nil { Self.makeRoom(for: uid, &state) }
            if state.steps[uid]?.count == Self.stepsMax { state.steps[uid]?.remove(at: Self.firstMax) }
            state.steps[uid, default: []].append(step)
        }
        trace(step, pod)
    }

    private static func makeRoom(for uid: String, _ state: inout State) {
        guard state.uids.count >= podsMax else { return state.uids.append(uid) }
        let oldest = state.uids[state.next]
        (state.steps[oldest], state.reported[oldest]) = (nil, nil)
        state.uids[state.next] = uid
        state.next = (state.next + 1) % podsMax
    }

    /// Records a successful status write as a step if the pod's phase or readiness has changed.
    func report(_ status: JSON, _ pod: JSON, _ begin: StepBegin) {
        let isReady =
            status["conditions"]?.elements.contains { $0["type"] == "Ready" && $0["status"] == "True" } ?? false
        let text = (status["phase"]?.string ?? "") + (isReady ? ", ready" : "")
        let (before, first) = state.withLock { state in
            defer { if state.steps[pod.uid] != nil { state.reported[pod.uid] = text } }
            return (state.reported[pod.uid], state.steps[pod.uid]?.first)
        }
        if before != text { note("status", text, pod, begin) }
        // Measure the start duration only from Pending. A pod that was already running was started by an earlier
        // kubelet.
        if text.hasPrefix("Running"), before?.hasPrefix("Pending") == true, let first {
            times?.started(after: Clock.now() - first.at)
        }
    }

    /// Returns the response for `/steps/UID`, with times in seconds, or nil if the pod is unknown.
    package func tree(_ uid: String) -> JSON? {
        guard let steps = state.withLock({ $0.steps[uid] }) else { return nil }
        func seconds(_ time: Nanoseconds) -> JSON { .double(Double(time / 1000) / 1e6) }
        return [
            "node": .string(nodeName), "uid": .string(uid),
            "steps": .array(
                steps.map { step in
                    [
                        "part": .string(step.part), "text": .string(step.text), "at": seconds(step.at),
                        "seconds": seconds(step.took), "failed": .bool(step.isFailure)
                    ]
                })
        ]
    }

    private func trace(_ step: Step, _ pod: JSON) {
        guard let tracer,
            let cause = tracer.context(ofPod: pod.uid, annotation: pod.annotations[TraceContext.annotation])
        else { return }
        let start = Double(step.at) / 1e9
        tracer.record(
            Span(
                step.part, tracer.begin(after: cause), parent: cause.span, start: start,
                end: start + Double(step.took) / 1e9,
                attributes: [
                    ("k8s.pod.uid", .text(pod.uid)), ("k8s.pod.name", .text(pod.name)),
                    ("k8s.namespace.name", .text(pod.namespace)), ("k8s.node.name", .text(nodeName)),
                    ("tern.step", .text(step.text))
                ], failure: step.isFailure ? step.text : nil))
    }
}

/// Records the outcomes of actions as steps. A successful container start records its several steps itself.
extension StepLog {
    func note(_ outcome: PodOutcome, _ context: PodContext, _ begin: StepBegin) {
        let pod = context.pod
        switch outcome {
        case .prepared: note("volumes", "volumes and limits are ready", pod, begin)
        case .prepareFailed(let message): note("volumes", message, pod, begin, isFailure: true)
        case .refused(let refusal):
            note("kubelet", "\(refusal.reason): \(refusal.message)", pod, begin, isFailure: true)
        case .sandboxRuns(_, let ips):
            note("sandbox", "runs, with its network", pod, begin)
            note("network", "address \(ips.joined(separator: ", "))", pod, StepBegin())
        case .sandboxFailed(let message): note("sandbox", message, pod, begin, isFailure: true)
        case .containerFailed(let name, let reason, let message, _):
            let part = reason.contains("Image") || reason == "RegistryUnavailable" ? "image" : "container"
            note(part, "\(name): \(reason): \(message)", pod, begin, isFailure: true)
        default: break
        }
    }
}
