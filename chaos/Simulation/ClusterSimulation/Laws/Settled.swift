// Compares what the objects ask for with what is there. A calm cluster must close every gap.
import API
import Pods

struct Settled {
    typealias Gap = (subject: String, text: String)

    private let truth: Truth
    private let workers: [Worker]
    private let pods: [JSON]

    init(_ truth: Truth, _ workers: [Worker]) {
        (self.truth, self.workers, pods) = (truth, workers, truth.all(.pods))
    }

    /// The first difference; nil: the cluster has settled.
    var gap: Gap? {
        for worker in workers { if let text = gap(of: worker) { return (worker.name, "\(worker.name) \(text)") } }
        for object in truth.everything {
            if let text = gap(of: object) { return (object.name, "the \(object.kind) \(object.name) \(text)") }
        }
        return nil
    }

    private func gap(of worker: Worker) -> String? {
        guard let node = truth.get(.nodes, worker.name), node.isReady else { return "is not a ready Node" }
        if node["spec", "podCIDR"] == nil { return "has no range for pods" }
        if let taint = node["spec", "taints"]?.elements.first(where: { $0["key"] != "dedicated" }) {
            return "has the taint \(taint.text)"
        }
        let stray = worker.runtime.running.first {
            truth.object(uid: $0.pod.uid).map { $0.isActive && $0.nodeName == worker.name } != true
        }
        return stray.map { "runs a container of \($0.pod.name), which has ended or is gone" }
    }

    private func gap(of object: JSON) -> String? {
        if object.isBeingDeleted { return "is still being deleted; finalizers: \(object.finalizers)" }
        if object.ownerReferences.contains(where: { truth.object(uid: $0["uid"]?.string ?? "") == nil }) {
            return "outlives its owner"
        }
        if !object.namespace.isEmpty, truth.get(.namespaces, App.namespace) == nil { return "outlives its namespace" }
        switch object.kind {
        case "Pod": return gap(ofPod: object)
        case "ReplicaSet", "StatefulSet", "DaemonSet": return gap(ofSet: object)
        case "Deployment": return gap(ofDeployment: object)
        case "Job": return object.isFinishedJob ? nil : "has not finished: \(object["status"]?.text ?? "")"
        case "Service": return gap(ofService: object)
        case "Endpoints": return truth.get(.services, object.name) == nil ? "outlives its Service" : nil
        case "PersistentVolumeClaim": return object.phase == "Bound" ? nil : "is \(object.phase)"
        case "PersistentVolume": return object.phase == "Bound" ? nil : "is \(object.phase)"
        case "VolumeAttachment": return gap(ofAttachment: object)
        case "PodDisruptionBudget":
            let healthy = pods.count { $0.app == object.name && $0.isReady }
            return differs("healthy pods in its status", object.number("status", "currentHealthy"), healthy)
        default: return nil
        }
    }

    private func differs(_ what: String, _ found: Int, _ wanted: Int) -> String? {
        found == wanted ? nil : "has \(found) \(what) instead of \(wanted)"
    }

    private func fitsNowhere(_ pod: JSON) -> Bool {
        pod.nodeName.isEmpty && workers.allSatisfy { truth.obstacle(for: pod, on: $0) != nil }
    }

    /// Another pod keeps the volume on another node, as when a user took that pod from its controller.
    private func waitsForVolume(_ pod: JSON) -> Bool {
        pod.phase == "Pending" && !pod.nodeName.isEmpty
            && pods.contains { $0.isReady && $0.nodeName != pod.nodeName && $0.claim != nil && $0.claim == pod.claim }
    }

    /// The user's request for the claim failed.
    private func lacksClaim(_ pod: JSON) -> Bool {
        pod.claim == App.files.name && truth.get(.persistentVolumeClaims, App.files.name) == nil
    }

    private func isBlocked(_ pod: JSON) -> Bool { fitsNowhere(pod) || waitsForVolume(pod) || lacksClaim(pod) }

    private func gap(ofPod pod: JSON) -> String? {
        if pod.isFinished {
            return pod.finalizers.isEmpty ? nil : "has ended and keeps the finalizers \(pod.finalizers)"
        }
        if Replacement(of: pod) != nil { return "is still marked as leaving its node" }
        if isBlocked(pod) { return nil }
        guard let worker = workers.first(where: { $0.name == pod.nodeName }) else {
            return "has no node, although it fits"
        }
        guard worker.runtime.running.contains(where: { $0.pod.uid == pod.uid }), pod.image != .work else {
            return "does not run, or does not end: \(pod["status", "containerStatuses"]?.text ?? "")"
        }
        if let address = pod["status", "podIP"]?.string, worker.runtime.seen[pod.uid]?.ips != [address] {
            return "does not have the address \(address) of its status"
        }
        return pod.isReady == (pod.image == .server) ? nil : "runs, and its condition Ready is \(pod.isReady)"
    }

    private func gap(ofSet set: JSON) -> String? {
        let own = truth.owned(.pods, by: set).filter(\.isActive)
        let isDaemon = set.kind == "DaemonSet"
        let wanted = isDaemon ? workers.count { !$0.isTainted } : set.number("spec", "replicas")
        let ready = set.number("status", isDaemon ? "numberReady" : "readyReplicas")
        let image = set["spec", "template"]?.imageName
        return differs("pods", own.count, wanted) ?? differs(
            "ready pods in its status", ready, own.count(where: \.isReady))
            ?? differs("pods with an old image", own.count { $0.imageName != image }, 0)
    }

    private func gap(ofDeployment deployment: JSON) -> String? {
        let sets = truth.owned(.replicaSets, by: deployment)
        let own = sets.flatMap { truth.owned(.pods, by: $0) }.filter(\.isActive)
        // A rollout cannot go on while one of its pods finds no place.
        if own.contains(where: isBlocked) { return nil }
        let image = deployment["spec", "template"]?.imageName
        return differs("pods", own.count, deployment.number("spec", "replicas"))
            ?? differs("pods with an old image", own.count { $0.imageName != image }, 0)
            ?? differs("available pods in its status", deployment.number("status", "availableReplicas"), own.count)
            ?? crowding(of: deployment, own)
    }

    /// The pods of `web` fit every node without a taint, so only its budget may keep them on one.
    private func crowding(of deployment: JSON, _ own: [JSON]) -> String? {
        guard deployment.name == App.web.name, own.count > 1, Set(own.map(\.nodeName)).count == 1,
            own.allSatisfy(\.isReady), deployment["spec", "paused"] != true,
            truth.get(.podDisruptionBudgets, deployment.name)?["status", "disruptionsAllowed"] != 0,
            let other = workers.first(where: { $0.name != own[0].nodeName && !$0.isTainted })
        else { return nil }
        return "has all its pods on \(own[0].nodeName), although \(other.name) has room"
    }

    private func gap(ofService service: JSON) -> String? {
        guard service["spec", "selector"] != nil else { return nil }
        let found = truth.owned(.endpointSlices, by: service).flatMap(\.readyEndpoints).sorted()
        let wanted = pods.filter { $0.app == service.name && $0.isReady }.map(\.uid).sorted()
        let classic = truth.get(.endpoints, service.name)?["subsets"]?[0]?["addresses"]?.elements.count ?? 0
        return found != wanted
            ? "has \(found.count) ready endpoints, which are not its \(wanted.count) ready pods"
            : differs("addresses in its Endpoints", classic, wanted.count)
    }

    private func gap(ofAttachment attachment: JSON) -> String? {
        let volume = attachment["spec", "source", "persistentVolumeName"]
        let claim = truth.all(.persistentVolumeClaims).first { $0["spec", "volumeName"] == volume }
        let isUsed = pods.contains { $0.nodeName == attachment.nodeName && $0.isActive && $0.claim == claim?.name }
        return isUsed && claim != nil ? nil : "stays although no pod on \(attachment.nodeName) uses its volume"
    }
}

extension JSON {
    /// The name of a pod's claim.
    var claim: String? {
        self["spec", "volumes"]?.elements.lazy.compactMap { volume in
            volume["ephemeral"] == nil
                ? volume["persistentVolumeClaim", "claimName"]?.string : "\(name)-\(volume["name"]?.string ?? "")"
        }.first
    }
}
