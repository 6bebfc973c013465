// The laws about things that only one may have (ordinals, volumes, addresses), deletions, conditions and Services.
import API
import KVCore

extension Laws {
    /// The node's grace period, one look at the runtime, and time for the writes.
    private static let deadEndpointMax: Milliseconds = 15_000

    func noteAbandoned(_ write: Write) {
        if write.resource == .pods, write.writer.role == .user, write.new == nil { forced.insert(write.object.uid) }
        guard write.resource == .nodes, write.new == nil else { return }
        abandoned.formUnion(truth.all(.pods).filter { $0.nodeName == write.object.name }.map(\.uid))
        for worker in workers where worker.name == write.object.name {
            abandoned.formUnion(worker.runtime.running.map(\.pod.uid))
        }
    }

    /// `pod` has just started a container.
    func checkExclusion(_ pod: JSON, on worker: Worker) {
        guard !abandoned.contains(pod.uid) else { return }
        let volumes = worker.runtime.mounts[pod.uid] ?? []
        for other in workers {
            // A restore can bring back a pod from before it had a node.
            if other !== worker, other.fencedPods.contains(pod.uid) {
                broken(.oneOrdinal, about: pod.name, "\(pod.name) runs on both \(worker.name) and \(other.name)")
            }
            for rival in other.runtime.running.map(\.pod) where rival.uid != pod.uid && !abandoned.contains(rival.uid) {
                if rival.name == pod.name, !forced.contains(rival.uid), !forced.contains(pod.uid) {
                    broken(
                        .oneOrdinal, about: pod.name,
                        "\(pod.name) starts on \(worker.name) and still runs on \(other.name)")
                }
                guard other !== worker, other.runtime.mounts[rival.uid]?.contains(where: volumes.contains) == true
                else {
                    continue
                }
                let text = "\(pod.name) on \(worker.name) writes the volume of \(rival.name) on \(other.name)"
                broken(.oneWriter, about: pod.name, text)
            }
        }
    }

    func checkAddresses(_ write: Write) {
        guard write.resource == .nodes || write.resource == .services, let new = write.new else { return }
        func addresses(_ object: JSON) -> [String] {
            let ports = object["spec", "ports"]?.elements.map { $0["nodePort"] } ?? []
            return ([object["spec", "podCIDR"], object["spec", "clusterIP"]] + ports).compactMap { $0?.text }
        }
        let own = addresses(new)
        for other in truth.all(write.resource) where other.uid != new.uid {
            guard let shared = addresses(other).first(where: own.contains) else { continue }
            broken(.oneAddress, about: new.name, "\(new.name) and \(other.name) both have \(shared)")
        }
    }

    func checkOwnership(_ write: Write) {
        let object = write.object
        if write.old == nil { createdAt[object.uid] = write.revision.rawValue }
        if write.beginsDeletion, object.finalizers.contains("orphan") {
            orphanedAt[object.uid] = write.revision.rawValue
        }
        // A second deletion may name another policy.
        if write.writer.role == .user, write.new?.finalizers.contains("orphan") != true { orphanedAt[object.uid] = nil }
        guard let old = write.old, write.writer.role != .user else { return }
        if old.finalizers.contains(App.finalizer), write.new?.finalizers.contains(App.finalizer) != true {
            broken(.ownership, about: old.name, "\(old.name) loses the finalizer of a user")
        }
        // Other kinds are also deleted by their own controllers.
        let isGarbage =
            [.configMaps, .persistentVolumeClaims].contains(write.resource)
            || (write.resource == .replicaSets && old.number("spec", "replicas") > 0)
        guard isGarbage, write.beginsDeletion, truth.get(.namespaces, App.namespace)?.isBeingDeleted == false,
            let why = reasonToKeep(old)
        else { return }
        broken(.ownership, about: old.name, "the \(old.kind) \(old.name) is deleted, although \(why)")
    }

    private func reasonToKeep(_ object: JSON) -> String? {
        guard let uid = object.ownerReferences.first?["uid"]?.string else { return "it has no owner" }
        if truth.object(uid: uid)?.isBeingDeleted == false { return "its owner exists" }
        guard let orphaned = orphanedAt[uid], createdAt[object.uid] ?? .max < orphaned else { return nil }
        return "its owner was deleted with the policy Orphan"
    }

    func checkConditions(_ write: Write) {
        guard write.resource == .pods, write.writer.role == .kubelet, let pod = write.new,
            write.old?.has("DisruptionTarget") == true, !pod.has("DisruptionTarget")
        else { return }
        broken(.foreignCondition, about: pod.name, "\(pod.name) loses its condition DisruptionTarget")
    }

    func checkEndpoints() {
        guard timeline.now - disturbedUntil > Self.deadEndpointMax else { return }
        for slice in truth.all(.endpointSlices) {
            let service = slice.labels["kubernetes.io/service-name"] ?? ""
            for uid in slice.readyEndpoints where truth.get(.services, service) != nil {
                guard let died = diedAt[uid], timeline.now - died > Self.deadEndpointMax, !abandoned.contains(uid)
                else {
                    continue
                }
                let name = truth.object(uid: uid)?.name ?? "a deleted pod"
                broken(
                    .deadEndpoint, about: service,
                    "\(service) sends to \(name), dead for \(secondsText(timeline.now - died))")
            }
        }
    }
}
