// The life of a pod without containers: what its node reports next. It follows from the pod and the time alone, so a
// node that returns needs no memory. No I/O.
import API

package struct SimulatedPod {
    enum Stage: Equatable {
        case running
        case ended(code: Int64)
        /// Its containers have ended, and its policy restarts them.
        case crashing(restarts: Int64)
        case objected(PodCheck.Objection)

        var isWaiting: Bool { if case .objected(.waiting) = self { true } else { false } }
        var restarts: Int64 { if case .crashing(let restarts) = self { restarts } else { 0 } }
    }

    static let secondsAnnotation: String = "tern.local/run-seconds"
    static let codeAnnotation: String = "tern.local/exit-code"
    private static let backOffSeconds: Double = 10
    private static let startCondition: JSON = "PodReadyToStartContainers"
    let pod: JSON
    /// Seconds since 1970.
    let now: Double
    let objection: PodCheck.Objection?

    package init(pod: JSON, now: Double, objection: PodCheck.Objection? = nil) {
        (self.pod, self.now, self.objection) = (pod, now, objection)
    }

    var hasEnded: Bool { ["Succeeded", "Failed"].contains(pod["status", "phase"]?.string) }
    private var time: JSON { .string(Timestamp.text(now)) }
    private var startTime: JSON { pod["status", "startTime"]?.string.map { .string($0) } ?? time }

    /// When the containers started, which is later than `startTime` if they had to wait.
    private var containerStart: JSON? {
        let conditions = pod["status", "conditions"]?.elements ?? []
        return conditions.first { $0["type"] == Self.startCondition && $0["status"] == "True" }?["lastTransitionTime"]
    }

    var stage: Stage {
        let policy = pod["spec", "restartPolicy"]?.string ?? "Always"
        // A server ends in order on SIGTERM, and a task is cut short by it.
        if pod.isBeingDeleted { return .ended(code: policy == "Always" ? 0 : 143) }
        if let limit = pod["spec", "activeDeadlineSeconds"]?.double,
            let accepted = startTime.string.flatMap(Timestamp.parse),
            now >= accepted + limit, pod["status", "startTime"] != nil
        {
            let message = "Pod was active on the node longer than the specified deadline"
            return .objected(.rejected(reason: "DeadlineExceeded", message: message))
        }
        if let objection { return .objected(objection) }
        let (length, exit) = (pod.annotations[Self.secondsAnnotation], pod.annotations[Self.codeAnnotation])
        guard let seconds = UInt32(length ?? "1"), let code = UInt8(exit ?? "0") else {
            let message = "\(Self.secondsAnnotation) must be whole seconds, and \(Self.codeAnnotation) from 0 to 255"
            return .objected(.waiting(reason: "CreateContainerConfigError", message: message))
        }
        guard policy != "Always" || length != nil || exit != nil,
            let started = containerStart?.string.flatMap(Timestamp.parse), now >= started + Double(seconds)
        else { return .running }
        if policy == "Never" || (policy == "OnFailure" && code == 0) { return .ended(code: Int64(code)) }
        return .crashing(
            restarts: 1 + Int64((now - started - Double(seconds)) / (Double(seconds) + Self.backOffSeconds)))
    }

    /// The status that the pod should have now.
    package func status(address: String) -> JSON {
        var status = pod["status"] ?? [:]
        if hasEnded { return status }
        let stage = stage
        switch stage {
        case .running, .crashing: status["phase"] = "Running"
        case .ended(let code): status["phase"] = code == 0 ? "Succeeded" : "Failed"
        case .objected(.waiting): status["phase"] = "Pending"
        case .objected(.rejected(let reason, let message)):
            (status["phase"], status["reason"], status["message"]) = ("Failed", .string(reason), .string(message))
            if containerStart == nil { return status }
        }
        status["startTime"] = startTime
        status["podIP"] = .string(address)
        status["podIPs"] = [["ip": .string(address)]]
        status["conditions"] = .array(conditions(stage))
        status["containerStatuses"] = .array((pod["spec", "containers"]?.elements ?? []).map { report($0, stage) })
        let initial = (pod["spec", "initContainers"]?.elements ?? []).map {
            $0["restartPolicy"] == "Always" || stage.isWaiting
                ? report($0, stage) : report($0, .ended(code: 0), isInitial: true)
        }
        if !initial.isEmpty { status["initContainerStatuses"] = .array(initial) }
        return status
    }

    private func conditions(_ stage: Stage) -> [JSON] {
        let isRunning = stage == .running
        let isInitialized = !stage.isWaiting || pod["spec", "initContainers"]?.elements.isEmpty != false
        var conditions = pod["status", "conditions"]?.elements ?? []
        let areGatesOpen = (pod["spec", "readinessGates"]?.elements ?? []).allSatisfy { gate in
            conditions.contains { $0["type"] == gate["conditionType"] && $0["status"] == "True" }
        }
        let wanted: [(JSON, Bool)] = [
            ("PodScheduled", true), (Self.startCondition, !stage.isWaiting), ("Initialized", isInitialized),
            ("ContainersReady", isRunning), ("Ready", isRunning && areGatesOpen)
        ]
        for (type, holds) in wanted {
            let value: JSON = holds ? "True" : "False"
            if conditions.contains(where: { $0["type"] == type && $0["status"] == value }) { continue }
            conditions.removeAll { $0["type"] == type }
            conditions.append(["type": type, "status": value, "lastTransitionTime": time])
        }
        return conditions
    }

    private func report(_ container: JSON, _ stage: Stage, isInitial: Bool = false) -> JSON {
        [
            "name": container["name"] ?? "", "image": container["image"] ?? "", "imageID": "",
            "ready": .bool(stage == .running || isInitial), "started": .bool(stage == .running),
            "restartCount": .int(stage.restarts), "state": state(stage, end: isInitial ? containerStart ?? time : time),
            "lastState": [:]
        ]
    }

    private func state(_ stage: Stage, end: JSON) -> JSON {
        let start = containerStart ?? time
        switch stage {
        case .running: return ["running": ["startedAt": start]]
        case .crashing: return ["waiting": ["reason": "CrashLoopBackOff"]]
        case .ended(let code):
            let reason: JSON = code == 0 ? "Completed" : "Error"
            return ["terminated": ["exitCode": .int(code), "reason": reason, "startedAt": start, "finishedAt": end]]
        case .objected(.rejected): return state(.ended(code: 143), end: end)
        case .objected(.waiting(let reason, let message)):
            return ["waiting": ["reason": .string(reason), "message": .string(message)]]
        }
    }
}
