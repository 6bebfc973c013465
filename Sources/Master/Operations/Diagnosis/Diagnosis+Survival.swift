// The findings about what lets an application survive a machine: the API's address, offsite backups and stateful pods.
import API
import Fencing
import Health

extension Diagnosis {
    package static let addressAlternative: String = Remedies.addressAlternative

    /// Gives the time of the last offsite backup. If that is not current, the verdict says so.
    package static func offsite(_ survey: MasterSurvey) -> [Finding] {
        guard case .current(let time)? = survey.reports.first(where: \.isReady)?.backup else { return [] }
        return [Finding("offsite backup of \(Timestamp.text(time))")]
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
