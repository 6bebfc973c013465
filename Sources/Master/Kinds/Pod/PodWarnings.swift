// Warnings about pod or template settings that are valid but probably unintended, with Kubernetes' messages. The
// warnings about volumes are in `VolumeWarnings.swift`.
import API
import Objects

struct PodWarnings {
    private let spec: JSON
    private let annotations: [String: String]
    private let root: FieldPath
    private var path: FieldPath { root["spec"] }
    private let isTemplate: Bool

    /// The warnings for a pod, or for a workload's template at `root`.
    static func of(_ pod: JSON, at root: FieldPath) -> [String] {
        let warnings = PodWarnings(pod, at: root)
        return warnings.nodes() + warnings.oldAnnotations() + VolumeWarnings.of(warnings.spec, at: warnings.path)
            + warnings.lists() + warnings.overhead() + warnings.containers() + warnings.ports() + warnings.rest()
    }

    private init(_ pod: JSON, at root: FieldPath) {
        spec = pod["spec"] ?? [:]
        annotations = pod.annotations
        self.root = root
        isTemplate = root != .root
    }

    /// The warnings for a workload's template, if it is new or changed.
    static func ofTemplate(_ write: WriteRequest, at member: String = "spec.template") -> [String] {
        let place = member.split(separator: ".").map(String.init)
        let template = write.object.value(at: place)
        guard let template, template != write.old?.value(at: place) else { return [] }
        return of(template, at: FieldPath(member))
    }

    /// Warns if a new object's name is not a DNS label. `use` says where the name is used, for the message.
    static func ofName(_ write: WriteRequest, use: String) -> [String] {
        let problems = write.old == nil ? Names.label(write.object.name) : []
        if problems.isEmpty { return [] }
        let text = "which can result in surprising behavior; a DNS label is recommended"
        return ["metadata.name: this is used in \(use), \(text): [\(problems.joined(separator: " "))]"]
    }

    private func annotation(_ key: String) -> String { root["metadata"]["annotations"].key(key).text }

    private func oldAnnotations() -> [String] {
        [
            ("scheduler.alpha.kubernetes.io/critical-pod", "v1.16+", "priorityClassName"),
            ("security.alpha.kubernetes.io/sysctls", "v1.11+", "sysctls"),
            ("security.alpha.kubernetes.io/unsafe-sysctls", "v1.11+", "sysctls")
        ].compactMap { key, since, field in
            guard annotations[key] != nil else { return nil }
            return "\(annotation(key)): non-functional in \(since); use the \"\(field)\" field instead"
        }
    }

    private func lists() -> [String] {
        var warnings: [String] = []
        for (list, member, what) in [("hostAliases", "ip", "ip"), ("imagePullSecrets", "name", "name")] {
            var seen = Set<String>()
            for (i, item) in spec[list: list].enumerated() where !seen.insert(item[text: member]).inserted {
                let value = Go.quote(item[text: member])
                warnings.append("\(path[list][i][member].text): duplicate \(what) \(value)")
            }
        }
        for (i, secret) in spec[list: "imagePullSecrets"].enumerated() where secret[text: "name"].isEmpty {
            warnings.append("\(path["imagePullSecrets"][i]["name"].text): invalid empty name \"\"")
        }
        return warnings
    }

    private func overhead() -> [String] {
        fractions(spec["overhead"], ["memory", "ephemeral-storage"], path["overhead"])
    }

    private func fractions(_ amounts: JSON?, _ names: [String], _ path: FieldPath) -> [String] {
        names.compactMap { name in
            guard let value = Quantity(amounts?[name]), !value.isWhole else { return nil }
            let place = path.key(name).text
            return "\(place): fractional byte value \(Go.quote(value.text)) is invalid, must be an integer"
        }
    }

    private func containers() -> [String] {
        var warnings = profile(PodAnnotationValidation.seccompPod, spec["securityContext"])
        for container in ContainerValidation.all(of: spec, at: path) {
            let context = container.value["securityContext"]
            let name = container.value[text: "name"]
            warnings += profile(PodAnnotationValidation.seccompContainer + name, context)
            if isTemplate && context?["appArmorProfile"] == nil { warnings += appArmor(name) }
            for name in ["memory", "ephemeral-storage"] {
                for list in ["limits", "requests"] {
                    warnings += fractions(
                        container.value["resources", list], [name], container.path["resources"][list])
                }
            }
            warnings += environment(container.value[list: "env"], at: container.path["env"])
        }
        return warnings
    }

    private func profile(_ key: String, _ context: JSON?) -> [String] {
        guard annotations[key] != nil, context?["seccompProfile"] == nil else { return [] }
        return ["\(annotation(key)): non-functional in v1.27+; use the \"seccompProfile\" field instead"]
    }

    private func appArmor(_ container: String) -> [String] {
        guard let value = annotations[AppArmorAnnotation.prefix + container] else { return [] }
        let ofPod = spec["securityContext", "appArmorProfile"]
        if ofPod != nil && ofPod == AppArmorAnnotation.profile(value) { return [] }
        return [AppArmorAnnotation.warning(container, at: root)]
    }

    /// Warns about variables that are defined twice, unless the later value extends the earlier one through `$(NAME)`.
    private func environment(_ variables: [JSON], at path: FieldPath) -> [String] {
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
        var place: String
        var address: String
        var hostPort: Int64
    }

    private func ports() -> [String] {
        var warnings: [String] = []
        var known: [String: [Port]] = [:]
        var names: [String: String] = [:]
        var doubles: [String] = []
        for container in ContainerValidation.all(of: spec, at: path) {
            for (i, port) in container.value[list: "ports"].enumerated() {
                let key = "\(port["containerPort"]?.int ?? 0)/\(port[text: "protocol"])"
                let this = Port(
                    place: container.path["ports"][i].text, address: port[text: "hostIP"],
                    hostPort: port["hostPort"]?.int ?? 0)
                if !this.address.isEmpty && this.hostPort == 0 {
                    warnings.append("\(this.place): hostIP set without hostPort: \(Self.goText(port))")
                }
                warnings += known[key, default: []].compactMap { Self.clash(this, $0) }
                known[key, default: []].append(this)
                let name = port[text: "name"]
                if name.isEmpty { continue }
                if let first = names[name] {
                    doubles.append(
                        "\(this.place): duplicate port name \(Go.quote(name)) with \(first), services and probes "
                            + "that select ports by name will use \(first)")
                } else {
                    names[name] = this.place
                }
            }
        }
        return warnings + doubles
    }

    private static func clash(_ this: Port, _ other: Port) -> String? {
        let kind: String
        if this.address == other.address && this.hostPort == other.hostPort {
            kind = "duplicate"
        } else if this.hostPort == 0 || other.hostPort == 0 {
            kind = "overlapping"
        } else if this.hostPort == other.hostPort && this.address.isEmpty != other.address.isEmpty {
            kind = "dangerously ambiguous"
        } else {
            return nil
        }
        return "\(this.place): \(kind) port definition with \(other.place)"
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
    private static let oldLabels: [String: String] = [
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

    private func nodes() -> [String] {
        var warnings: [String] = (spec["nodeSelector"]?.stringMap.keys.sorted() ?? []).compactMap { label in
            Self.oldLabels[label].map { "\(path["nodeSelector"].key(label).text): \($0)" }
        }
        let affinity = spec["affinity", "nodeAffinity"]
        let here = path["affinity"]["nodeAffinity"]
        for (i, term) in (affinity?[Self.required]?[list: "nodeSelectorTerms"] ?? []).enumerated() {
            warnings += Self.term(term, isPreferred: false, at: here[Self.required]["nodeSelectorTerms"][i])
        }
        for (i, weighted) in (affinity?[list: Self.preferred] ?? []).enumerated() {
            let place = here[Self.preferred][i]["preference"]
            warnings += Self.term(weighted["preference"] ?? [:], isPreferred: true, at: place)
        }
        for (i, constraint) in spec[list: "topologySpreadConstraints"].enumerated() {
            let place = path["topologySpreadConstraints"][i]
            let key = constraint[text: "topologyKey"]
            if let old = Self.oldLabels[key] { warnings.append("\(place["topologyKey"].text): \(key) is \(old)") }
            if !constraint.has("labelSelector") { warnings.append(Self.nobody(place)) }
        }
        return warnings
    }

    /// The warnings for a node selector term. In preferred terms they include invalid values, which validation accepts.
    private static func term(_ term: JSON, isPreferred: Bool, at path: FieldPath) -> [String] {
        term[list: "matchExpressions"].enumerated().flatMap { i, expression in
            let place = path["matchExpressions"][i]
            let key = expression[text: "key"]
            var warnings = oldLabels[key].map { ["\(place["key"].text): \(key) is \($0)"] } ?? []
            guard isPreferred else { return warnings }
            for (j, value) in expression[list: "values"].enumerated() {
                let text = value.string ?? ""
                for problem in Names.labelValue(text) {
                    warnings.append("\(place["values"][j].text): \(text) is invalid, \(problem)")
                }
            }
            return warnings
        }
    }

    private static func nobody(_ place: FieldPath) -> String {
        "\(place["labelSelector"].text): a null labelSelector results in matching no pod"
    }

    private func rest() -> [String] {
        var warnings: [String] = []
        if let seconds = spec["terminationGracePeriodSeconds"]?.int, seconds < 0 {
            let place = path["terminationGracePeriodSeconds"].text
            warnings.append("\(place): must be >= 0; negative values are invalid and will be treated as 1")
        }
        for member in ["podAffinity", "podAntiAffinity"] {
            let terms = spec["affinity", member]
            let here = path["affinity"][member]
            for (i, term) in (terms?[list: Self.required] ?? []).enumerated() where !term.has("labelSelector") {
                warnings.append(Self.nobody(here[Self.required][i]))
            }
            for (i, weighted) in (terms?[list: Self.preferred] ?? []).enumerated()
            where weighted["podAffinityTerm"]?.has("labelSelector") != true {
                warnings.append(Self.nobody(here[Self.preferred][i]["podAffinityTerm"]))
            }
        }
        for (i, server) in (spec["dnsConfig"]?[list: "nameservers"] ?? []).enumerated() {
            warnings += Self.address(server.string ?? "", at: path["dnsConfig"]["nameservers"][i])
        }
        for (i, alias) in spec[list: "hostAliases"].enumerated() {
            warnings += Self.address(alias[text: "ip"], at: path["hostAliases"][i]["ip"])
        }
        return warnings
    }

    private static func address(_ text: String, at path: FieldPath) -> [String] {
        guard let address = IPAddress(text), !address.isV4, address.description != text else { return [] }
        let canonical = Go.quote(address.description)
        return ["\(path.text): IPv6 address \(Go.quote(text)) should be in RFC 5952 canonical format (\(canonical))"]
    }
}
