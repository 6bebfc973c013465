// Table rows of the workload kinds and related kinds.
// `CellContext` (Table.swift) supplies the `object` and helpers such as `name`, `age` and `text`.

extension CellContext {
    /// The cells in the order of the kind's columns in resources.tern; nil if the kind is not handled in this file.
    func workloadCells(_ kind: String) -> [JSON]? {
        switch kind {
        case "Deployment": deploymentCells
        case "ReplicaSet": replicaCells + [age] + templateCells + [Self.selector(object["spec", "selector"])]
        case "ReplicationController": replicaCells + [age] + templateCells + [Self.labels(object["spec", "selector"])]
        case "DaemonSet": daemonSetCells
        case "StatefulSet":
            [name, .string("\(statusCount("readyReplicas"))/\(desiredReplicas)"), age] + templateCells
        case "Job": jobCells
        case "CronJob": cronJobCells
        case "ControllerRevision": controllerRevisionCells
        case "PodTemplate": [name] + containers("template") + [Self.labels(object["template", "metadata", "labels"])]
        case "Scale": [name, number("spec", "replicas"), number("status", "replicas"), age]
        case "PodDisruptionBudget":
            [
                name, intOrString("spec", "minAvailable"), intOrString("spec", "maxUnavailable"),
                number("status", "disruptionsAllowed"), age
            ]
        case "HorizontalPodAutoscaler": autoscalerCells
        case "PriorityClass":
            [name, number("value"), .bool(object["globalDefault"]?.bool ?? false), age, text("preemptionPolicy")]
        default: nil
        }
    }

    /// The two cells Containers and Images.
    private var templateCells: [JSON] { containers("spec", "template") }
    private var desiredReplicas: Int64 { object["spec", "replicas"]?.int ?? 1 }
    private func statusCount(_ field: String) -> Int64 { object["status", field]?.int ?? 0 }

    /// The cells Name, Desired, Current and Ready.
    private var replicaCells: [JSON] {
        [name, .int(desiredReplicas), number("status", "replicas"), number("status", "readyReplicas")]
    }

    private var deploymentCells: [JSON] {
        let ready = "\(statusCount("readyReplicas"))/\(object["spec", "replicas"]?.int ?? 0)"
        return [name, .string(ready), number("status", "updatedReplicas"), number("status", "availableReplicas"), age]
            + templateCells
            + [Self.selector(object["spec", "selector"])]
    }

    private var daemonSetCells: [JSON] {
        let counts = [
            "desiredNumberScheduled", "currentNumberScheduled", "numberReady", "updatedNumberScheduled",
            "numberAvailable"
        ]
        return [name] + counts.map { .int(statusCount($0)) } + [
            Self.labels(object["spec", "template", "spec", "nodeSelector"]), age
        ] + templateCells
            + [Self.selector(object["spec", "selector"])]
    }

    private var jobCells: [JSON] {
        let succeeded = statusCount("succeeded")
        let completions: String
        if let desiredCompletions = object["spec", "completions"]?.int {
            completions = "\(succeeded)/\(desiredCompletions)"
        } else {
            let parallelism = object["spec", "parallelism"]?.int ?? 0
            completions = parallelism > 1 ? "\(succeeded)/1 of \(parallelism)" : "\(succeeded)/1"
        }
        return [name, .string(jobStatus), .string(completions), .string(jobDuration), age] + templateCells + [
            Self.selector(object["spec", "selector"])
        ]
    }

    private var jobStatus: String {
        let conditions = (object["status", "conditions"]?.elements ?? []).filter { $0["status"] == "True" }.compactMap {
            $0["type"]?.string
        }
        if conditions.contains("Complete") { return "Complete" }
        if conditions.contains("Failed") { return "Failed" }
        if object.isBeingDeleted { return "Terminating" }
        return ["Suspended", "FailureTarget", "SuccessCriteriaMet"].first(where: conditions.contains) ?? "Running"
    }

    private var jobDuration: String {
        guard let start = object["status", "startTime"]?.string.flatMap(Timestamp.parse) else { return "" }
        let end = object["status", "completionTime"]?.string.flatMap(Timestamp.parse)
        return Timestamp.humanDuration((end ?? now) - start)
    }

    private var cronJobCells: [JSON] {
        let last = object["status", "lastScheduleTime"]?.string
        let isSuspended = object["spec", "suspend"]?.bool == true
        return [
            name, text("spec", "schedule"), text("spec", "timeZone", or: "<none>"),
            .string(isSuspended ? "True" : "False"),
            .int(Int64(count("status", "active"))), .string(last == nil ? "<none>" : Timestamp.age(last, now: now)),
            age
        ] + containers("spec", "jobTemplate", "spec", "template") + [
            Self.selector(object["spec", "jobTemplate", "spec", "selector"])
        ]
    }

    private var controllerRevisionCells: [JSON] {
        var owner = "<none>"
        if let reference = object.controllerReference {
            let kind = GroupVersionKind(apiVersion: reference.apiVersion, kind: reference.kind)
            let groupKind = kind.group.isEmpty ? kind.kind.lowercased() : "\(kind.kind.lowercased()).\(kind.group)"
            owner = "\(groupKind)/\(reference["name"]?.string ?? "")"
        }
        return [name, .string(owner), number("revision"), age]
    }

    private func intOrString(_ path: String...) -> JSON {
        switch object.value(at: path) {
        case .int(let number): .string(String(number))
        case .string(let text): .string(text)
        default: "N/A"
        }
    }
}
