// Builds the timeline of a pod's creation for `tern trace pod`: client, API server, store, scheduler, kubelet, sandbox,
// network, image, container, status. The sources are the masters' journals, the kubelet's record, the pod and its
// events. Steps that were lost in a restart come from the pod object, with one-second precision. No I/O.
import API

package struct PodTrace: Sendable {
    package struct Step: Sendable, Hashable {
        /// The component that took the step, such as `scheduler`.
        package var part: String
        /// The time of the step in seconds since 1970.
        package var at: Double
        /// The duration of the step; nil if it is unknown.
        package var seconds: Double?
        package var text: String
        package var isFailure = false
        /// Whether the time has only one-second precision.
        package var isRounded = false
    }

    /// Everything that is known about the pod.
    package struct Sources: Sendable {
        package var pod: JSON
        package var events: [JSON] = []
        /// The masters' records of their writes to the pod. Each record has a `master` field with the master's name.
        package var writes: [JSON] = []
        /// The kubelet's record.
        package var kubelet: JSON?
        package var node: JSON?
        package init(pod: JSON) { self.pod = pod }
    }

    private static let eventsMax = 20

    package private(set) var steps: [Step] = []
    /// The reason why the pod is not running or not ready; nil if there is no problem.
    package let trouble: Finding?
    private let pod: JSON

    package init(_ sources: Sources, now: Double) {
        pod = sources.pod
        trouble = PodTrouble(pod: pod, events: sources.events, node: sources.node, now: now).finding
        addCreation(sources.writes.first { $0["action"]?.string == "create" })
        addBinding(sources.writes.last { $0["action"]?.string == "bind" })
        addKubelet(sources.kubelet, sources.events)
        addWarnings(sources.events)
        steps = Self.ordered(steps)
    }

    /// Sorts the steps by time. The input is in the order in which the steps happened, with the warnings last.
    ///
    /// A time with one-second precision may lie anywhere within its second. Such a step is therefore kept after the
    /// steps that precede it in the input, and such a warning is placed at the end of its second.
    private static func ordered(_ steps: [Step]) -> [Step] {
        var latest = 0.0
        let keyed = steps.enumerated().map { index, step -> (sortTime: Double, index: Int, step: Step) in
            var sortTime = step.at
            if step.isRounded { sortTime = step.isFailure ? step.at + 1 : min(max(step.at, latest), step.at + 1) }
            latest = max(latest, sortTime)
            return (sortTime, index, step)
        }
        return keyed.sorted { ($0.sortTime, $0.index) < ($1.sortTime, $1.index) }.map(\.step)
    }

    private var created: Double? { pod["metadata", "creationTimestamp"]?.string.flatMap { Timestamp.parse($0) } }

    // MARK: Masters

    /// Adds the steps of the create request. `write` is a master's record of it; without one, only the pod's
    /// creationTimestamp is known.
    private mutating func addCreation(_ write: JSON?) {
        guard let write, let began = write["began"]?.double else {
            let owner = pod["metadata", "managedFields"]?[0]?["manager"]?.string
            let text = owner.map { "created by \($0)" } ?? "created"
            steps.append(
                Step(part: "API server", at: created ?? 0, seconds: nil, text: text, isRounded: true))
            return
        }
        let master = write["master"]?.string ?? ""
        var client = "\(write["manager"]?.string ?? "") (\(write["user"]?.string ?? ""))"
        if let request = write["request"]?.string { client += ", request \(request)" }
        steps.append(Step(part: "client", at: began, seconds: nil, text: client))
        let proposed = write["proposed"]?.double ?? began
        steps.append(
            Step(
                part: "API server", at: began, seconds: proposed - began, text: "admission and validation on \(master)")
        )
        addCommit(write, "pod stored")
    }

    private mutating func addCommit(_ write: JSON, _ action: String) {
        guard let proposed = write["proposed"]?.double, let committed = write["committed"]?.double else { return }
        let revision = write["revision"]?.int.map { ", revision \($0)" } ?? ""
        steps.append(
            Step(part: "store", at: proposed, seconds: committed - proposed, text: "\(action) by a quorum\(revision)")
        )
    }

    private mutating func addBinding(_ write: JSON?) {
        let node = pod["spec", "nodeName"]?.string ?? ""
        if let write, let began = write["began"]?.double {
            let end = write["committed"]?.double ?? began
            steps.append(
                Step(
                    part: "scheduler", at: began, seconds: end - began,
                    text: "assigned to \(node) on \(write["master"]?.string ?? "")"))
        } else if !node.isEmpty, let at = time(ofCondition: "PodScheduled") {
            steps.append(Step(part: "scheduler", at: at, seconds: nil, text: "assigned to \(node)", isRounded: true))
        }
    }

    private func time(ofCondition type: String) -> Double? {
        let condition = pod["status", "conditions"]?.elements.first { $0["type"]?.string == type }
        guard condition?["status"]?.string == "True" else { return nil }
        return condition?["lastTransitionTime"]?.string.flatMap { Timestamp.parse($0) }
    }

    // MARK: Kubelet

    /// Adds the steps of the kubelet's record. If it has none, they are reconstructed from the kubelet's events.
    private mutating func addKubelet(_ record: JSON?, _ events: [JSON]) {
        let recordedSteps = record?["steps"]?.elements ?? []
        for step in recordedSteps {
            guard let at = step["at"]?.double else { continue }
            steps.append(
                Step(
                    part: step["part"]?.string ?? "", at: at, seconds: step["seconds"]?.double,
                    text: step["text"]?.string ?? "", isFailure: step["failed"]?.bool ?? false))
        }
        guard recordedSteps.isEmpty else { return }
        for event in events where event["source", "component"]?.string == "kubelet" {
            guard event["type"]?.string == "Normal", let message = event["message"]?.string else { continue }
            let part = ["Pulling": "image", "Pulled": "image"][event["reason"]?.string ?? ""] ?? "container"
            steps.append(
                Step(part: part, at: PodTrouble.lastSeen(event), seconds: nil, text: message, isRounded: true))
        }
        if let ready = time(ofCondition: "Ready") {
            steps.append(Step(part: "status", at: ready, seconds: nil, text: "ready", isRounded: true))
        }
    }

    /// Adds the latest warning events, each with its repeat count.
    private mutating func addWarnings(_ events: [JSON]) {
        let warnings = events.filter { $0["type"]?.string == "Warning" }.sorted {
            PodTrouble.lastSeen($0) < PodTrouble.lastSeen($1)
        }
        for event in warnings.suffix(Self.eventsMax) {
            let count = event["count"]?.int ?? event["series", "count"]?.int ?? 1
            let repeatSuffix = count > 1 ? " (\(count) times)" : ""
            let reporter = event["source", "component"]?.string ?? event["reportingComponent"]?.string ?? ""
            steps.append(
                Step(
                    part: reporter == "default-scheduler" ? "scheduler" : reporter.isEmpty ? "event" : reporter,
                    at: PodTrouble.lastSeen(event), seconds: nil,
                    text: "\(event["reason"]?.string ?? ""): \(event["message"]?.string ?? "")\(repeatSuffix)",
                    isFailure: true, isRounded: true))
        }
    }

    // MARK: Result

    /// The time from the client's request until the pod was ready; nil if it is not ready or the times are rounded.
    package var readySeconds: Double? {
        let conditions = pod["status", "conditions"]?.elements ?? []
        let isReady = conditions.contains { $0["type"] == "Ready" && $0["status"] == "True" }
        guard isReady, let first = steps.first, !first.isRounded,
            let ready = steps.first(where: { $0.part == "status" && !$0.isRounded && $0.text.contains("ready") })
        else { return nil }
        return ready.at + (ready.seconds ?? 0) - first.at
    }

    /// The names of the containers, the main ones first.
    private var containers: [JSON] {
        ["containers", "initContainers", "ephemeralContainers"].flatMap { pod["spec", $0]?.elements ?? [] }
            .compactMap { $0["name"] }
    }

    /// The trace as JSON, for the dashboard and `tern trace pod`.
    package var tree: JSON {
        var tree: JSON = [
            "namespace": .string(pod.namespace), "name": .string(pod.name), "uid": .string(pod.uid),
            "node": pod["spec", "nodeName"] ?? "", "phase": pod["status", "phase"] ?? "",
            "containers": .array(containers),
            "steps": .array(
                steps.map { step in
                    var tree: JSON = [
                        "part": .string(step.part), "at": .double(step.at), "text": .string(step.text),
                        "isFailure": .bool(step.isFailure), "isRounded": .bool(step.isRounded)
                    ]
                    tree["seconds"] = step.seconds.map { .double($0) }
                    return tree
                })
        ]
        tree["readySeconds"] = readySeconds.map { .double($0) }
        if let trouble {
            tree["trouble"] = .string(trouble.trouble ?? "")
            tree["remedy"] = .string(trouble.remedy ?? "")
        }
        return tree
    }

    /// Adapts the remedy in a trace from a master to the development cluster. Masters always suggest systemd commands,
    /// because they do not know how the workers are run.
    package static func adapted(_ tree: JSON, to environment: RunEnvironment) -> JSON {
        let node = tree["node"]?.string ?? ""
        guard environment == .development, tree["remedy"]?.string == PodTrouble.restartCommand(node) else {
            return tree
        }
        var adapted = tree
        adapted["remedy"] = .string(environment.restartCommand(.worker, name: node, address: node))
        return adapted
    }
}
