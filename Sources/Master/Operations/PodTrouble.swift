// Diagnoses why a pod is not running or not ready, from its status, events and node, and suggests a command.
// `tern trace pod`, the dashboard and `tern doctor` share it. User-supplied text is passed on unchanged. No I/O.
import API

package struct PodTrouble: Sendable {
    /// The time that a step may take before the pod counts as stuck.
    static let patienceSeconds = 15.0
    /// The time that volumes and sandbox together may take. It is longer because it may include pulling the sandbox
    /// image.
    private static let sandboxPatienceSeconds = 60.0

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
        warnings = events.filter { $0["type"]?.string == "Warning" }.sorted { Self.time($0) < Self.time($1) }
    }

    /// Seconds since 1970 at which an event was last seen.
    static func time(_ event: JSON) -> Double {
        let texts = [
            event["series", "lastObservedTime"], event["lastTimestamp"], event["eventTime"],
            event["metadata", "creationTimestamp"]
        ]
        return texts.lazy.compactMap { $0?.string.flatMap { Timestamp.parse($0) } }.first ?? 0
    }

    private var subject: String { "pod \(pod.namespace)/\(pod.name)" }

    private func found(_ trouble: String, _ remedy: String) -> Finding { Finding(subject, trouble, remedy: remedy) }

    private func kubectl(_ words: String) -> String { "kubectl -n \(pod.namespace) \(words)" }

    private var describe: String { kubectl("describe pod \(pod.name)") }

    /// The pod's problem; nil if it runs, has ended normally or is still starting.
    package var finding: Finding? {
        if pod.isBeingDeleted { return ending }
        let phase = pod["status", "phase"]?.string ?? "Pending"
        if phase == "Succeeded" { return nil }
        if phase == "Failed" { return failed }
        if (pod["spec", "nodeName"]?.string ?? "").isEmpty { return unassigned }
        return silentNode ?? containers ?? preparation ?? missingSandbox ?? unready
    }

    // MARK: Before a node has it

    private func condition(_ type: String) -> JSON? {
        pod["status", "conditions"]?.elements.first { $0["type"]?.string == type }
    }

    private var age: Double {
        now - (pod["metadata", "creationTimestamp"]?.string.flatMap { Timestamp.parse($0) } ?? now)
    }

    private var unassigned: Finding? {
        let gates = (pod["spec", "schedulingGates"]?.elements ?? []).compactMap { $0["name"]?.string }
        if !gates.isEmpty {
            return found(
                "it waits until its scheduling gates are removed: \(gates.joined(separator: ", "))",
                kubectl("edit pod \(pod.name)") + "   # remove spec.schedulingGates, or let their owner do it")
        }
        if let scheduled = condition("PodScheduled"), scheduled["status"]?.string == "False" {
            let message = scheduled["message"]?.string ?? "no node takes it"
            return found(message, Self.remedy(ofRefusal: message, kubectl) ?? describe)
        }
        guard age > Self.patienceSeconds else { return nil }
        let scheduler = pod["spec", "schedulerName"]?.string ?? "default-scheduler"
        if scheduler != "default-scheduler" {
            return found(
                "its scheduler, \(scheduler), has not assigned it", "kubectl get pods -A | grep \(scheduler)")
        }
        return found("the scheduler has not looked at it", "tern doctor   # on a master")
    }

    private static let refusals: [(words: String, command: String)] = [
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

    private static func remedy(ofRefusal message: String, _ kubectl: (String) -> String) -> String? {
        if message.contains("ersistent") { return kubectl("get pvc") }
        return refusals.first { message.contains($0.words) }?.command
    }

    // MARK: On its node

    private var silentNode: Finding? {
        guard let node else { return nil }
        let ready = node["status", "conditions"]?.elements.first { $0["type"]?.string == "Ready" }
        guard ready?["status"]?.string != "True" else { return nil }
        return found(
            "its node \(node.name) is not ready: \(ready?["message"]?.string ?? "it has not reported yet")",
            Self.restart(node.name))
    }

    /// The remedy for a machine whose worker is silent.
    static func restart(_ node: String) -> String {
        "systemctl restart tern-worker   # on \(node); its log: journalctl -u tern-worker"
    }

    private var statuses: [JSON] {
        ["initContainerStatuses", "containerStatuses"].flatMap { pod["status", $0]?.elements ?? [] }
    }

    private var containers: Finding? {
        for status in statuses {
            guard let waiting = status["state", "waiting"], let reason = waiting["reason"]?.string,
                !["ContainerCreating", "PodInitializing"].contains(reason)
            else { continue }
            let name = status["name"]?.string ?? ""
            let message = waiting["message"]?.string ?? ""
            let isImage = reason.contains("Image") && reason != "ImageInspectError"
            return found(
                "\(reason): \(message)",
                isImage ? remedy(ofPull: message, container: name) : remedy(of: reason, container: name))
        }
        return nil
    }

    private func remedy(of reason: String, container: String) -> String {
        switch reason {
        case "CrashLoopBackOff", "RunContainerError":
            let several = statuses.count > 1 ? " -c \(container)" : ""
            return kubectl("logs \(pod.name)\(several) --previous")
        case "CreateContainerConfigError": return kubectl("get configmaps,secrets")
        default: return describe
        }
    }

    /// If the registry denies access, the pod needs credentials. Otherwise the image name is wrong, and must be fixed
    /// in the pod's owner.
    private func remedy(ofPull message: String, container: String) -> String {
        let words = ["denied", "nauthorized", "authentication", "forbidden"]
        if words.contains(where: message.contains) {
            return kubectl("create secret docker-registry pull --docker-server=... --docker-username=...")
                + "   # then name it in imagePullSecrets"
        }
        return kubectl("set image \(owner) \(container)=IMAGE")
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
    private var preparation: Finding? {
        guard pod["status", "phase"]?.string == "Pending", let last = warnings.last else { return nil }
        let reason = last["reason"]?.string ?? ""
        let message = last["message"]?.string ?? ""
        let claims = reason.contains("Mount") || reason.contains("Volume")
        return found("\(reason): \(message)", claims ? kubectl("get pvc,configmaps,secrets") : describe)
    }

    /// Like `preparation`, but based only on the pod's status, because `tern doctor` does not read pod events.
    private var missingSandbox: Finding? {
        guard pod["status", "phase"]?.string == "Pending", let sandbox = condition("PodReadyToStartContainers"),
            sandbox["status"]?.string == "False", let text = sandbox["lastTransitionTime"]?.string,
            let since = Timestamp.parse(text), now - since > Self.sandboxPatienceSeconds
        else { return nil }
        return found("it has waited \(Int(now - since)) s for its volumes, sandbox or network", describe)
    }

    private var unready: Finding? {
        guard pod["status", "phase"]?.string == "Running", let ready = condition("Ready"),
            ready["status"]?.string == "False",
            now - (ready["lastTransitionTime"]?.string.flatMap { Timestamp.parse($0) } ?? now) > Self.patienceSeconds
        else { return nil }
        let probe = warnings.last { $0["reason"]?.string == "Unhealthy" }?["message"]?.string
        return found(
            "it runs and is not ready: \(probe ?? ready["message"]?.string ?? "")", kubectl("logs \(pod.name)"))
    }

    // MARK: At its end

    private var failed: Finding {
        if let reason = pod["status", "reason"]?.string {
            return found("\(reason): \(pod["status", "message"]?.string ?? "")", describe)
        }
        let ended = statuses.first { ($0["state", "terminated", "exitCode"]?.int ?? 0) != 0 }
        let code = ended?["state", "terminated", "exitCode"]?.int
        let name = ended?["name"]?.string ?? ""
        return found(
            code.map { "its container \(name) ended with exit code \($0)" } ?? "it failed",
            kubectl("logs \(pod.name)\(statuses.count > 1 ? " -c \(name)" : "")"))
    }

    private var ending: Finding? {
        let end = pod["metadata", "deletionTimestamp"]?.string.flatMap { Timestamp.parse($0) } ?? now
        guard now - end > Self.patienceSeconds else { return nil }
        let finalizers = (pod["metadata", "finalizers"]?.elements ?? []).compactMap(\.string)
        if !finalizers.isEmpty {
            return found(
                "it is deleted when its finalizers are removed: \(finalizers.joined(separator: ", "))",
                kubectl("edit pod \(pod.name)") + "   # if the program that removes them is gone")
        }
        return silentNode
            ?? found("it should have ended \(Int(now - end)) s ago", describe)
    }
}
