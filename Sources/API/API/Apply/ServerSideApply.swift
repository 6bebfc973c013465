// Server-side apply: merges a configuration into the live object and removes fields that its manager no longer sets.
// Changing a field of another manager is a conflict, unless the apply is forced. This file also tracks ownership for
// ordinary updates. No I/O; errors are Status objects with upstream's messages.

/// Applies configurations to objects of one kind, using its schema.
package struct ServerSideApply: Sendable {
    let typedFields: TypedFields
    let kind: GroupVersionKind
    /// The shape of a whole object of this kind.
    let shape: TypedFields.Shape

    package init(_ table: SchemaTable, kind: GroupVersionKind) {
        typedFields = TypedFields(table: table)
        self.kind = kind
        shape = typedFields.shape(of: kind)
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

    /// The resulting object, which still needs its type check and its defaults, and its `managedFields`.
    package struct Result: Sendable {
        package var object: JSON
        package var managers: ManagedFields
    }

    /// Merges a mutating policy's configuration into the object, without tracking ownership. Rejects a configuration
    /// that would replace an atomic list, map or struct, since its author would lose the other entries unknowingly.
    package func merged(_ config: JSON, into live: JSON) throws(StatusError) -> JSON {
        let atomicPaths = typedFields.atomicPaths(try checkedConfiguration(config), shape)
        if atomicPaths.isEmpty { return try checked(typedFields.merged(live, config, shape)).object }
        let list = atomicPaths.joined(separator: ", ")
        throw Status.badRequest("invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: \(list)")
    }

    /// Returns the object after an apply. If `live` is nil, the apply creates the object. It merges the configuration,
    /// prunes what this manager applied before and no manager owns now, and checks the changed fields for conflicts.
    package func apply(
        _ config: JSON, to live: JSON?, _ storedManagers: ManagedFields, _ context: WriteContext, force: Bool
    ) throws(StatusError) -> Result {
        _ = try checkedConfiguration(config)
        let (writable, managers, live) = (writableFields(context), reconciled(storedManagers), live ?? [:])
        var manager = entry(context, .apply)
        let (previous, others) = (managers.entry(of: manager), managers.others(than: manager))
        manager.fields = writable.filter(typedFields.fields(config, shape, .excluded))
        var object = typedFields.merged(live, config, shape)
        if let before = previous?.fields, before != manager.fields {
            let owned = others.reduce(manager.fields.union(Self.identity)) { $0.union($1.fields) }
            object = typedFields.pruned(object, shape, before: before, owned: owned, config: config)
        }
        let difference = others.isEmpty ? TypedFields.Difference() : typedFields.difference(live, object, shape)
        let changed = writable.filter(difference.changed)
        if !force { try checkConflicts(others, changed, live, context) }
        manager.time = object == live ? previous?.time : context.now
        let lost = changed.union(writable.filter(difference.removed))
        return Result(
            object: withLastApplied(config, in: object, context),
            managers: managers.removing(lost).replacing(manager))
    }

    /// Returns `managedFields` after a write that is not an apply. Its manager owns the fields that it changed, and
    /// removed fields have no owner.
    package func updated(
        _ managers: ManagedFields, from old: JSON?, to new: JSON, _ context: WriteContext
    ) -> ManagedFields {
        let writable = writableFields(context)
        let difference = typedFields.difference(old ?? [:], new, shape)
        let changed = writable.filter(difference.changed)
        let lost = changed.union(writable.filter(difference.removed))
        // This still drops an entry without fields, which a client may have sent.
        if lost.isEmpty { return managers.removing(lost) }
        let remaining = reconciled(managers).removing(lost)
        if changed.isEmpty { return remaining }
        var manager = entry(context, .update)
        manager.fields = changed.union(remaining.entry(of: manager)?.fields ?? FieldSet())
        manager.time = context.now
        return remaining.replacing(manager).withCappedUpdateEntries
    }

    /// The initial ownership of an object without `managedFields`: `before-first-apply` owns its fields.
    package func initialManagedFields(_ live: JSON, _ context: WriteContext) -> ManagedFields {
        var context = context
        context.manager = "before-first-apply"
        return updated(ManagedFields(), from: nil, to: live, context)
    }

    /// The fields that pruning never removes, although no manager owns them.
    private static let identity = FieldSet(fields: ["apiVersion", "kind", "metadata.name", "metadata.namespace"])

    private var customKind: CustomKind? { typedFields.table.resource(kind: kind)?.custom }

    private func writableFields(_ context: WriteContext) -> WritableFields {
        let isCustom = if case .object(.builtIn) = shape.form { false } else { true }
        return WritableFields(kind, isCustom: isCustom, subresource: context.subresource, hasStatus: context.hasStatus)
    }

    private func entry(_ context: WriteContext, _ operation: FieldManager.Operation) -> FieldManager {
        FieldManager(
            name: context.manager.isEmpty ? "unknown" : context.manager, operation: operation,
            apiVersion: kind.apiVersion, subresource: context.subresource)
    }

    private func reconciled(_ managers: ManagedFields) -> ManagedFields {
        managers.mapFields { typedFields.reconciled($0, shape) }
    }

    /// Checks a configuration against its schema and normalizes it. Throws for unknown fields and wrong types.
    private func checkedConfiguration(_ config: JSON) throws(StatusError) -> JSON {
        let checked = try checked(config)
        let unknown = checked.unknownPaths.map { ".\($0): field not declared in schema" }
        let problems = unknown.isEmpty ? elementErrors(config) : unknown
        if problems.isEmpty { return checked.object }
        throw untyped(config, problems.joined(separator: "\n"))
    }

    /// Describes list elements without a key of their own, also inside atomic values.
    func elementErrors(_ object: JSON) -> [String] {
        TypedFields(table: typedFields.table, entersAtomicValues: true).elementErrors(object, shape)
    }

    private func checked(_ object: JSON) throws(StatusError) -> CheckedObject {
        do {
            guard let customKind else { return try typedFields.table.check(object, as: kind) }
            return try typedFields.table.check(object, as: customKind, fillsDefaults: false)
        } catch {
            throw untyped(object, error.message)
        }
    }

    private func untyped(_ config: JSON, _ problem: String) -> StatusError {
        let object = "\(config.namespace)/\(config.name); \(kind.group)/\(kind.version), Kind=\(kind.kind)"
        return Status.badRequest("failed to create typed patch object (\(object)): \(problem)")
    }
}
