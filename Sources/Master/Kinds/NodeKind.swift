// Validation and update rules of Nodes, including the check that their pod CIDRs do not overlap.
import API
import KVCore
import Objects

struct NodeKind: StoredKind {
    private let rangeFinder = NodeRangeFinder()

    var isNamespaced: Bool { false }
    var hasStatus: Bool { true }

    /// Keeps the given status, unlike other kinds, because a kubelet registers its Node together with its first status.
    func prepareForCreate(_ write: inout WriteRequest) {
        for field in ["deletionTimestamp", "deletionGracePeriodSeconds", "selfLink"] {
            write.object.setValue(nil, at: ["metadata", field])
        }
        write.object.setValue(nil, at: ["spec", "configSource"])
        write.object.setValue(nil, at: ["status", "config"])
    }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        if subresource == "status" {
            write.object.setValue(nil, at: ["status", "config"])
        } else {
            write.object.setValue(nil, at: ["spec", "configSource"])
        }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        let hasExternalID = write.object["spec", "externalID"]?.string?.isEmpty == false
        var warnings: [String] =
            hasExternalID ? ["spec.externalID: this field is deprecated, and is unused by Kubernetes"] : []
        for (i, range) in (write.object["spec", "podCIDRs"]?.elements ?? []).enumerated() {
            warnings += AddressRules.rangeWarnings(range.string ?? "", at: FieldPath("spec.podCIDRs")[i])
        }
        return warnings
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        check(object, oldRanges: [], &issues)
        // As in Kubernetes, the error is reported under `metadata`.
        issues.positive("metadata.nodeSwapStatus.capacity", object["status", "nodeInfo", "swap", "capacity"])
    }

    private func check(_ object: JSON, oldRanges: [JSON], _ issues: inout Issues) {
        validateTaints(object["spec", "taints"], &issues)
        validateResources(object, &issues)
        validateFeatures(object, &issues)
        let path: FieldPath = "spec.podCIDRs"
        let ranges = object["spec", "podCIDRs"]?.elements ?? []
        // `Names.cidrText` is the message "must be a valid CIDR value ...".
        for (i, range) in ranges.enumerated() where !Names.isCIDR(range.string ?? "") {
            issues.invalid(path[i], range, Names.cidrText)
        }
        for (i, range) in ranges.enumerated() where Names.isCIDR(range.string ?? "") && !oldRanges.contains(range) {
            issues.invalid(path[i], range, AddressRules.rangeProblems(range.string ?? ""))
        }
        let malformedIndex = ranges.firstIndex { !Names.isCIDR($0.string ?? "") }
        // As in upstream, a malformed CIDR among several causes two more errors, with exactly this wording.
        if let malformedIndex, ranges.count > 1 {
            let text = ranges[malformedIndex].string ?? ""
            let cause = "invalid CIDR[\(malformedIndex)]: <nil> (invalid CIDR address: \(text))"
            issues.internalError(path, "invalid PodCIDRs. failed to check with dual stack with error:\(cause)")
        }
        let families = Set(ranges.map { $0.string?.contains(":") ?? false })
        if ranges.count > families.count || (ranges.count > 1 && malformedIndex != nil) {
            issues.invalid(path, .array(ranges), "may specify no more than one CIDR for each IP family")
        }
    }

    /// Rejects a pod CIDR that overlaps another node's, because traffic could then go to either node. Unlike other
    /// kinds, a Node allocates nothing in this step; the check is here because it needs the other Nodes.
    func allocate(_ write: inout WriteRequest, reader: any ObjectReader, view: KVView) throws(StatusError) {
        let oldRanges = NodeRanges.podCIDRs(write.old?["spec"])
        let addedRanges = NodeRanges.podCIDRs(write.object["spec"]).filter { !oldRanges.contains($0) }
        if addedRanges.isEmpty { return }
        guard let (range, other) = rangeFinder.overlap(addedRanges, with: view, except: write.objectName) else {
            return
        }
        throw write.forbidden("the range \(range) overlaps a range of the node \(Go.quote(other))")
    }

    private func validateResources(_ node: JSON, _ issues: inout Issues) {
        for list in ["capacity", "allocatable"] {
            for entry in node["status", list]?.sortedMembers ?? [] {
                let path = FieldPath("status")[list][entry.key]
                ResourceValidation.validateAmount(entry.key, entry.value, at: path, &issues)
            }
        }
    }

    private func validateFeatures(_ node: JSON, _ issues: inout Issues) {
        let path: FieldPath = "status.declaredFeatures"
        let names: [String] = node["status", "declaredFeatures"]?.elements.compactMap(\.string) ?? []
        for (i, name) in names.enumerated() {
            if let problem = Self.featureProblem(name) {
                issues.invalid(path[i], .string(name), "invalid feature name \(Go.quote(name)): \(problem)")
            }
            guard i > 0 else { continue }
            if name == names[i - 1] { issues.duplicate(path[i], .string(name)) }
            if name.utf8.lexicographicallyPrecedes(names[i - 1].utf8) {
                issues.invalid(path[i], .string(name), "list must be sorted alphabetically")
            }
        }
    }

    private static func featureProblem(_ name: String) -> String? {
        if name.utf8.count > 253 { return "must be no more than 253 characters" }
        let capitals: ClosedRange<UInt8> = UInt8(ascii: "A")...UInt8(ascii: "Z")
        func isLetter(_ byte: UInt8) -> Bool { capitals.contains(byte & ~0x20) }
        let hasWords: Bool = name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).allSatisfy
        {
            isLetter($0.first ?? 0) && $0.allSatisfy { isLetter($0) || (0x30...0x39).contains($0) }
        }
        if hasWords, capitals.contains(name.utf8.first ?? 0) { return nil }
        return "must start with an UpperCamelCase segment, with subsequent segments separated by '/' (e.g., MyFeature "
            + "or MyFeature/mySubFeature), and contain only alphanumeric characters and slashes"
    }

    /// Checks the taints. As in upstream, errors are reported under `metadata`, not `spec`.
    private func validateTaints(_ taints: JSON?, _ issues: inout Issues) {
        let path: FieldPath = "metadata.taints"
        var seen = Set<String>()
        for (i, taint) in (taints?.elements ?? []).enumerated() {
            let key = taint["key"]?.string ?? ""
            let value = taint["value"]?.string ?? ""
            let effect = taint["effect"]?.string ?? ""
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path[i]["key"], .string(key), Names.qualifiedName(key))
            let problems = Names.labelValue(value)
            if !problems.isEmpty {
                issues.invalid(path[i]["value"], .string(value), problems.joined(separator: ";"))
            }
            issues.requireOneOf(taint, "effect", ["NoSchedule", "PreferNoSchedule", "NoExecute"], at: path[i])
            if !seen.insert("\(key)/\(effect)").inserted {
                let printedTaint = taint.printed(
                    ["key", "value", "effect", "timeAdded"], stringFields: ["key", "value", "effect"])
                issues.duplicate(path[i], printedTaint, "taints must be unique by key and effect pair")
            }
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        let oldRanges = old["spec", "podCIDRs"]?.elements ?? []
        if subresource == "status" {
            validateResources(new, &issues)
            validateFeatures(new, &issues)
        } else {
            check(new, oldRanges: oldRanges, &issues)
        }
        validateAddresses(new, &issues)
        let newRanges = new["spec", "podCIDRs"]?.elements ?? []
        // Allow adding a second pod CIDR, which a node gets when the cluster becomes dual-stack. The first one must
        // stay.
        let addsSecondFamily = oldRanges.count == 1 && newRanges.count == 2 && newRanges[0] == oldRanges[0]
        if !oldRanges.isEmpty && oldRanges != newRanges && !addsSecondFamily {
            issues.forbidden("spec.podCIDRs", "node updates may not change podCIDR except from \"\" to valid")
        }
        if (new["spec", "externalID"]?.string ?? "") != (old["spec", "externalID"]?.string ?? "") {
            issues.forbidden("spec.externalID", "may not be updated")
        }
        if let provider = old["spec", "providerID"]?.string, !provider.isEmpty,
            new["spec", "providerID"]?.string != provider
        {
            issues.forbidden("spec.providerID", "node updates may not change providerID except from \"\" to valid")
        }
    }

    private func validateAddresses(_ node: JSON, _ issues: inout Issues) {
        var seen = Set<JSON>()
        for (i, address) in (node["status", "addresses"]?.elements ?? []).enumerated() {
            let printedAddress = address.printed(["type", "address"], stringFields: ["type", "address"])
            if !seen.insert(printedAddress).inserted {
                issues.duplicate(FieldPath("status.addresses")[i], printedAddress)
            }
        }
    }
}
