// The findings about what lets an application survive a machine: the API's address, offsite backups and stateful pods.
import API
import Fencing

extension Diagnosis {
    package static let addressAlternative: String =
        "where the network does not let machines share an address, as in most clouds, use its load balancer: "
        + "tern init --api-address \"\" --control-plane-endpoint HOST"

    package static func sharedAddress(_ masters: [MasterFacts]) -> [Finding] {
        guard let address = masters.lazy.compactMap({ $0.status["apiAddress", "address"]?.string }).first else {
            return []
        }
        let subject: String = "API address \(address)"
        let holders: [String] = masters.filter { $0.status["apiAddress", "isHeld"] == true }.map(\.name)
        switch holders.count {
        case 0:
            return [
                Finding(subject, "no master that answers holds it", remedy: "on a master: journalctl -u tern-address")
            ]
        case 1: return [Finding("\(subject) at \(holders[0])")]
        default:
            let trouble: String =
                "\(holders.joined(separator: " and ")) hold it, and do not hear each other's broadcasts"
            return [Finding(subject, trouble, remedy: addressAlternative)]
        }
    }

    package static func offsite(_ masters: [MasterFacts]) -> [Finding] {
        guard let standing = masters.lazy.filter({ $0.unready == nil }).compactMap({ $0.status["offsite"] }).first,
            let state = OffsiteStanding.State(rawValue: standing["state"]?.string ?? "")
        else { return [] }
        let result: OffsiteResult = OffsiteResult(standing["result"] ?? [:])
        let subject: String = "offsite backup"
        let last: String = Timestamp.text(Double(result.succeededAt))
        return switch state {
        case .current: [Finding("\(subject) of \(last)")]
        case .failed:
            [Finding(subject, "it failed \(result.failure ?? "")", remedy: "mend that, then there: tern offsite run")]
        case .missing: [Finding(subject, "none was made since \(last)", remedy: "tern offsite run")]
        case .paused: [Finding(subject, "it pauses, because this cluster was restored", remedy: "tern offsite resume")]
        }
    }

    /// The pods that nothing replaces while their silent node might still run them.
    package static func strandedPods(_ pods: [JSON], nodes: [JSON]) -> [Finding] {
        let stateful: [JSON] = pods.filter { pod in
            let volumes: [JSON] = pod["spec", "volumes"]?.elements ?? []
            return !["Succeeded", "Failed"].contains(pod["status", "phase"]?.string)
                && (pod.ownerReferences.contains { $0["kind"] == "StatefulSet" }
                    || volumes.contains { $0["persistentVolumeClaim"] != nil })
        }
        let byNode: [String?: [JSON]] = Dictionary(grouping: stateful) { $0["spec", "nodeName"]?.string }
        return nodes.filter(isSilent).compactMap { node in
            guard let stranded = byNode[node.name] else { return nil }
            let names: [String] = stranded.map {
                "\($0.namespace)/\($0.name)" + (FenceTerms.applies(to: $0) ? " (waits for fencing)" : "")
            }
            let taint: String = "kubectl taint node \(node.name) node.kubernetes.io/out-of-service"
            return Finding(
                "pods on \(node.name)", "they or their volumes stay there: \(names.joined(separator: ", "))",
                remedy:
                    "only if the machine is off: \(taint)=nodeshutdown:NoExecute\n        -> when it is back: \(taint)-"
            )
        }
    }
}
