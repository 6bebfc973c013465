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
package struct StepStartTime: Sendable {
    let wall = Clock.now()
    let steady = Clock.steady()
    package init() {}
}

package final class StepLog: Sendable {
    package static let podsMax = 512
    package static let stepsMax = 48
    /// The number of a pod's first steps that are never dropped.
    private static let firstStepsKept = 32
    private static let textMax = 512

    private struct Step: Sendable {
        /// The kind of step, such as `image`, `sandbox` or `container`.
        var kind: String
        var text: String
        var startedAt: Nanoseconds
        var duration: Nanoseconds
        var isFailure: Bool
    }
    private struct State {
        var steps: [String: [Step]] = [:]
        /// The phase and readiness that were last reported, by pod UID.
        var reported: [String: String] = [:]
        var uids: [String] = []
        /// The index of the oldest pod in `uids`, which is used as a ring buffer once it is full.
        var oldestIndex = 0
    }
    private let state = Mutex(State())
    private let nodeName: String
    private let tracer: Tracer?
    private let metrics: OperationMetrics?

    package init(nodeName: String, tracer: Tracer? = nil, metrics: OperationMetrics? = nil) {
        self.metrics = metrics
        self.nodeName = nodeName
        self.tracer = tracer
    }

    /// Records the arrival of a pod from the API as its first step. Does nothing for a pod that already has steps.
    package func recordArrival(_ pod: JSON) {
        guard state.withLock({ $0.steps[pod.uid] == nil }) else { return }
        let isNew = ["", "Pending"].contains(pod["status", "phase"]?.string ?? "")
        record(
            "kubelet", isNew ? "\(nodeName) received the pod" : "\(nodeName) found the pod running", pod,
            StepStartTime())
    }

    /// Records a step that began at `startTime` and ends now.
    package func record(
        _ kind: String, _ text: String, _ pod: JSON, _ startTime: StepStartTime, isFailure: Bool = false
    ) {
        let step = Step(
            kind: kind, text: String(text.prefix(Self.textMax)), startedAt: startTime.wall,
            duration: max(0, Clock.steady() - startTime.steady), isFailure: isFailure)
        let uid = pod.uid
        state.withLock { state in
            if state.steps[uid] == nil { Self.makeRoom(for: uid, &state) }
            if state.steps[uid]?.count == Self.stepsMax { state.steps[uid]?.remove(at: Self.firstStepsKept) }
            state.steps[uid, default: []].append(step)
        }
        trace(step, pod)
    }

    private static func makeRoom(for uid: String, _ state: inout State) {
        guard state.uids.count >= podsMax else { return state.uids.append(uid) }
        let oldest = state.uids[state.oldestIndex]
        (state.steps[oldest], state.reported[oldest]) = (nil, nil)
        state.uids[state.oldestIndex] = uid
        state.oldestIndex = (state.oldestIndex + 1) % podsMax
    }

    /// Records a successful status write as a step if the pod's phase or readiness has changed.
    func recordStatus(_ status: JSON, _ pod: JSON, _ startTime: StepStartTime) {
        let isReady =
            status["conditions"]?.elements.contains { $0["type"] == "Ready" && $0["status"] == "True" } ?? false
        let text = (status["phase"]?.string ?? "") + (isReady ? ", ready" : "")
        let (previousText, first) = state.withLock { state in
            defer { if state.steps[pod.uid] != nil { state.reported[pod.uid] = text } }
            return (state.reported[pod.uid], state.steps[pod.uid]?.first)
        }
        if previousText != text { record("status", text, pod, startTime) }
        // Measure the start duration only from Pending. A pod that was already running was started by an earlier
        // kubelet.
        if text.hasPrefix("Running"), previousText?.hasPrefix("Pending") == true, let first {
            metrics?.recordPodStart(after: Clock.now() - first.startedAt)
        }
    }

    /// Returns the response for `/steps/UID`, with times in seconds, or nil if the pod is unknown.
    package func json(_ uid: String) -> JSON? {
        guard let steps = state.withLock({ $0.steps[uid] }) else { return nil }
        func seconds(_ time: Nanoseconds) -> JSON { .double(Double(time / 1000) / 1e6) }
        return [
            "node": .string(nodeName), "uid": .string(uid),
            "steps": .array(
                steps.map { step in
                    [
                        "part": .string(step.kind), "text": .string(step.text), "at": seconds(step.startedAt),
                        "seconds": seconds(step.duration), "failed": .bool(step.isFailure)
                    ]
                })
        ]
    }

    private func trace(_ step: Step, _ pod: JSON) {
        guard let tracer,
            let parentContext = tracer.context(ofPod: pod.uid, annotation: pod.annotations[TraceContext.annotation])
        else { return }
        let start = Double(step.startedAt) / 1e9
        tracer.record(
            Span(
                step.kind, tracer.newContext(after: parentContext), parent: parentContext.span, start: start,
                end: start + Double(step.duration) / 1e9,
                attributes: [
                    ("k8s.pod.uid", .text(pod.uid)), ("k8s.pod.name", .text(pod.name)),
                    ("k8s.namespace.name", .text(pod.namespace)), ("k8s.node.name", .text(nodeName)),
                    ("tern.step", .text(step.text))
                ], failure: step.isFailure ? step.text : nil))
    }
}

/// Records the outcomes of actions as steps. A successful container start records its several steps itself.
extension StepLog {
    func record(_ outcome: PodOutcome, _ context: PodContext, _ startTime: StepStartTime) {
        let pod = context.pod
        switch outcome {
        case .prepared: record("volumes", "volumes and limits are ready", pod, startTime)
        case .prepareFailed(let message): record("volumes", message, pod, startTime, isFailure: true)
        case .refused(let refusal):
            record("kubelet", "\(refusal.reason): \(refusal.message)", pod, startTime, isFailure: true)
        case .sandboxStarted(_, let ips):
            record("sandbox", "runs, with its network", pod, startTime)
            record("network", "address \(ips.joined(separator: ", "))", pod, StepStartTime())
        case .sandboxFailed(let message): record("sandbox", message, pod, startTime, isFailure: true)
        case .containerFailed(let name, let reason, let message, _),
            .imageVolumeFailed(let name, _, let reason, let message):
            let kind = reason.contains("Image") || reason == "RegistryUnavailable" ? "image" : "container"
            record(kind, "\(name): \(reason): \(message)", pod, startTime, isFailure: true)
        default: break
        }
    }
}
