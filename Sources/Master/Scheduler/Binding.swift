// The scheduler's API writes for one pod: the binding, or the condition and event that explain why the pod is
// unschedulable, and the deletions of a preemption.

import API

/// Makes the API writes that carry out one scheduling decision.
struct Binding: Sendable {
    enum Outcome: Sendable {
        case done
        /// The pod was not bound, and is tried again after its back-off.
        case failed
        /// The pod does not exist any more, or is being deleted.
        case gone
    }

    /// The pod as it was when the decision was made.
    let pod: SchedulingPod
    let client: any ObjectClient
    let recorder: EventRecorder
    /// The time for timestamps, in milliseconds since 1970.
    let now: Int64

    init(_ pod: SchedulingPod, _ client: any ObjectClient, _ recorder: EventRecorder, _ now: Int64) {
        self.pod = pod
        self.client = client
        self.recorder = recorder
        self.now = now
    }

    /// Binds the pod to the node.
    ///
    /// A binding that timed out may still commit, so the pod must stay assumed. It is sent again until the answer is
    /// certain: the Raft log is ordered, so that answer comes after the outcome of the earlier attempts.
    func bind(to node: String) async -> Outcome {
        let binding: JSON = [
            "apiVersion": "v1", "kind": "Binding",
            "metadata": ["name": .string(pod.name), "namespace": .string(pod.namespace), "uid": .string(pod.uid)],
            "target": ["apiVersion": "v1", "kind": "Node", "name": .string(node)]
        ]
        var mayHaveCommitted = false
        while let error = await send(binding) {
            // Admission gives these codes too. A pod that is wrongly dropped or stays assumed is never scheduled.
            if error.isNotFound || (mayHaveCommitted && error.isConflict) {
                let outcome: Outcome = await storedOutcome()
                if outcome == .done { break }
                if outcome == .gone { return .gone }
            }
            recordEvent(warning: true, "FailedScheduling", "running Bind plugin \"DefaultBinder\": \(error.message)")
            let isGatewayTimeout = error.code == 504
            guard isGatewayTimeout else { return .failed }
            mayHaveCommitted = true
        }
        recordEvent("Scheduled", "Successfully assigned \(pod.namespace)/\(pod.name) to \(node)")
        return .done
    }

    /// The outcome that the stored pod shows; `failed` if it cannot be read.
    private func storedOutcome() async -> Outcome {
        do throws(StatusError) {
            let stored: JSON = try await client.get(.pods, namespace: pod.namespace, name: pod.name)
            guard stored.uid == pod.uid else { return .gone }
            if stored["spec", "nodeName"]?.string?.isEmpty == false { return .done }
            return stored.isBeingDeleted ? .gone : .failed
        } catch {
            return error.isNotFound ? .gone : .failed
        }
    }

    /// Posts the binding. Returns the error, or nil on success.
    private func send(_ binding: JSON) async -> StatusError? {
        do throws(StatusError) {
            _ = try await client.create(
                .pods, namespace: pod.namespace, name: pod.name, subresource: "binding", binding)
            return nil
        } catch {
            return error
        }
    }

    /// Reports a scheduling error. The pod is retried after its back-off.
    func reportError(_ message: String) async {
        recordEvent(warning: true, "FailedScheduling", message)
        // `unscheduledMessage` is the message that the pod's `PodScheduled=False` condition already has.
        if pod.unscheduledMessage != message { await setNotScheduledCondition(message, reason: "SchedulerError") }
    }

    /// Reports that the pod is unschedulable, and deletes the victims if there is a preemption.
    func reportUnschedulable(_ message: String, _ preemption: Preemption?) async {
        recordEvent(warning: true, "FailedScheduling", message)
        if preemption != nil || pod.unscheduledMessage != message {
            await setNotScheduledCondition(message, nominated: preemption?.node)
        }
        if let preemption { return await preempt(preemption) }
        // A search that found no victims ends the reservation, which would keep pods of lower priority off the node.
        if !pod.nominatedNodeName.isEmpty, !message.contains(PreemptionSearch.notEligible) {
            await withdrawNomination()
        }
    }

    /// Withdraws the nomination, because another pod took the reserved resources or they no longer help.
    func withdrawNomination() async {
        await ignoringErrors {
            _ = try await client.patch(
                .pods, namespace: pod.namespace, name: pod.name, subresource: "status", type: .merge,
                ["status": ["nominatedNodeName": .null]])
        }
    }

    /// Sets the pod's condition `PodScheduled=False` and, with `nominated`, its `nominatedNodeName`.
    private func setNotScheduledCondition(
        _ message: String, nominated: String? = nil, reason: String = "Unschedulable"
    ) async {
        let condition: JSON = [
            "type": "PodScheduled", "status": "False", "lastProbeTime": .null,
            "lastTransitionTime": .string(Timestamp.seconds(now)),
            "reason": .string(reason), "message": .string(message), "observedGeneration": .int(pod.generation)
        ]
        var status: JSON = ["conditions": [condition]]
        if let nominated { status["nominatedNodeName"] = .string(nominated) }
        await ignoringErrors {
            _ = try await client.patch(
                .pods, namespace: pod.namespace, name: pod.name, subresource: "status", type: .strategic,
                ["status": status])
        }
    }

    /// Marks each victim with the condition `DisruptionTarget` and deletes it.
    private func preempt(_ preemption: Preemption) async {
        for victim in preemption.victims {
            // The key is `namespace/name`.
            let parts = victim.key.split(separator: "/", maxSplits: 1).map(String.init)
            guard parts.count == 2 else { continue }
            let (namespace, name) = (parts[0], parts[1])
            let condition: JSON = [
                "type": "DisruptionTarget", "status": "True", "lastTransitionTime": .string(Timestamp.seconds(now)),
                "reason": "PreemptionByScheduler",
                "message": .string("\(pod.schedulerName): preempting to accommodate a higher priority pod")
            ]
            await ignoringErrors {
                _ = try await client.patch(
                    .pods, namespace: namespace, name: name, subresource: "status", type: .strategic,
                    ["status": ["conditions": [condition]]])
                try await client.delete(.pods, namespace: namespace, name: name, DeleteOptions(uid: victim.uid))
            }
            let subject = ObjectReference(
                apiVersion: "v1", kind: "Pod", namespace: namespace, name: name, uid: victim.uid, resourceVersion: ""
            )
            recorder.record(
                subject, reason: "Preempted", message: "Preempted by pod \(pod.uid) on node \(preemption.node)",
                component: pod.schedulerName, through: client)
        }
    }

    /// Runs a write and ignores a failure: the write is repeated when the pod is next scheduled.
    private func ignoringErrors(_ write: () async throws -> Void) async {
        do { try await write() } catch { return }
    }

    func recordEvent(warning: Bool = false, _ reason: String, _ message: String) {
        let subject = ObjectReference(
            apiVersion: "v1", kind: "Pod", namespace: pod.namespace, name: pod.name, uid: pod.uid, resourceVersion: "")
        recorder.record(
            subject, warning: warning, reason: reason, message: message, component: pod.schedulerName, through: client)
    }
}
