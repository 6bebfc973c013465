// Validates a pod update. It may change images and the deadline, add tolerations and remove scheduling gates. While the
// pod is gated, it may also narrow the choice of nodes. Resizes and status updates have their own files.
import API
import Objects

enum PodUpdateValidation {
    private static let text =
        "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,"
        + "`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),"
        + "`spec.terminationGracePeriodSeconds` "
        + "(allow it to be set to 1 if it was previously negative)"

    static func check(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        annotations(new, old, &issues)
        let spec = new["spec"] ?? [:]
        let before = old["spec"] ?? [:]
        if spec == before { return }
        whole(new, old, &issues)
        for member in ["containers", "initContainers"] {
            let path = FieldPath("spec")[member]
            if spec[list: member].count != before[list: member].count {
                return issues.forbidden(path, "pod updates may not add or remove containers")
            }
            for (i, container) in spec[list: member].enumerated() {
                issues.needText(container, "image", at: path[i])
                ContainerValidation.padding(container, at: path[i], &issues)
            }
        }
        guard deadline(spec["activeDeadlineSeconds"]?.int, before["activeDeadlineSeconds"]?.int, &issues) else {
            return
        }
        tolerations(spec["tolerations"], before["tolerations"], &issues)
        gates(spec[list: "schedulingGates"], before[list: "schedulingGates"], &issues)
        let isGated = !before[list: "schedulingGates"].isEmpty
        if isGated { nodes(spec, before, &issues) }
        if masked(spec, from: before, isGated: isGated) != before { issues.forbidden("spec", text + "\n") }
    }

    /// Checks the new pod as a whole, and ignores faults that the old one had too.
    static func whole(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        var found = Issues()
        PodSpecValidation.pod(new, &found)
        if found.isEmpty { return }
        var before = Issues()
        PodSpecValidation.pod(old, &before)
        issues.add(found.except(before).list)
    }

    /// Rejects changes of the annotations that the kubelet and the server interpret.
    static func annotations(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        let (now, before) = (new.annotations, old.annotations)
        if now == before { return }
        let mirror = ComponentPod.mirror
        for key in Set(now.keys).union(before.keys).sorted() where now[key] != before[key] {
            let path = FieldPath("metadata.annotations").key(key)
            let verb = before[key] == nil ? "add" : "remove or update"
            if key.hasPrefix(AppArmorAnnotation.prefix) {
                issues.forbidden(path, "may not \(verb) AppArmor annotations")
            }
            if key == mirror { issues.forbidden(path, "may not \(verb) mirror pod annotation") }
        }
        PodAnnotationValidation.check(new, at: "metadata.annotations", &issues)
    }

    private static func deadline(_ new: Int64?, _ old: Int64?, _ issues: inout Issues) -> Bool {
        let path: FieldPath = "spec.activeDeadlineSeconds"
        guard let new else {
            if old != nil { issues.invalid(path, .null, "must not update from a positive integer to nil value") }
            return true
        }
        if new < 0 || new > 2_147_483_647 {
            issues.invalid(path, .int(new), "must be between 0 and 2147483647, inclusive")
            return false
        }
        guard let old, old < new else { return true }
        issues.invalid(path, .int(new), "must be less than or equal to previous value")
        return false
    }

    private static func tolerations(_ new: JSON?, _ old: JSON?, _ issues: inout Issues) {
        func bare(_ toleration: JSON) -> JSON {
            var copy = toleration
            copy["tolerationSeconds"] = nil
            return copy
        }
        let wanted = Set((new?.elements ?? []).map(bare))
        if !(old?.elements ?? []).allSatisfy({ wanted.contains(bare($0)) }) {
            let text = "existing toleration can not be modified except its tolerationSeconds"
            return issues.forbidden("spec.tolerations", text)
        }
        TolerationValidation.check(new, at: "spec.tolerations", &issues)
    }

    private static func gates(_ new: [JSON], _ old: [JSON], _ issues: inout Issues) {
        let had = Set(old.map { $0[text: "name"] })
        for (i, gate) in new.enumerated() where !had.contains(gate[text: "name"]) {
            issues.forbidden(
                FieldPath("spec.schedulingGates")[i]["name"],
                "only deletion is allowed, but found new scheduling gate '\(gate[text: "name"])'")
        }
    }

    /// The new spec with the old values of all fields that may change.
    private static func masked(_ new: JSON, from old: JSON, isGated: Bool) -> JSON {
        var spec = new
        for member in ["containers", "initContainers"] {
            guard var containers = spec[member]?.array, let had = old[member]?.array, containers.count == had.count
            else { continue }
            for i in containers.indices { containers[i]["image"] = had[i]["image"] }
            spec[member] = .array(containers)
        }
        for member in ["activeDeadlineSeconds", "tolerations", "schedulingGates"] { spec[member] = old[member] }
        if let period = old["terminationGracePeriodSeconds"]?.int, period < 0,
            spec["terminationGracePeriodSeconds"]?.int == 1
        {
            spec["terminationGracePeriodSeconds"] = .int(period)
        }
        guard isGated else { return spec }
        spec["nodeSelector"] = old["nodeSelector"]
        spec.setValue(old["affinity", "nodeAffinity"], at: ["affinity", "nodeAffinity"])
        if spec["affinity"] == [:] { spec["affinity"] = old["affinity"] }
        return spec
    }
}

// Changes to a pod that still has scheduling gates: its node selector and node affinity may only become stricter.
extension PodUpdateValidation {
    private static let required = "requiredDuringSchedulingIgnoredDuringExecution"

    private static func nodes(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        let selector = new["nodeSelector"]
        if !(old["nodeSelector"]?.object ?? [:]).allSatisfy({ selector?[$0.key] == $0.value }) {
            let text = "only additions to spec.nodeSelector are allowed (no mutations or deletions)"
            issues.invalid("spec.nodeSelector", selector, text)
        }
        let path = FieldPath("spec.affinity.nodeAffinity")[required]["nodeSelectorTerms"]
        let before = old["affinity", "nodeAffinity", required]?[list: "nodeSelectorTerms"] ?? []
        let terms = new["affinity", "nodeAffinity", required]?[list: "nodeSelectorTerms"] ?? []
        if before.isEmpty { return }
        if before.count != terms.count {
            let text = "no additions/deletions to non-empty NodeSelectorTerms list are allowed"
            return issues.invalid(path, .array(terms.map(printed)), text)
        }
        for (i, term) in terms.enumerated() where !adds(term, to: before[i]) {
            issues.invalid(path[i], printed(term), "only additions are allowed (no mutations or deletions)")
        }
    }

    private static func printed(_ term: JSON) -> JSON { term.printed(["matchExpressions", "matchFields"]) }

    /// Whether the new term only appends requirements to the old one. An empty term matches no node and must stay
    /// empty.
    private static func adds(_ new: JSON, to old: JSON) -> Bool {
        let lists = ["matchExpressions", "matchFields"]
        if lists.allSatisfy({ old[list: $0].isEmpty }) { return lists.allSatisfy { new[list: $0].isEmpty } }
        return lists.allSatisfy { new[list: $0].starts(with: old[list: $0]) }
    }
}
