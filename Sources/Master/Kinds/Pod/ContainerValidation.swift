// Validation of containers, init containers and ephemeral containers: names, images, ports and restart settings.
// Environment, mounts, probes, resources and security have their own files. The checks are in Kubernetes' order.
import API
import Objects

package struct ContainerValidation {
    /// The pod's valid volumes by name.
    var volumes: [String: JSON]
    /// The names of the pod's resource claims.
    var claims: Set<String>
    /// The pod's spec.
    var spec: JSON

    func checkAll(at path: FieldPath, _ issues: inout Issues) {
        validateContainers(at: path["containers"], &issues)
        validateInitContainers(at: path["initContainers"], &issues)
        validateEphemeralContainers(at: path["ephemeralContainers"], &issues)
    }

    private func validateContainers(at path: FieldPath, _ issues: inout Issues) {
        let containers = spec[list: "containers"]
        if containers.isEmpty { return issues.required(path) }
        var names = Set<String>()
        for (i, container) in containers.enumerated() {
            validateCommonFields(container, at: path[i], &issues)
            validateUniqueName(container, in: &names, at: path[i], &issues)
            validateLifecycleAndProbes(container, at: path[i], &issues)
            RestartValidation.check(container, isInit: false, at: path[i], &issues)
        }
        validateUniqueHostPorts(containers, at: path, &issues)
    }

    private func validateInitContainers(at path: FieldPath, _ issues: inout Issues) {
        var names = Set(spec[list: "containers"].map { $0[text: "name"] })
        for (i, container) in spec[list: "initContainers"].enumerated() {
            validateCommonFields(container, at: path[i], &issues)
            RestartValidation.check(container, isInit: true, at: path[i], &issues)
            if !container[text: "name"].isEmpty { validateUniqueName(container, in: &names, at: path[i], &issues) }
            // Init containers run one at a time, so each is checked alone.
            validateUniqueHostPorts([container], at: path, &issues)
            // A sidecar may have hooks and probes.
            if container["restartPolicy"] == "Always" {
                validateLifecycleAndProbes(container, at: path[i], &issues)
                continue
            }
            for field in ["lifecycle", "livenessProbe", "readinessProbe", "startupProbe"] where container.has(field) {
                issues.forbidden(path[i][field], "may not be set for init containers without restartPolicy=Always")
            }
            for (j, policy) in container[list: "resizePolicy"].enumerated()
            where policy["restartPolicy"] == "RestartContainer" {
                issues.invalid(
                    path[i]["resizePolicy"][j]["restartPolicy"], "RestartContainer",
                    "must not be set to 'RestartContainer' for non-sidecar initContainers")
            }
        }
    }

    private func validateEphemeralContainers(at path: FieldPath, _ issues: inout Issues) {
        let otherNames = Set(["containers", "initContainers"].flatMap { spec[list: $0] }.map { $0[text: "name"] })
        var names = otherNames
        for (i, container) in spec[list: "ephemeralContainers"].enumerated() {
            validateCommonFields(container, at: path[i], &issues)
            Self.validateImageHasNoPadding(container, at: path[i], &issues)
            validateUniqueName(container, in: &names, at: path[i], &issues)
            let target = container[text: "targetContainerName"]
            if !target.isEmpty && !otherNames.contains(target) {
                issues.notFound(path[i]["targetContainerName"], .string(target))
            }
            for field in [
                "ports", "resources", "resizePolicy", "restartPolicy", "restartPolicyRules", "livenessProbe",
                "readinessProbe", "startupProbe", "lifecycle"
            ] where container.has(field) && (field != "resources" || container[field] != [:]) {
                issues.forbidden(path[i][field], "cannot be set for an Ephemeral Container")
            }
            for (j, mount) in container[list: "volumeMounts"].enumerated() {
                for field in ["subPath", "subPathExpr"] where !mount[text: field].isEmpty {
                    issues.forbidden(
                        path[i]["volumeMounts"][j][field], "cannot be set for an Ephemeral Container")
                }
            }
        }
    }

    /// Checks that apply to every container of a pod.
    private func validateCommonFields(_ container: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.requireName(path["name"], container[text: "name"], Names.label)
        issues.requireString(container, "image", at: path)
        issues.requireOneOf(container, "terminationMessagePolicy", ["File", "FallbackToLogsOnError"], at: path)
        validatePorts(container["ports"], at: path["ports"], &issues)
        EnvironmentValidation.check(container, at: path, &issues)
        MountValidation(volumes: volumes).check(container, at: path, &issues)
        issues.requireOneOf(container, "imagePullPolicy", ["Always", "IfNotPresent", "Never"], at: path)
        ResourceValidation(claims: claims).validateContainerResources(
            container["resources"], at: path["resources"], &issues)
        RestartValidation.validateResizePolicy(
            container["resizePolicy"], ofPod: spec[text: "restartPolicy"], at: path["resizePolicy"], &issues)
        SecurityValidation.validateContainerContext(
            container["securityContext"], usesHostUsers: spec["hostUsers"] != false, at: path["securityContext"],
            &issues)
    }

    private func validateUniqueName(
        _ container: JSON, in names: inout Set<String>, at path: FieldPath, _ issues: inout Issues
    ) {
        let name = container[text: "name"]
        if !names.insert(name).inserted { issues.duplicate(path["name"], .string(name)) }
    }

    /// Checks the lifecycle hooks and probes of a regular container or a sidecar.
    private func validateLifecycleAndProbes(_ container: JSON, at path: FieldPath, _ issues: inout Issues) {
        let handlers = HandlerValidation(
            graceSeconds: spec["terminationGracePeriodSeconds"]?.int, osName: spec["os"]?["name"]?.string)
        handlers.validateLifecycle(container["lifecycle"], at: path["lifecycle"], &issues)
        for field in ["livenessProbe", "readinessProbe", "startupProbe"] {
            guard let probe = container[field], !probe.isNull else { continue }
            handlers.validateProbe(probe, at: path[field], &issues)
            if field == "readinessProbe" {
                if let seconds = probe["terminationGracePeriodSeconds"], !seconds.isNull {
                    issues.invalid(
                        path[field]["terminationGracePeriodSeconds"], seconds, "must not be set for readinessProbes")
                }
            } else if let successes = probe["successThreshold"]?.int, successes != 1 {
                issues.invalid(path[field]["successThreshold"], .int(successes), "must be 1")
            }
        }
    }

    static func validateImageHasNoPadding(_ container: JSON, at path: FieldPath, _ issues: inout Issues) {
        let image = container[text: "image"]
        if image.first?.isWhitespace == true || image.last?.isWhitespace == true {
            issues.invalid(path["image"], .string(image), "must not have leading or trailing whitespace")
        }
    }
}

// Ports.
extension ContainerValidation {
    private func validatePorts(_ ports: JSON?, at path: FieldPath, _ issues: inout Issues) {
        var names = Set<String>()
        for (i, port) in (ports?.elements ?? []).enumerated() {
            let name = port[text: "name"]
            if !name.isEmpty {
                let problems = Names.portName(name)
                issues.invalid(path[i]["name"], .string(name), problems)
                if problems.isEmpty && !names.insert(name).inserted { issues.duplicate(path[i]["name"], .string(name)) }
            }
            let number = port["containerPort"]?.int ?? 0
            if number == 0 {
                issues.required(path[i]["containerPort"])
            } else {
                issues.port(path[i]["containerPort"], .int(number))
            }
            let hostPort = port["hostPort"]?.int ?? 0
            if hostPort != 0 { issues.port(path[i]["hostPort"], .int(hostPort)) }
            issues.requireOneOf(port, "protocol", ["SCTP", "TCP", "UDP"], at: path[i])
        }
    }

    /// Checks that no two concurrent containers use the same host port.
    private func validateUniqueHostPorts(_ containers: [JSON], at path: FieldPath, _ issues: inout Issues) {
        var seen = Set<String>()
        for (i, container) in containers.enumerated() {
            for (j, port) in container[list: "ports"].enumerated() {
                guard let hostPort = port["hostPort"]?.int, hostPort != 0 else { continue }
                let key = "\(port[text: "protocol"])/\(port[text: "hostIP"])/\(hostPort)"
                if !seen.insert(key).inserted { issues.duplicate(path[i]["ports"][j]["hostPort"], .string(key)) }
            }
        }
    }
}

extension ContainerValidation {
    package struct ContainerWithPath {
        package var value: JSON
        var path: FieldPath
    }

    /// Every container of a pod with its field path: init containers, then containers, then ephemeral containers.
    package static func all(of spec: JSON, at path: FieldPath) -> [ContainerWithPath] {
        ["initContainers", "containers", "ephemeralContainers"].flatMap { list in
            spec[list: list].enumerated().map { ContainerWithPath(value: $1, path: path[list][$0]) }
        }
    }
}
