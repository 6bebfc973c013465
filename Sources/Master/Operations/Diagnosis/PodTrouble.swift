// Diagnoses why a pod is not running or not ready, from its status, events and node, and suggests a command.
// `tern trace pod`, the dashboard and `tern doctor` share it. User-supplied text is passed on unchanged. No I/O.
import API
import System

package struct PodTrouble: Sendable {
    /// The time that a step may take before the pod counts as stuck.
    static let stuckAfterSeconds = 15.0
    /// The time that volumes and sandbox together may take. It is longer because it may include pulling the sandbox
    /// image.
    private static let sandboxStuckAfterSeconds = 60.0

    private let pod: JSON
    /// Warnings about the pod, the latest last.
    private let warnings: [JSON]
    private let node: JSON?
    private let now: Double

    /// `events` are those about the pod. `node` is the pod's Node, or nil if it is unknown.
    package init(pod: JSON, events: [JSON] = [], node: JSON? = nil, now: Double) {
        self.pod = pod
        self.node = node
        self.now = now
        warnings = events.filter { $0["type"]?.string == "Warning" }.sorted { Self.lastSeen($0) < Self.lastSeen($1) }
    }

    /// Seconds since 1970 at which an event was last seen.
    static func lastSeen(_ event: JSON) -> Double {
        let texts = [
            event["series", "lastObservedTime"], event["lastTimestamp"], event["eventTime"],
            event["metadata", "creationTimestamp"]
        ]
        return texts.lazy.compactMap { $0?.string.flatMap { Timestamp.parse($0) } }.first ?? 0
    }

    private var subject: String { "pod \(pod.namespace)/\(pod.name)" }

    private func makeFinding(_ trouble: String, _ remedy: String) -> Finding {
        Finding(subject, trouble.escapingControls, remedy: remedy.escapingControls)
    }

    private func kubectl(_ words: String) -> String { "kubectl -n \(pod.namespace) \(words)" }

    private var describeCommand: String { kubectl("describe pod \(pod.name)") }

    /// The pod's problem; nil if it runs, has ended normally or is still starting.
    package var finding: Finding? {
        if pod.isBeingDeleted { return terminationProblem }
        let phase = pod["status", "phase"]?.string ?? "Pending"
        if phase == "Succeeded" { return nil }
        if phase == "Failed" { return podFailure }
        if (pod["spec", "nodeName"]?.string ?? "").isEmpty { return schedulingProblem }
        return nodeProblem ?? containerProblem ?? setupProblem ?? sandboxProblem ?? readinessProblem
    }

    // MARK: Scheduling

    private func condition(_ type: String) -> JSON? {
        pod["status", "conditions"]?.elements.first { $0["type"]?.string == type }
    }

    private var age: Double {
        now - (pod["metadata", "creationTimestamp"]?.string.flatMap { Timestamp.parse($0) } ?? now)
    }

    private var schedulingProblem: Finding? {
        let gates = (pod["spec", "schedulingGates"]?.elements ?? []).compactMap { $0["name"]?.string }
        if !gates.isEmpty {
            return makeFinding(
                "it waits until its scheduling gates are removed: \(gates.joined(separator: ", "))",
                kubectl("edit pod \(pod.name)") + "   # remove spec.schedulingGates, or let their owner do it")
        }
        if let scheduled = condition("PodScheduled"), scheduled["status"]?.string == "False" {
            let message = scheduled["message"]?.string ?? "no node takes it"
            return makeFinding(message, Self.remedy(forSchedulerMessage: message, kubectl) ?? describeCommand)
        }
        guard age > Self.stuckAfterSeconds else { return nil }
        let scheduler = pod["spec", "schedulerName"]?.string ?? "default-scheduler"
        if scheduler != "default-scheduler" {
            return makeFinding(
                "its scheduler, \(scheduler), has not assigned it", "kubectl get pods -A | grep \(scheduler)")
        }
        return makeFinding("the scheduler has not looked at it", "tern doctor   # on a master")
    }

    /// Phrases in the scheduler's message, each with the command to suggest.
    private static let schedulingRemedies: [(words: String, command: String)] = [
        (
            "no nodes available",
            "tern token create --join worker   # on a master: prints the command that adds a worker"
        ),
        (
            "Insufficient",
            "kubectl describe nodes | grep -A 8 'Allocated resources'   # then lower requests or add a node"
        ),
        ("untolerated taint", "kubectl get nodes -o custom-columns=NAME:.metadata.name,TAINTS:.spec.taints"),
        ("were unschedulable", "kubectl uncordon NODE"),
        ("node affinity/selector", "kubectl get nodes --show-labels"),
        ("Too many pods", "tern token create --join worker   # on a master: prints the command that adds a worker")
    ]

    private static func remedy(forSchedulerMessage message: String, _ kubectl: (String) -> String) -> String? {
        // The first letter is left out to match both "PersistentVolumeClaim" and "persistentvolumeclaim".
        if message.contains("ersistent") { return kubectl("get pvc") }
        return schedulingRemedies.first { message.contains($0.words) }?.command
    }

    // MARK: Startup on the node

    private var nodeProblem: Finding? {
        guard let node else { return nil }
        let ready = node["status", "conditions"]?.elements.first { $0["type"]?.string == "Ready" }
        guard ready?["status"]?.string != "True" else { return nil }
        return makeFinding(
            "its node \(node.name) is not ready: \(ready?["message"]?.string ?? "it has not reported yet")",
            Self.restartCommand(node.name))
    }

    /// The remedy for a machine whose worker does not report.
    static func restartCommand(_ node: String) -> String {
        "systemctl restart tern-worker   # on \(node); its log: journalctl -u tern-worker"
    }

    private var containerStatuses: [JSON] {
        ["initContainerStatuses", "containerStatuses"].flatMap { pod["status", $0]?.elements ?? [] }
    }

    private var containerProblem: Finding? {
        for status in containerStatuses {
            guard let waiting = status["state", "waiting"], let reason = waiting["reason"]?.string,
                !["ContainerCreating", "PodInitializing"].contains(reason)
            else { continue }
            let name = status["name"]?.string ?? ""
            let message = waiting["message"]?.string ?? ""
            let isPullError = reason.contains("Image") && reason != "ImageInspectError"
            return makeFinding(
                "\(reason): \(message)",
                isPullError ? remedy(forPullError: message, container: name) : remedy(of: reason, container: name))
        }
        return nil
    }

    private func remedy(of reason: String, container: String) -> String {
        switch reason {
        case "CrashLoopBackOff", "RunContainerError":
            let containerFlag = containerStatuses.count > 1 ? " -c \(container)" : ""
            return kubectl("logs \(pod.name)\(containerFlag) --previous")
        case "CreateContainerConfigError": return kubectl("get configmaps,secrets")
        default: return describeCommand
        }
    }

    /// If the registry denies access, the pod needs credentials. If the node cannot talk to it, the workers may
    /// lack its settings. Otherwise the image name is wrong, and must be fixed in the pod's owner.
    private func remedy(forPullError message: String, container: String) -> String {
        // "nauthorized" matches both "Unauthorized" and "unauthorized".
        let words = ["denied", "nauthorized", "authentication", "forbidden"]
        if words.contains(where: message.contains) {
            return kubectl("create secret docker-registry pull --docker-server=... --docker-username=...")
                + "   # then name it in imagePullSecrets"
        }
        let rename: String = kubectl("set image \(owner) \(container)=IMAGE")
        guard ["dial tcp", "x509:", "HTTP response to HTTPS client"].contains(where: message.contains) else {
            return rename
        }
        return "tern config set workers -- --registry-config FILE   # with a mirror or the registry's CA; "
            + "for a wrong name: \(rename)"
    }

    /// The pod's owner as kubectl names it. A ReplicaSet whose name ends with the template hash is shown as its
    /// Deployment.
    private var owner: String {
        guard let reference = pod["metadata", "ownerReferences"]?.elements.first(where: { $0["controller"] == true }),
            let kind = reference["kind"]?.string?.lowercased(), let name = reference["name"]?.string
        else { return "pod/\(pod.name)" }
        guard kind == "replicaset", pod.labels["pod-template-hash"].map({ name.hasSuffix("-\($0)") }) == true else {
            return "\(kind)/\(name)"
        }
        return "deployment/\(name.prefix(upTo: name.lastIndex(of: "-") ?? name.endIndex))"
    }

    /// The finding for a pending pod whose volumes, sandbox or network have failed, based on its latest warning event.
    private var setupProblem: Finding? {
        guard pod["status", "phase"]?.string == "Pending", let last = warnings.last else { return nil }
        let reason = last["reason"]?.string ?? ""
        let message = last["message"]?.string ?? ""
        let isAboutVolumes = reason.contains("Mount") || reason.contains("Volume")
        return makeFinding(
            "\(reason): \(message)", isAboutVolumes ? kubectl("get pvc,configmaps,secrets") : describeCommand)
    }

    /// Like `setupProblem`, but based only on the pod's status, because `tern doctor` does not read pod events.
    private var sandboxProblem: Finding? {
        guard pod["status", "phase"]?.string == "Pending", let sandbox = condition("PodReadyToStartContainers"),
            sandbox["status"]?.string == "False", let text = sandbox["lastTransitionTime"]?.string,
            let since = Timestamp.parse(text), now - since > Self.sandboxStuckAfterSeconds
        else { return nil }
        return makeFinding("it has waited \(Int(now - since)) s for its volumes, sandbox or network", describeCommand)
    }

    private var readinessProblem: Finding? {
        guard pod["status", "phase"]?.string == "Running", let ready = condition("Ready"),
            ready["status"]?.string == "False",
            now - (ready["lastTransitionTime"]?.string.flatMap { Timestamp.parse($0) } ?? now) > Self.stuckAfterSeconds
        else { return nil }
        let probe = warnings.last { $0["reason"]?.string == "Unhealthy" }?["message"]?.string
        return makeFinding(
            "it runs and is not ready: \(probe ?? ready["message"]?.string ?? "")", kubectl("logs \(pod.name)"))
    }

    // MARK: Termination

    private var podFailure: Finding {
        if let reason = pod["status", "reason"]?.string {
            return makeFinding("\(reason): \(pod["status", "message"]?.string ?? "")", describeCommand)
        }
        let ended = containerStatuses.first { ($0["state", "terminated", "exitCode"]?.int ?? 0) != 0 }
        let code = ended?["state", "terminated", "exitCode"]?.int
        let name = ended?["name"]?.string ?? ""
        return makeFinding(
            code.map { "its container \(name) ended with exit code \($0)" } ?? "it failed",
            kubectl("logs \(pod.name)\(containerStatuses.count > 1 ? " -c \(name)" : "")"))
    }

    private var terminationProblem: Finding? {
        let deadline = pod["metadata", "deletionTimestamp"]?.string.flatMap { Timestamp.parse($0) } ?? now
        guard now - deadline > Self.stuckAfterSeconds else { return nil }
        let finalizers = (pod["metadata", "finalizers"]?.elements ?? []).compactMap(\.string)
        if !finalizers.isEmpty {
            return makeFinding(
                "it is deleted when its finalizers are removed: \(finalizers.joined(separator: ", "))",
                kubectl("edit pod \(pod.name)") + "   # if the program that removes them is gone")
        }
        return nodeProblem
            ?? makeFinding("it should have ended \(Int(now - deadline)) s ago", describeCommand)
    }
}
