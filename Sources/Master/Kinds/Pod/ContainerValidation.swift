// Validation of containers, init containers and ephemeral containers: names, images, ports and restart settings.
// Environment, mounts, probes, resources and security have their own files. The checks are in Kubernetes' order.
import API
import Objects

package struct ContainerValidation {
    /// The pod's valid volumes by name.
    var volumes: [String: JSON]
    /// The names of the pod's resource claims.
    var claims: Set<String>
    var spec: JSON

    func checkAll(at path: FieldPath, _ issues: inout Issues) {
        containers(at: path["containers"], &issues)
        initContainers(at: path["initContainers"], &issues)
        ephemeral(at: path["ephemeralContainers"], &issues)
    }

    private func containers(at path: FieldPath, _ issues: inout Issues) {
        let containers = spec[list: "containers"]
        if containers.isEmpty { return issues.required(path) }
        var names = Set<String>()
        for (i, container) in containers.enumerated() {
            common(container, at: path[i], &issues)
            unique(container, in: &names, at: path[i], &issues)
            running(container, at: path[i], &issues)
            RestartValidation.check(container, isInit: false, at: path[i], &issues)
        }
        uniqueHostPorts(containers, at: path, &issues)
    }

    private func initContainers(at path: FieldPath, _ issues: inout Issues) {
        var names = Set(spec[list: "containers"].map { $0[text: "name"] })
        for (i, container) in spec[list: "initContainers"].enumerated() {
            common(container, at: path[i], &issues)
            RestartValidation.check(container, isInit: true, at: path[i], &issues)
            if !container[text: "name"].isEmpty { unique(container, in: &names, at: path[i], &issues) }
            uniqueHostPorts([container], at: path, &issues)
            if container["restartPolicy"] == "Always" {
                running(container, at: path[i], &issues)
                continue
            }
            for member in ["lifecycle", "livenessProbe", "readinessProbe", "startupProbe"] where container.has(member) {
                issues.forbidden(path[i][member], "may not be set for init containers without restartPolicy=Always")
            }
            for (j, policy) in container[list: "resizePolicy"].enumerated()
            where policy["restartPolicy"] == "RestartContainer" {
                issues.invalid(
                    path[i]["resizePolicy"][j]["restartPolicy"], "RestartContainer",
                    "must not be set to 'RestartContainer' for non-sidecar initContainers")
            }
        }
    }

    private func ephemeral(at path: FieldPath, _ issues: inout Issues) {
        let others = Set(["containers", "initContainers"].flatMap { spec[list: $0] }.map { $0[text: "name"] })
        var names = others
        for (i, container) in spec[list: "ephemeralContainers"].enumerated() {
            common(container, at: path[i], &issues)
            Self.padding(container, at: path[i], &issues)
            unique(container, in: &names, at: path[i], &issues)
            let target = container[text: "targetContainerName"]
            if !target.isEmpty && !others.contains(target) {
                issues.notFound(path[i]["targetContainerName"], .string(target))
            }
            for member in [
                "ports", "resources", "resizePolicy", "restartPolicy", "restartPolicyRules", "livenessProbe",
                "readinessProbe", "startupProbe", "lifecycle"
            ] where container.has(member) && container[member] != [:] {
                issues.forbidden(path[i][member], "cannot be set for an Ephemeral Container")
            }
            for (j, mount) in container[list: "volumeMounts"].enumerated() {
                for member in ["subPath", "subPathExpr"] where !mount[text: member].isEmpty {
                    issues.forbidden(
                        path[i]["volumeMounts"][j][member], "cannot be set for an Ephemeral Container")
                }
            }
        }
    }

    /// Checks that apply to every container of a pod.
    private func common(_ container: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = container[text: "name"]
        if name.isEmpty {
            issues.required(path["name"])
        } else {
            issues.invalid(path["name"], .string(name), Names.label(name))
        }
        issues.needText(container, "image", at: path)
        issues.needOneOf(container, "terminationMessagePolicy", ["File", "FallbackToLogsOnError"], at: path)
        ports(container["ports"], at: path["ports"], &issues)
        EnvironmentValidation.check(container, at: path, &issues)
        MountValidation(volumes: volumes).check(container, at: path, &issues)
        issues.needOneOf(container, "imagePullPolicy", ["Always", "IfNotPresent", "Never"], at: path)
        ResourceValidation(claims: claims).container(container["resources"], at: path["resources"], &issues)
        RestartValidation.resize(
            container["resizePolicy"], ofPod: spec[text: "restartPolicy"], at: path["resizePolicy"], &issues)
        SecurityValidation.container(
            container["securityContext"], usesHostUsers: spec["hostUsers"] != false, at: path["securityContext"],
            &issues)
    }

    private func unique(_ container: JSON, in names: inout Set<String>, at path: FieldPath, _ issues: inout Issues) {
        let name = container[text: "name"]
        if !names.insert(name).inserted { issues.duplicate(path["name"], .string(name)) }
    }

    /// Checks the lifecycle hooks and probes of a regular container or a sidecar.
    private func running(_ container: JSON, at path: FieldPath, _ issues: inout Issues) {
        let handlers = HandlerValidation(
            graceSeconds: spec["terminationGracePeriodSeconds"]?.int, system: spec["os"]?["name"]?.string)
        handlers.lifecycle(container["lifecycle"], at: path["lifecycle"], &issues)
        for member in ["livenessProbe", "readinessProbe", "startupProbe"] {
            guard let probe = container[member], !probe.isNull else { continue }
            handlers.probe(probe, at: path[member], &issues)
            if member == "readinessProbe" {
                if let seconds = probe["terminationGracePeriodSeconds"], !seconds.isNull {
                    issues.invalid(
                        path[member]["terminationGracePeriodSeconds"], seconds, "must not be set for readinessProbes")
                }
            } else if let successes = probe["successThreshold"]?.int, successes != 1 {
                issues.invalid(path[member]["successThreshold"], .int(successes), "must be 1")
            }
        }
    }

    static func padding(_ container: JSON, at path: FieldPath, _ issues: inout Issues) {
        let image = container[text: "image"]
        if image.first?.isWhitespace == true || image.last?.isWhitespace == true {
            issues.invalid(path["image"], .string(image), "must not have leading or trailing whitespace")
        }
    }
}

// Ports.
extension ContainerValidation {
    private func ports(_ ports: JSON?, at path: FieldPath, _ issues: inout Issues) {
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
            let host = port["hostPort"]?.int ?? 0
            if host != 0 { issues.port(path[i]["hostPort"], .int(host)) }
            issues.needOneOf(port, "protocol", ["SCTP", "TCP", "UDP"], at: path[i])
        }
    }

    /// Checks that no two concurrent containers use the same host port.
    private func uniqueHostPorts(_ containers: [JSON], at path: FieldPath, _ issues: inout Issues) {
        var seen = Set<String>()
        for (i, container) in containers.enumerated() {
            for (j, port) in container[list: "ports"].enumerated() {
                guard let host = port["hostPort"]?.int, host != 0 else { continue }
                let key = "\(port[text: "protocol"])/\(port[text: "hostIP"])/\(host)"
                if !seen.insert(key).inserted { issues.duplicate(path[i]["ports"][j]["hostPort"], .string(key)) }
            }
        }
    }
}

extension ContainerValidation {
    package struct Placed {
        package var value: JSON
        var path: FieldPath
    }

    /// Every container of a pod with its field path: init containers, then containers, then ephemeral containers.
    package static func all(of spec: JSON, at path: FieldPath) -> [Placed] {
        ["initContainers", "containers", "ephemeralContainers"].flatMap { list in
            spec[list: list].enumerated().map { Placed(value: $1, path: path[list][$0]) }
        }
    }
}
