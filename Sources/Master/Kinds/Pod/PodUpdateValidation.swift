// Validates a pod update. It may change images and the deadline, add tolerations and remove scheduling gates. While the
// pod is gated, it may also narrow the choice of nodes. Resizes and status updates have their own files.
import API
import Objects

enum PodUpdateValidation {
    private static let forbiddenChangeDetail =
        "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,"
        + "`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),"
        + "`spec.terminationGracePeriodSeconds` "
        + "(allow it to be set to 1 if it was previously negative)"

    static func check(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        validateAnnotationsUpdate(new, old, &issues)
        let spec = new["spec"] ?? [:]
        let oldSpec = old["spec"] ?? [:]
        if spec == oldSpec { return }
        validateUpdatedPod(new, old, &issues)
        for field in ["containers", "initContainers"] {
            let path = FieldPath("spec")[field]
            if spec[list: field].count != oldSpec[list: field].count {
                return issues.forbidden(path, "pod updates may not add or remove containers")
            }
            for (i, container) in spec[list: field].enumerated() {
                issues.requireString(container, "image", at: path[i])
                ContainerValidation.validateImageHasNoPadding(container, at: path[i], &issues)
            }
        }
        guard validateDeadlineUpdate(spec["activeDeadlineSeconds"]?.int, oldSpec["activeDeadlineSeconds"]?.int, &issues)
        else {
            return
        }
        validateTolerationsUpdate(spec["tolerations"], oldSpec["tolerations"], &issues)
        validateSchedulingGatesUpdate(spec[list: "schedulingGates"], oldSpec[list: "schedulingGates"], &issues)
        let isGated = !oldSpec[list: "schedulingGates"].isEmpty
        if isGated { validateNodeSelectionUpdate(spec, oldSpec, &issues) }
        // With the permitted changes undone, any remaining difference is forbidden.
        if revertingMutableFields(spec, from: oldSpec, isGated: isGated) != oldSpec {
            issues.forbidden("spec", forbiddenChangeDetail + "\n")
        }
    }

    /// Checks the new pod as a whole, and ignores faults that the old one had too.
    static func validateUpdatedPod(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        var newIssues = Issues()
        PodSpecValidation.validatePod(new, &newIssues)
        if newIssues.isEmpty { return }
        var oldIssues = Issues()
        PodSpecValidation.validatePod(old, &oldIssues)
        issues.add(newIssues.except(oldIssues).list)
    }

    /// Rejects changes of the annotations that the kubelet and the server interpret.
    static func validateAnnotationsUpdate(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        let (newAnnotations, oldAnnotations) = (new.annotations, old.annotations)
        if newAnnotations == oldAnnotations { return }
        let mirror = ComponentPod.mirror
        for key in Set(newAnnotations.keys).union(oldAnnotations.keys).sorted()
        where newAnnotations[key] != oldAnnotations[key] {
            let path = FieldPath("metadata.annotations").key(key)
            let verb = oldAnnotations[key] == nil ? "add" : "remove or update"
            if key.hasPrefix(AppArmorAnnotation.prefix) {
                issues.forbidden(path, "may not \(verb) AppArmor annotations")
            }
            if key == mirror { issues.forbidden(path, "may not \(verb) mirror pod annotation") }
        }
        PodAnnotationValidation.check(new, at: "metadata.annotations", &issues)
    }

    /// `activeDeadlineSeconds` may be set or lowered. Returns false if validation of the update should stop.
    private static func validateDeadlineUpdate(_ new: Int64?, _ old: Int64?, _ issues: inout Issues) -> Bool {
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

    private static func validateTolerationsUpdate(_ new: JSON?, _ old: JSON?, _ issues: inout Issues) {
        func withoutSeconds(_ toleration: JSON) -> JSON {
            var copy = toleration
            copy["tolerationSeconds"] = nil
            return copy
        }
        let newTolerations = Set((new?.elements ?? []).map(withoutSeconds))
        if !(old?.elements ?? []).allSatisfy({ newTolerations.contains(withoutSeconds($0)) }) {
            let detail = "existing toleration can not be modified except its tolerationSeconds"
            return issues.forbidden("spec.tolerations", detail)
        }
        TolerationValidation.check(new, at: "spec.tolerations", &issues)
    }

    private static func validateSchedulingGatesUpdate(_ new: [JSON], _ old: [JSON], _ issues: inout Issues) {
        let oldNames = Set(old.map { $0[text: "name"] })
        for (i, gate) in new.enumerated() where !oldNames.contains(gate[text: "name"]) {
            issues.forbidden(
                FieldPath("spec.schedulingGates")[i]["name"],
                "only deletion is allowed, but found new scheduling gate '\(gate[text: "name"])'")
        }
    }

    /// The new spec with the old values of all fields that may change.
    private static func revertingMutableFields(_ new: JSON, from old: JSON, isGated: Bool) -> JSON {
        var spec = new
        for field in ["containers", "initContainers"] {
            guard var containers = spec[field]?.array, let oldContainers = old[field]?.array,
                containers.count == oldContainers.count
            else { continue }
            for i in containers.indices { containers[i]["image"] = oldContainers[i]["image"] }
            spec[field] = .array(containers)
        }
        for field in ["activeDeadlineSeconds", "tolerations", "schedulingGates"] { spec[field] = old[field] }
        if let period = old["terminationGracePeriodSeconds"]?.int, period < 0,
            spec["terminationGracePeriodSeconds"]?.int == 1
        {
            spec["terminationGracePeriodSeconds"] = .int(period)
        }
        guard isGated else { return spec }
        spec["nodeSelector"] = old["nodeSelector"]
        if new["affinity", "nodeAffinity"] != old["affinity", "nodeAffinity"] {
            spec["affinity"] = AffinityValidation.replacingNodeAffinity(of: new["affinity"], from: old["affinity"])
        }
        return spec
    }
}

// Changes to a pod that still has scheduling gates: its node selector and node affinity may only become stricter.
extension PodUpdateValidation {
    private static let required = "requiredDuringSchedulingIgnoredDuringExecution"

    private static func validateNodeSelectionUpdate(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        let selector = new["nodeSelector"]
        if !(old["nodeSelector"]?.object ?? [:]).allSatisfy({ selector?[$0.key] == $0.value }) {
            let detail = "only additions to spec.nodeSelector are allowed (no mutations or deletions)"
            issues.invalid("spec.nodeSelector", selector, detail)
        }
        let path = FieldPath("spec.affinity.nodeAffinity")[required]["nodeSelectorTerms"]
        let oldTerms = old["affinity", "nodeAffinity", required]?[list: "nodeSelectorTerms"] ?? []
        let terms = new["affinity", "nodeAffinity", required]?[list: "nodeSelectorTerms"] ?? []
        if oldTerms.isEmpty { return }
        if oldTerms.count != terms.count {
            let detail = "no additions/deletions to non-empty NodeSelectorTerms list are allowed"
            return issues.invalid(path, .array(terms.map(printed)), detail)
        }
        for (i, term) in terms.enumerated() where !onlyAddsRequirements(term, to: oldTerms[i]) {
            issues.invalid(path[i], printed(term), "only additions are allowed (no mutations or deletions)")
        }
    }

    /// A node selector term as error messages show it.
    private static func printed(_ term: JSON) -> JSON { term.printed(["matchExpressions", "matchFields"]) }

    /// Whether the new term only appends requirements to the old one. An empty term matches no node and must stay
    /// empty.
    private static func onlyAddsRequirements(_ new: JSON, to old: JSON) -> Bool {
        let lists = ["matchExpressions", "matchFields"]
        if lists.allSatisfy({ old[list: $0].isEmpty }) { return lists.allSatisfy { new[list: $0].isEmpty } }
        return lists.allSatisfy { new[list: $0].starts(with: old[list: $0]) }
    }
}
