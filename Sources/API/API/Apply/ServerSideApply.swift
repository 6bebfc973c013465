// Server-side apply: merges a configuration into the live object and removes fields that its manager no longer sets.
// Changing a field of another manager is a conflict, unless the apply is forced. This file also tracks ownership for
// ordinary updates. No I/O; errors are Status objects with upstream's messages.

/// Applies configurations to objects of one kind, using its schema.
package struct ServerSideApply: Sendable {
    private let table: SchemaTable
    private let kind: GroupVersionKind

    package init(_ table: SchemaTable, kind: GroupVersionKind) {
        self.table = table
        self.kind = kind
    }

    /// The manager, subresource and time of a write.
    package struct WriteContext: Sendable {
        package var manager: String
        package var subresource: String
        /// Whether the kind has a `status` subresource. If so, a write to the main resource owns nothing in `status`.
        package var hasStatus: Bool
        /// The time of the write, in RFC 3339.
        package var now: String

        package init(manager: String, subresource: String, hasStatus: Bool, now: String) {
            self.manager = manager
            self.subresource = subresource
            self.hasStatus = hasStatus
            self.now = now
        }
    }

    /// The resulting object and its `managedFields`.
    package struct Result: Sendable {
        package var object: JSON
        package var managers: ManagedFields
    }

    /// The fields of another manager that an apply would change.
    private struct Conflict {
        var manager: FieldManager
        var fields: FieldSet
    }

    /// The schema-aware operations on objects. Each takes a type and then the schema of the field that holds the value;
    /// the latter is always `nil` here, because a whole object is in no field.
    private var typedFields: TypedFields { TypedFields(table: table) }
    private var customKind: CustomKind? { table.resource(kind: kind)?.custom }
    /// The type of a whole object of this kind.
    private var type: FieldType {
        // A CRD's schema, or else a built-in definition. An unknown kind is `.raw`, which merges as one atomic value.
        if let customKind { return .structural(customKind.schema, isResource: true) }
        return table.type(of: kind).map { .reference($0.id) } ?? .raw
    }

    /// Checks a configuration against its schema and normalizes it. Throws for unknown fields and wrong types.
    private func checkedConfiguration(_ config: JSON) throws(StatusError) -> JSON {
        let objectDescription = "(\(config.namespace)/\(config.name); \(kind.group)/\(kind.version), Kind=\(kind.kind))"
        let checked: CheckedObject
        do {
            checked =
                if let customKind { try table.check(config, as: customKind, fillsDefaults: false) } else {
                    try table.check(config, as: kind)
                }
        } catch {
            throw Status.badRequest("failed to create typed patch object \(objectDescription): \(error.message)")
        }
        let unknown = checked.unknownPaths.map { ".\($0): field not declared in schema" }
        let problems = unknown.isEmpty ? typedFields.duplicateKeyErrors(checked.object, type, nil) : unknown
        if problems.isEmpty { return checked.object }
        throw Status.badRequest(
            "failed to create typed patch object \(objectDescription): \(problems.joined(separator: "\n"))")
    }

    /// Merges a mutating policy's configuration into the object, without tracking ownership. Rejects a configuration
    /// that would replace an atomic list, map or struct, since its author would lose the other entries unknowingly.
    package func merged(_ config: JSON, into live: JSON) throws(StatusError) -> JSON {
        let desired = try checkedConfiguration(config)
        let atomicPaths = typedFields.atomicPaths(desired, type, nil)
        if atomicPaths.isEmpty {
            return clearing(
                typedFields.clearedFields(config, type, nil), in: typedFields.merged(live, desired, type, nil))
        }
        let list = atomicPaths.joined(separator: ", ")
        throw Status.badRequest("invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: \(list)")
    }

    /// Returns the object after an apply. If `live` is nil, the apply creates the object. Otherwise it merges the
    /// configuration, checks the changed fields for conflicts, and removes the fields that this manager set before but
    /// now omits, unless another manager owns them too.
    package func apply(
        _ config: JSON, to live: JSON?, _ managers: ManagedFields, _ context: WriteContext, force: Bool
    ) throws(StatusError) -> Result {
        let desired = try checkedConfiguration(config)
        var manager = FieldManager(
            name: context.manager, operation: "Apply", apiVersion: kind.apiVersion, subresource: context.subresource)
        // The fields come from `config`, because `desired` has lost nulls and empty values. An apply owns the values
        // that it sets, but not the structs, maps and lists around them.
        let appliedFields = ownableFields(typedFields.fieldSet(config, type, nil, includingContainers: false), context)
        guard let live else {
            manager.fields = appliedFields
            manager.time = context.now
            return Result(object: desired, managers: ManagedFields([manager]).withoutEmptyEntries)
        }
        let merged = typedFields.merged(live, desired, type, nil)
        let cleared = ownableFields(typedFields.clearedFields(config, type, nil), context)
        let difference = typedFields.difference(live, clearing(cleared, in: merged), type, nil)
        let changed = ownableFields(difference.added.union(difference.modified).union(difference.removed), context)
        let conflicts = managers.others(than: manager)
            .map { Conflict(manager: $0, fields: $0.fields.intersection(changed)) }
            .filter { !$0.fields.isEmpty }
        let isAllowed = force || isClientSideApplyMigration(of: live, context, conflicts.map(\.fields))
        if !conflicts.isEmpty && !isAllowed { throw Self.conflictError(conflicts) }
        let ownedByOthers = managers.others(than: manager).reduce(FieldSet()) { $0.union($1.fields) }
        let dropped = managers.fields(of: manager).subtracting(appliedFields)
        let stillOwned = ownedByOthers.union(appliedFields)
        let pruned = typedFields.removing(dropped, keeping: stillOwned, from: merged, type, nil) ?? .object([:])
        let object = clearing(cleared, in: pruned)
        // Clearing alone does not renew the entry's time. A default may restore the value, as for `clusterIP: ""`, and
        // a repeated apply must then write nothing.
        let hasChanged = pruned != live
        let previousEntry = managers.managers.first { $0.isSameManager(manager) }
        manager.fields = appliedFields
        manager.time = hasChanged ? context.now : previousEntry?.time
        let removed = typedFields.difference(live, object, type, nil).removed
        // Other managers lose the fields that are gone, and those that this apply took over despite a conflict.
        let lostByOthers = conflicts.reduce(removed) { $0.union($1.fields) }
        return Result(object: object, managers: managers.replacing(manager, removingFromOthers: lostByOthers))
    }

    private func clearing(_ fields: FieldSet, in object: JSON) -> JSON {
        typedFields.removing(fields, keeping: nil, from: object, type, nil) ?? .object([:])
    }

    private static let lastAppliedAnnotation = "kubectl.kubernetes.io/last-applied-configuration"

    /// Whether this is kubectl moving from client-side to server-side apply: all conflicting fields are in its
    /// last-applied annotation. It may take those over without `force`.
    private func isClientSideApplyMigration(of live: JSON, _ context: WriteContext, _ conflicts: [FieldSet]) -> Bool {
        guard context.manager == "kubectl", let text = live.annotations[Self.lastAppliedAnnotation] else {
            return false
        }
        do {
            let lastAppliedFields = typedFields.fieldSet(try JSON.parse(text), type, nil, includingContainers: false)
            return conflicts.allSatisfy { $0.subtracting(lastAppliedFields).isEmpty }
        } catch {
            return false
        }
    }

    private static func conflictError(_ conflicts: [Conflict]) -> StatusError {
        var causes: [StatusCause] = []
        var lines: [String] = []
        let sorted = conflicts.sorted { $0.manager.displayName < $1.manager.displayName }
        let count = sorted.reduce(0) { $0 + $1.fields.paths.count }
        for conflict in sorted {
            let manager = conflict.manager
            let paths = conflict.fields.paths
            causes += paths.map {
                StatusCause(reason: "FieldManagerConflict", message: "conflict with \(manager.displayName)", field: $0)
            }
            lines.append(
                count == 1
                    ? "conflict with \(manager.displayName): \(paths.joined())"
                    : "conflicts with \(manager.displayName):\n" + paths.map { "- \($0)" }.joined(separator: "\n"))
        }
        let countText = count == 1 ? "1 conflict" : "\(count) conflicts"
        return Status.failure(
            "Conflict", "Apply failed with \(countText): \(lines.joined(separator: "\n"))",
            details: Status.details(group: "", kind: "", causes: causes))
    }

    /// Returns `managedFields` after a write that is not an apply. Its manager owns the fields that it changed, and
    /// removed fields have no owner.
    package func updated(
        _ managers: ManagedFields, from old: JSON?, to new: JSON, _ context: WriteContext
    ) -> ManagedFields {
        let difference = typedFields.difference(old ?? .object([:]), new, type, nil)
        let changed = ownableFields(difference.added.union(difference.modified), context)
        let removed = ownableFields(difference.removed, context)
        if changed.isEmpty && removed.isEmpty { return managers }
        var manager = FieldManager(
            name: context.manager, operation: "Update", apiVersion: kind.apiVersion, subresource: context.subresource)
        let previousEntry = managers.managers.first { $0.isSameManager(manager) }
        manager.fields = (previousEntry?.fields ?? FieldSet()).subtracting(removed).union(changed)
        // An entry for `scale` has no time.
        let changeTime: String? = context.subresource == "scale" ? nil : context.now
        manager.time = changed.isEmpty ? previousEntry?.time : changeTime
        return managers.replacing(manager, removingFromOthers: changed.union(removed)).withCappedUpdateEntries
    }

    /// The initial ownership of an object without `managedFields`: `before-first-apply` owns its fields.
    package func initialManagedFields(_ live: JSON, hasStatus: Bool) -> ManagedFields {
        let context = WriteContext(manager: "before-first-apply", subresource: "", hasStatus: hasStatus, now: "")
        let all = ownableFields(typedFields.difference([:], live, type, nil).added, context)
        let manager = FieldManager(
            name: context.manager, operation: "Update", apiVersion: kind.apiVersion, fields: all)
        return ManagedFields([manager]).withoutEmptyEntries
    }

    private static let systemMetadata = [
        "name", "namespace", "creationTimestamp", "selfLink", "uid", "generation", "managedFields", "resourceVersion",
        "deletionTimestamp", "deletionGracePeriodSeconds"
    ]

    /// Removes the fields that cannot have an owner, and those that a write to this subresource does not change.
    private func ownableFields(_ all: FieldSet, _ context: WriteContext) -> FieldSet {
        var result = FieldSet()
        // A step is a key of FieldsV1: `f:` and the name of a field.
        for (step, child) in all.children where !["f:apiVersion", "f:kind"].contains(step) {
            let isStatus = step == "f:status"
            let isIgnored = context.subresource == "status" ? !isStatus : (isStatus && context.hasStatus)
            if isIgnored { continue }
            var child = child
            if step == "f:metadata" {
                // `metadata` itself has no owner; only fields in it do.
                child.isMember = false
                for name in Self.systemMetadata { child.remove("f:\(name)") }
            }
            result.add(child, at: step)
        }
        return result
    }
}

extension ManagedFields {
    fileprivate var withoutEmptyEntries: ManagedFields { ManagedFields(managers.filter { !$0.fields.isEmpty }) }
}
