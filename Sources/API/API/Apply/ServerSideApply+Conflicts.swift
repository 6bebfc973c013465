// Conflicts of an apply with other managers, and kubectl's hand-over between client-side and server-side apply.

extension ServerSideApply {
    private static let lastAppliedAnnotation = "kubectl.kubernetes.io/last-applied-configuration"
    /// The manager of `kubectl apply --server-side`.
    private static let kubectl = "kubectl"
    /// The limit that validation sets for the keys and values of all annotations.
    private static let annotationBytesMax = 256 << 10

    /// Throws if other managers own some of the `changed` fields.
    func checkConflicts(
        _ others: [FieldManager], _ changed: FieldSet, _ live: JSON, _ context: WriteContext
    ) throws(StatusError) {
        var conflicts = ManagedFields(others).mapFields { $0.intersection(changed) }
        if !conflicts.isEmpty && context.manager == Self.kubectl {
            conflicts = conflicts.removing(fieldsOfClientSideApply(live))
        }
        if !conflicts.isEmpty { throw Self.conflictError(conflicts.managers) }
    }

    /// The fields that still have the values of the last client-side apply. kubectl takes them over without `force`.
    /// There are none if the annotation is unreadable, or if it or the object has a list with a key twice.
    private func fieldsOfClientSideApply(_ live: JSON) -> FieldSet {
        guard let text = live["metadata", "annotations", Self.lastAppliedAnnotation]?.string else { return FieldSet() }
        let lastApplied: JSON
        do { lastApplied = try JSON.parse(text) } catch { return FieldSet() }
        guard lastApplied.apiVersion == kind.apiVersion, elementErrors(lastApplied).isEmpty, elementErrors(live).isEmpty
        else { return FieldSet() }
        let difference = typedFields.difference(lastApplied, live, shape)
        return typedFields.fields(lastApplied, shape, .excluded)
            .subtracting(difference.changed.union(difference.removed))
    }

    /// Keeps the annotation of client-side apply up to date for kubectl, so that a user can return to it.
    func withLastApplied(_ config: JSON, in object: JSON, _ context: WriteContext) -> JSON {
        let key = Self.lastAppliedAnnotation
        guard context.manager == Self.kubectl, object["metadata", "annotations", key]?.string?.isEmpty == false else {
            return object
        }
        var (config, object) = (config, object)
        if config["metadata", "annotations", key] != nil { config["metadata", "annotations", key] = nil }
        object["metadata", "annotations", key] = .string(config.sorted.text + "\n")
        let bytes = object.annotations.reduce(0) { $0 + $1.key.utf8.count + $1.value.utf8.count }
        if bytes > Self.annotationBytesMax { object["metadata", "annotations", key] = nil }
        return object
    }

    private static func conflictError(_ conflicts: [FieldManager]) -> StatusError {
        var causes: [StatusCause] = []
        var lines: [String] = []
        let sorted = conflicts.map { (manager: $0.displayName, paths: $0.fields.paths) }
            .sorted { $0.manager < $1.manager }
        let count = sorted.reduce(0) { $0 + $1.paths.count }
        for (manager, paths) in sorted {
            causes += paths.map {
                StatusCause(reason: "FieldManagerConflict", message: "conflict with \(manager)", field: $0)
            }
            lines.append(
                count == 1
                    ? "conflict with \(manager): \(paths.joined())"
                    : "conflicts with \(manager):\n" + paths.map { "- \($0)" }.joined(separator: "\n"))
        }
        let countText = count == 1 ? "1 conflict" : "\(count) conflicts"
        return Status.failure(
            "Conflict", "Apply failed with \(countText): \(lines.joined(separator: "\n"))",
            details: Status.details(group: "", kind: "", causes: causes))
    }
}
