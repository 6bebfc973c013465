// Validation of probes and lifecycle hooks: each has exactly one handler, with valid ports and times.
import API
import Objects

struct HandlerValidation {
    /// The pod's termination grace period; a hook may not sleep longer.
    var graceSeconds: Int64?
    /// The pod's `spec.os.name`. Nil counts as Linux, which all nodes run.
    var system: String?

    func probe(_ probe: JSON, at path: FieldPath, _ issues: inout Issues) {
        check(probe, ["exec", "httpGet", "tcpSocket", "grpc"], at: path, &issues)
        for member in [
            "initialDelaySeconds", "timeoutSeconds", "periodSeconds", "successThreshold", "failureThreshold"
        ] {
            issues.nonNegative(path[member], probe[member])
        }
        if let seconds = probe["terminationGracePeriodSeconds"]?.int, seconds <= 0 {
            issues.invalid(path["terminationGracePeriodSeconds"], .int(seconds), "must be greater than 0")
        }
    }

    func lifecycle(_ lifecycle: JSON?, at path: FieldPath, _ issues: inout Issues) {
        for hook in ["postStart", "preStop"] {
            guard let handler = lifecycle?[hook], !handler.isNull else { continue }
            check(handler, ["exec", "httpGet", "tcpSocket", "sleep"], at: path[hook], &issues)
        }
        guard let signal = lifecycle?["stopSignal"], !signal.isNull else { return }
        switch system {
        case "windows": issues.oneOf(path["stopSignal"], signal, StopSignal.ofWindows)
        // Treat a missing `spec.os.name` as Linux, although Kubernetes requires it with `stopSignal`. Earlier Tern
        // versions accepted workloads without it, and those must still be able to create pods.
        case nil, "linux": issues.oneOf(path["stopSignal"], signal, StopSignal.names.sorted())
        default: return
        }
    }

    private func check(_ handler: JSON, _ kinds: [String], at path: FieldPath, _ issues: inout Issues) {
        let given = kinds.filter(handler.has)
        if given.isEmpty { issues.required(path, "must specify a handler type") }
        for (i, kind) in given.enumerated() {
            if i > 0 {
                issues.forbidden(path[kind], "may not specify more than 1 handler type")
            } else {
                one(kind, handler[kind] ?? [:], at: path[kind], &issues)
            }
        }
    }

    private func one(_ kind: String, _ action: JSON, at path: FieldPath, _ issues: inout Issues) {
        switch kind {
        case "exec": if action[list: "command"].isEmpty { issues.required(path["command"]) }
        case "httpGet": httpGet(action, at: path, &issues)
        case "tcpSocket": Self.portOrName(action["port"], at: path["port"], &issues)
        case "grpc": issues.port(path["port"], action["port"])
        default:
            let seconds = action["seconds"]?.int ?? 0
            guard let grace = graceSeconds, seconds < 0 || seconds > grace else { return }
            let text = "must be non-negative and less than terminationGracePeriodSeconds (\(grace))"
            issues.invalid(path, .int(seconds), text)
        }
    }

    private func httpGet(_ action: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.needText(action, "path", at: path)
        Self.portOrName(action["port"], at: path["port"], &issues)
        issues.oneOf(path["scheme"], action["scheme"] ?? "", ["HTTP", "HTTPS"])
        for header in action[list: "httpHeaders"] {
            let name = header[text: "name"]
            issues.invalid(path["httpHeaders"], .string(name), Names.httpHeader(name))
        }
    }

    /// Checks a port that is given as a number or a name.
    static func portOrName(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        if let name = value?.string {
            issues.invalid(path, .string(name), Names.portName(name))
        } else {
            issues.port(path, value)
        }
    }
}
