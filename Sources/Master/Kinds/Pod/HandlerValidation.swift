// Validation of probes and lifecycle hooks: each has exactly one handler, with valid ports and times.
import API
import Objects

struct HandlerValidation {
    /// The pod's termination grace period; a hook may not sleep longer.
    var graceSeconds: Int64?
    /// The pod's `spec.os.name`. Nil counts as Linux, which all nodes run.
    var osName: String?

    func validateProbe(_ probe: JSON, at path: FieldPath, _ issues: inout Issues) {
        validateHandler(probe, ["exec", "httpGet", "tcpSocket", "grpc"], at: path, &issues)
        for field in [
            "initialDelaySeconds", "timeoutSeconds", "periodSeconds", "successThreshold", "failureThreshold"
        ] {
            issues.nonNegative(path[field], probe[field])
        }
        if let seconds = probe["terminationGracePeriodSeconds"]?.int, seconds <= 0 {
            issues.invalid(path["terminationGracePeriodSeconds"], .int(seconds), "must be greater than 0")
        }
    }

    func validateLifecycle(_ lifecycle: JSON?, at path: FieldPath, _ issues: inout Issues) {
        for hook in ["postStart", "preStop"] {
            guard let handler = lifecycle?[hook], !handler.isNull else { continue }
            validateHandler(handler, ["exec", "httpGet", "tcpSocket", "sleep"], at: path[hook], &issues)
        }
        guard let signal = lifecycle?["stopSignal"], !signal.isNull else { return }
        switch osName {
        case "windows": issues.oneOf(path["stopSignal"], signal, StopSignal.windowsNames)
        // Treat a missing `spec.os.name` as Linux, although Kubernetes requires it with `stopSignal`. Earlier Tern
        // versions accepted workloads without it, and those must still be able to create pods.
        case nil, "linux": issues.oneOf(path["stopSignal"], signal, StopSignal.names.sorted())
        default: return
        }
    }

    /// Requires exactly one of the actions in `kinds`, and validates it.
    private func validateHandler(_ handler: JSON, _ kinds: [String], at path: FieldPath, _ issues: inout Issues) {
        let setHandlers = kinds.filter(handler.has)
        if setHandlers.isEmpty { issues.required(path, "must specify a handler type") }
        for (i, kind) in setHandlers.enumerated() {
            if i > 0 {
                issues.forbidden(path[kind], "may not specify more than 1 handler type")
            } else {
                validateAction(kind, handler[kind] ?? [:], at: path[kind], &issues)
            }
        }
    }

    private func validateAction(_ kind: String, _ action: JSON, at path: FieldPath, _ issues: inout Issues) {
        switch kind {
        case "exec": if action[list: "command"].isEmpty { issues.required(path["command"]) }
        case "httpGet": validateHTTPGet(action, at: path, &issues)
        case "tcpSocket": Self.validatePortNumberOrName(action["port"], at: path["port"], &issues)
        case "grpc": issues.port(path["port"], action["port"])
        default:
            // The remaining kind is `sleep`.
            let seconds = action["seconds"]?.int ?? 0
            guard let grace = graceSeconds, seconds < 0 || seconds > grace else { return }
            let detail = "must be non-negative and less than terminationGracePeriodSeconds (\(grace))"
            issues.invalid(path, .int(seconds), detail)
        }
    }

    private func validateHTTPGet(_ action: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.requireString(action, "path", at: path)
        Self.validatePortNumberOrName(action["port"], at: path["port"], &issues)
        issues.oneOf(path["scheme"], action["scheme"] ?? "", ["HTTP", "HTTPS"])
        for header in action[list: "httpHeaders"] {
            let name = header[text: "name"]
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path["httpHeaders"], .string(name), Names.httpHeader(name))
        }
    }

    /// Checks a port that is given as a number or a name.
    static func validatePortNumberOrName(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        if let name = value?.string {
            issues.invalid(path, .string(name), Names.portName(name))
        } else {
            issues.port(path, value)
        }
    }
}
