// The owners of an object's fields: the entries of `metadata.managedFields`, and the rules by which an apply or an
// update changes them. No I/O; the time is an argument.

/// One entry of `managedFields`: a field manager and the fields that it owns.
package struct FieldManager: Sendable, Hashable {
    package enum Operation: String, Sendable {
        case apply = "Apply"
        case update = "Update"
    }

    package var name: String
    package var operation: Operation
    package var apiVersion: String
    package var subresource: String
    package var time: String?
    /// The paths of the fields that this manager owns.
    package var fields: FieldSet

    package init(
        name: String, operation: Operation, apiVersion: String, subresource: String = "", time: String? = nil,
        fields: FieldSet = FieldSet()
    ) {
        self.name = name
        self.operation = operation
        self.apiVersion = apiVersion
        self.subresource = subresource
        self.time = time
        self.fields = fields
    }

    /// Parses one entry; nil if it is malformed.
    init?(_ entry: JSON) {
        guard let operation = Operation(rawValue: entry["operation"]?.string ?? ""), entry["fieldsType"] == "FieldsV1",
            let apiVersion = entry["apiVersion"]?.string, let fields = FieldSet(fieldsV1: entry["fieldsV1"] ?? [:])
        else { return nil }
        self.init(
            name: entry["manager"]?.string ?? "", operation: operation, apiVersion: apiVersion,
            subresource: entry["subresource"]?.string ?? "", time: entry["time"]?.string, fields: fields)
    }

    /// The entry as it is stored in `managedFields`.
    var tree: JSON {
        var entry: JSON = [
            "manager": .string(name), "operation": .string(operation.rawValue), "apiVersion": .string(apiVersion)
        ]
        entry["time"] = time.map { .string($0) }
        entry["fieldsType"] = "FieldsV1"
        entry["fieldsV1"] = fields.fieldsV1
        if !subresource.isEmpty { entry["subresource"] = .string(subresource) }
        return entry
    }

    /// Whether both entries identify the same manager, regardless of their fields.
    func isSameManager(_ other: FieldManager) -> Bool {
        // As in Kubernetes, an applying manager stays the same when it moves to another API version.
        name == other.name && operation == other.operation && subresource == other.subresource
            && (operation == .apply || apiVersion == other.apiVersion)
    }

    /// A key that is equal exactly where `isSameManager` holds.
    fileprivate var identity: [String] {
        [name, operation.rawValue, subresource, operation == .apply ? "" : apiVersion]
    }

    /// The manager's name in conflict messages.
    var displayName: String {
        var text = Go.quote(name)
        if !subresource.isEmpty { text += " with subresource \(Go.quote(subresource))" }
        if operation == .update { text += " using \(apiVersion)" }
        return text
    }
}

/// All owners of an object.
package struct ManagedFields: Sendable, Hashable {
    package private(set) var managers: [FieldManager]

    package init(_ managers: [FieldManager] = []) { self.managers = managers }

    /// Parses `metadata.managedFields`; nil if an entry is malformed.
    package init?(_ json: JSON?) {
        var managers: [FieldManager] = []
        // As in Kubernetes, the last entry of a manager replaces its earlier ones.
        var positions: [[String]: Int] = [:]
        let entries = json?.elements ?? []
        for entry in entries {
            guard let manager = FieldManager(entry) else { return nil }
            if entries.count > 1, let earlier = positions[manager.identity] {
                managers[earlier] = manager
                continue
            }
            if entries.count > 1 { positions[manager.identity] = managers.count }
            managers.append(manager)
        }
        self.managers = managers
    }

    package var isEmpty: Bool { managers.isEmpty }

    /// The value of `metadata.managedFields`; nil if no field has an owner.
    package var tree: JSON? {
        let sorted = managers.sorted {
            ($0.operation.rawValue, $0.time ?? "", $0.name, $0.apiVersion, $0.subresource)
                < ($1.operation.rawValue, $1.time ?? "", $1.name, $1.apiVersion, $1.subresource)
        }
        return sorted.isEmpty ? nil : .array(sorted.map(\.tree))
    }

    /// Whether the same managers own the same fields, whenever they wrote them.
    package func hasSameOwners(as other: ManagedFields) -> Bool {
        managers.count == other.managers.count
            && managers.allSatisfy { manager in
                let entry = other.entry(of: manager)
                return entry?.apiVersion == manager.apiVersion && entry?.fields == manager.fields
            }
    }

    func entry(of manager: FieldManager) -> FieldManager? { managers.first { $0.isSameManager(manager) } }

    func others(than manager: FieldManager) -> [FieldManager] { managers.filter { !$0.isSameManager(manager) } }

    /// Changes the fields of each entry. An entry without fields is dropped.
    func mapFields(_ transform: (FieldSet) -> FieldSet) -> ManagedFields {
        ManagedFields(
            managers.compactMap { manager in
                var manager = manager
                manager.fields = transform(manager.fields)
                return manager.fields.isEmpty ? nil : manager
            })
    }

    func removing(_ fields: FieldSet) -> ManagedFields { mapFields { $0.subtracting(fields) } }

    /// Replaces the entry of `manager`, or drops it if it has no fields.
    func replacing(_ manager: FieldManager) -> ManagedFields {
        ManagedFields(others(than: manager) + (manager.fields.isEmpty ? [] : [manager]))
    }

    /// The maximum number of entries with the operation `Update`.
    package static let updateEntriesMax = 10
    private static let combinedEntryName = "ancient-changes"

    /// The entries with at most `updateEntriesMax` of operation `Update`. To get there, the oldest `Update` entries of
    /// each API version are merged into one entry named `ancient-changes`, as upstream does.
    var withCappedUpdateEntries: ManagedFields {
        let updateEntries = managers.filter { $0.operation == .update }.sorted {
            ($0.time ?? "", $0.name, $0.subresource) < ($1.time ?? "", $1.name, $1.subresource)
        }
        var excess = updateEntries.count - Self.updateEntriesMax
        var kept = managers
        // The entry into which the next one of that API version is merged: first the oldest, then the combined one.
        var oldestByVersion: [String: FieldManager] = [:]
        for updateEntry in updateEntries where excess > 0 {
            guard let oldest = oldestByVersion[updateEntry.apiVersion] else {
                oldestByVersion[updateEntry.apiVersion] = updateEntry
                continue
            }
            let combined = FieldManager(
                name: Self.combinedEntryName, operation: .update, apiVersion: updateEntry.apiVersion,
                time: updateEntry.time,
                fields: oldest.fields.union(updateEntry.fields))
            kept.removeAll { $0.isSameManager(oldest) || $0.isSameManager(updateEntry) }
            kept.append(combined)
            oldestByVersion[updateEntry.apiVersion] = combined
            excess -= 1
        }
        return ManagedFields(kept)
    }
}
