// Warnings about pod or template settings that are valid but probably unintended, with Kubernetes' messages. The
// warnings about volumes are in `VolumeWarnings.swift`.
import API
import Objects

struct PodWarnings {
    private let spec: JSON
    private let annotations: [String: String]
    /// The field path of the template, or the empty path `.root` for a pod.
    private let root: FieldPath
    private var path: FieldPath { root["spec"] }
    private let isTemplate: Bool

    /// The warnings for a pod, or for a workload's template at `root`.
    static func forPod(_ pod: JSON, at root: FieldPath) -> [String] {
        let warnings = PodWarnings(pod, at: root)
        return warnings.nodeSelectionWarnings() + warnings.deprecatedAnnotationWarnings()
            + VolumeWarnings.forPodSpec(warnings.spec, at: warnings.path)
            + warnings.listEntryWarnings() + warnings.overheadWarnings() + warnings.containerWarnings()
            + warnings.portWarnings() + warnings.otherWarnings()
    }

    private init(_ pod: JSON, at root: FieldPath) {
        spec = pod["spec"] ?? [:]
        annotations = pod.annotations
        self.root = root
        isTemplate = root != .root
    }

    /// The warnings for a workload's template, if it is new or changed.
    static func forTemplate(_ write: WriteRequest, at templatePath: String = "spec.template") -> [String] {
        let keys = templatePath.split(separator: ".").map(String.init)
        let template = write.object.value(at: keys)
        let isChanged: Bool = template != write.old?.value(at: keys) || write.object.generation != write.old?.generation
        guard let template, isChanged else { return [] }
        return forPod(template, at: FieldPath(templatePath))
    }

    /// Warns if a new object's name is not a DNS label. `use` says where the name is used, for the message.
    static func forName(_ write: WriteRequest, use: String) -> [String] {
        let problems = write.old == nil ? Names.label(write.object.name) : []
        if problems.isEmpty { return [] }
        let detail = "which can result in surprising behavior; a DNS label is recommended"
        return ["metadata.name: this is used in \(use), \(detail): [\(problems.joined(separator: " "))]"]
    }

    private func annotationPath(_ key: String) -> String { root["metadata"]["annotations"].key(key).text }

    private func deprecatedAnnotationWarnings() -> [String] {
        [
            ("scheduler.alpha.kubernetes.io/critical-pod", "v1.16+", "priorityClassName"),
            ("security.alpha.kubernetes.io/sysctls", "v1.11+", "sysctls"),
            ("security.alpha.kubernetes.io/unsafe-sysctls", "v1.11+", "sysctls")
        ].compactMap { key, since, field in
            guard annotations[key] != nil else { return nil }
            return "\(annotationPath(key)): non-functional in \(since); use the \"\(field)\" field instead"
        }
    }

    private func listEntryWarnings() -> [String] {
        var warnings: [String] = []
        for (list, field) in [("hostAliases", "ip"), ("imagePullSecrets", "name")] {
            var seen = Set<String>()
            for (i, item) in spec[list: list].enumerated() where !seen.insert(item[text: field]).inserted {
                let value = Go.quote(item[text: field])
                warnings.append("\(path[list][i][field].text): duplicate \(field) \(value)")
            }
        }
        for (i, secret) in spec[list: "imagePullSecrets"].enumerated() where secret[text: "name"].isEmpty {
            warnings.append("\(path["imagePullSecrets"][i]["name"].text): invalid empty name \"\"")
        }
        return warnings
    }

    private func overheadWarnings() -> [String] {
        fractionalByteWarnings(spec["overhead"], ["memory", "ephemeral-storage"], path["overhead"])
    }

    private func fractionalByteWarnings(_ amounts: JSON?, _ names: [String], _ path: FieldPath) -> [String] {
        names.compactMap { name in
            guard let value = Quantity(amounts?[name]), !value.isWhole else { return nil }
            let pathText = path.key(name).text
            return "\(pathText): fractional byte value \(Go.quote(value.text)) is invalid, must be an integer"
        }
    }

    private func containerWarnings() -> [String] {
        var warnings = seccompWarnings(PodAnnotationValidation.seccompPod, spec["securityContext"])
        for container in ContainerValidation.all(of: spec, at: path) {
            let context = container.value["securityContext"]
            let name = container.value[text: "name"]
            warnings += seccompWarnings(PodAnnotationValidation.seccompContainer + name, context)
            if isTemplate && context?["appArmorProfile"] == nil { warnings += appArmorWarnings(name) }
            for name in ["memory", "ephemeral-storage"] {
                for list in ["limits", "requests"] {
                    warnings += fractionalByteWarnings(
                        container.value["resources", list], [name], container.path["resources"][list])
                }
            }
            warnings += environmentWarnings(container.value[list: "env"], at: container.path["env"])
        }
        return warnings
    }

    /// Warns about the seccomp annotation `key`, unless the security context has the field that replaced it.
    private func seccompWarnings(_ key: String, _ context: JSON?) -> [String] {
        guard annotations[key] != nil, context?["seccompProfile"] == nil else { return [] }
        return ["\(annotationPath(key)): non-functional in v1.27+; use the \"seccompProfile\" field instead"]
    }

    private func appArmorWarnings(_ container: String) -> [String] {
        guard let value = annotations[AppArmorAnnotation.prefix + container] else { return [] }
        let podProfile = spec["securityContext", "appArmorProfile"]
        if podProfile != nil && podProfile == AppArmorAnnotation.profile(value) { return [] }
        return [AppArmorAnnotation.warning(container, at: root)]
    }

    /// Warns about variables that are defined twice, unless the later value extends the earlier one through `$(NAME)`.
    private func environmentWarnings(_ variables: [JSON], at path: FieldPath) -> [String] {
        var seen = Set<String>()
        return variables.enumerated().compactMap { i, variable in
            let name = variable[text: "name"]
            if seen.insert(name).inserted { return nil }
            let value = variable[text: "value"]
            let isExtended = !variable.has("valueFrom") && value != "$(\(name))" && value.contains("$(\(name))")
            if isExtended { return nil }
            return
                "\(path[i].text): hides previous definition of \(Go.quote(name)), which may be dropped when using apply"
        }
    }
}

// Ports.
extension PodWarnings {
    private struct Port {
        var pathText: String
        /// The `hostIP`; empty if it is not set.
        var address: String
        /// 0 if it is not set.
        var hostPort: Int64
    }

    private func portWarnings() -> [String] {
        var warnings: [String] = []
        var portsByNumber: [String: [Port]] = [:]
        var firstPathByName: [String: String] = [:]
        var duplicateNameWarnings: [String] = []
        for container in ContainerValidation.all(of: spec, at: path) {
            for (i, port) in container.value[list: "ports"].enumerated() {
                let key = "\(port["containerPort"]?.int ?? 0)/\(port[text: "protocol"])"
                let current = Port(
                    pathText: container.path["ports"][i].text, address: port[text: "hostIP"],
                    hostPort: port["hostPort"]?.int ?? 0)
                if !current.address.isEmpty && current.hostPort == 0 {
                    warnings.append("\(current.pathText): hostIP set without hostPort: \(Self.goText(port))")
                }
                warnings += portsByNumber[key, default: []].compactMap { Self.conflictWarning(current, $0) }
                portsByNumber[key, default: []].append(current)
                let name = port[text: "name"]
                if name.isEmpty { continue }
                if let first = firstPathByName[name] {
                    duplicateNameWarnings.append(
                        "\(current.pathText): duplicate port name \(Go.quote(name)) with \(first), services and probes "
                            + "that select ports by name will use \(first)")
                } else {
                    firstPathByName[name] = current.pathText
                }
            }
        }
        return warnings + duplicateNameWarnings
    }

    /// Compares two ports that have the same `containerPort` and protocol.
    private static func conflictWarning(_ current: Port, _ other: Port) -> String? {
        let kind: String
        if current.address == other.address && current.hostPort == other.hostPort {
            kind = "duplicate"
        } else if current.hostPort == 0 || other.hostPort == 0 {
            kind = "overlapping"
        } else if current.hostPort == other.hostPort && current.address.isEmpty != other.address.isEmpty {
            kind = "dangerously ambiguous"
        } else {
            return nil
        }
        return "\(current.pathText): \(kind) port definition with \(other.pathText)"
    }

    /// A port as Go's `%+v` prints upstream's struct.
    private static func goText(_ port: JSON) -> String {
        "{Name:\(port[text: "name"]) HostPort:0 ContainerPort:\(port["containerPort"]?.int ?? 0) "
            + "Protocol:\(port[text: "protocol"]) HostIP:\(port[text: "hostIP"])}"
    }
}

// Warnings about node selection, affinity and other settings.
extension PodWarnings {
    private static let required = "requiredDuringSchedulingIgnoredDuringExecution"
    private static let preferred = "preferredDuringSchedulingIgnoredDuringExecution"
    static let deprecatedLabels: [String: String] = [
        "beta.kubernetes.io/arch": #"deprecated since v1.14; use "kubernetes.io/arch" instead"#,
        "beta.kubernetes.io/os": #"deprecated since v1.14; use "kubernetes.io/os" instead"#,
        "failure-domain.beta.kubernetes.io/region":
            #"deprecated since v1.17; use "topology.kubernetes.io/region" instead"#,
        "failure-domain.beta.kubernetes.io/zone":
            #"deprecated since v1.17; use "topology.kubernetes.io/zone" instead"#,
        "beta.kubernetes.io/instance-type":
            #"deprecated since v1.17; use "node.kubernetes.io/instance-type" instead"#,
        "app.kubernetes.io/created-by": "deprecated since v1.9",
        "scheduler.alpha.kubernetes.io/preferAvoidPods":
            "deprecated since v1.22; use Taints and Tolerations instead",
        "node-role.kubernetes.io/master": #"use "node-role.kubernetes.io/control-plane" instead"#
    ]

    private func nodeSelectionWarnings() -> [String] {
        var warnings: [String] = (spec["nodeSelector"]?.stringMap.keys.sorted() ?? []).compactMap { label in
            Self.deprecatedLabels[label].map { "\(path["nodeSelector"].key(label).text): \($0)" }
        }
        let affinity = spec["affinity", "nodeAffinity"]
        let nodeAffinityPath = path["affinity"]["nodeAffinity"]
        for (i, term) in (affinity?[Self.required]?[list: "nodeSelectorTerms"] ?? []).enumerated() {
            warnings += Self.termWarnings(
                term, isPreferred: false, at: nodeAffinityPath[Self.required]["nodeSelectorTerms"][i])
        }
        for (i, weighted) in (affinity?[list: Self.preferred] ?? []).enumerated() {
            let preferencePath = nodeAffinityPath[Self.preferred][i]["preference"]
            warnings += Self.termWarnings(weighted["preference"] ?? [:], isPreferred: true, at: preferencePath)
        }
        for (i, constraint) in spec[list: "topologySpreadConstraints"].enumerated() {
            let constraintPath = path["topologySpreadConstraints"][i]
            let key = constraint[text: "topologyKey"]
            if let deprecation = Self.deprecatedLabels[key] {
                warnings.append("\(constraintPath["topologyKey"].text): \(key) is \(deprecation)")
            }
            if !constraint.has("labelSelector") { warnings.append(Self.nullSelectorWarning(constraintPath)) }
        }
        return warnings
    }

    /// The warnings for a node selector term. In preferred terms they include invalid values, which validation accepts.
    static func termWarnings(_ term: JSON, isPreferred: Bool, at path: FieldPath) -> [String] {
        term[list: "matchExpressions"].enumerated().flatMap { i, expression in
            let requirementPath = path["matchExpressions"][i]
            let key = expression[text: "key"]
            var warnings = deprecatedLabels[key].map { ["\(requirementPath["key"].text): \(key) is \($0)"] } ?? []
            guard isPreferred else { return warnings }
            for (j, value) in expression[list: "values"].enumerated() {
                let text = value.string ?? ""
                for problem in Names.labelValue(text) {
                    warnings.append("\(requirementPath["values"][j].text): \(text) is invalid, \(problem)")
                }
            }
            return warnings
        }
    }

    private static func nullSelectorWarning(_ termPath: FieldPath) -> String {
        "\(termPath["labelSelector"].text): a null labelSelector results in matching no pod"
    }

    private func otherWarnings() -> [String] {
        var warnings: [String] = []
        if let seconds = spec["terminationGracePeriodSeconds"]?.int, seconds < 0 {
            let gracePeriodPath = path["terminationGracePeriodSeconds"].text
            warnings.append("\(gracePeriodPath): must be >= 0; negative values are invalid and will be treated as 1")
        }
        for field in ["podAffinity", "podAntiAffinity"] {
            let terms = spec["affinity", field]
            let affinityPath = path["affinity"][field]
            for (i, term) in (terms?[list: Self.required] ?? []).enumerated() where !term.has("labelSelector") {
                warnings.append(Self.nullSelectorWarning(affinityPath[Self.required][i]))
            }
            for (i, weighted) in (terms?[list: Self.preferred] ?? []).enumerated()
            where weighted["podAffinityTerm"]?.has("labelSelector") != true {
                warnings.append(Self.nullSelectorWarning(affinityPath[Self.preferred][i]["podAffinityTerm"]))
            }
        }
        for (i, server) in (spec["dnsConfig"]?[list: "nameservers"] ?? []).enumerated() {
            warnings += AddressRules.warnings(server.string ?? "", at: path["dnsConfig"]["nameservers"][i])
        }
        for (i, alias) in spec[list: "hostAliases"].enumerated() {
            warnings += AddressRules.warnings(alias[text: "ip"], at: path["hostAliases"][i]["ip"])
        }
        return warnings
    }
}
