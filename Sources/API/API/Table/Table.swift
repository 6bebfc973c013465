// Formats objects as rows of a Table, which `kubectl get` shows. The columns come from the schema table; the cells are
// computed per kind, as upstream's printers do. The time is an argument. Absent fields never trap.

/// One row of a Table.
package struct TableRow: Sendable, Hashable {
    package var cells: [JSON]
    /// The row's `conditions`. Only completed pods have any.
    package var conditions: [JSON]

    package init(cells: [JSON], conditions: [JSON] = []) {
        self.cells = cells
        self.conditions = conditions
    }
}

extension SchemaTable {
    /// `columnDefinitions` of a resource's Table.
    package func columnDefinitions(_ resource: ResourceSchema) -> JSON {
        .array(
            Self.columns(of: resource).map { column in
                [
                    "name": .string(column.name), "type": .string(column.type), "format": .string(column.format),
                    "description": .string(column.description), "priority": .int(Int64(column.priority))
                ]
            })
    }

    /// The cells of one object; `now` in seconds since 1970.
    package func tableRow(_ object: JSON, of resource: ResourceSchema, now: Double) -> TableRow {
        let row = CellContext(object: object, now: now)
        guard !resource.columns.isEmpty else {
            return TableRow(cells: [row.name, object["metadata", "creationTimestamp"] ?? .null])
        }
        // A custom resource has the printer columns of its CRD.
        if let custom = resource.custom { return TableRow(cells: custom.cells(row, resource.columns)) }
        if resource.kind.kind == "Pod" && resource.kind.group.isEmpty { return row.podRow() }
        let cells =
            row.workloadCells(resource.kind.kind) ?? row.coreCells(resource.kind.kind) ?? row.accessCells(
                resource.kind.kind)
            ?? row.platformCells(resource.kind.kind) ?? row.admissionCells(resource.kind.kind)
        // Each `...Cells` function returns nil for a kind that it does not handle.
        guard let cells, cells.count == resource.columns.count else {
            return TableRow(cells: resource.columns.map { row.genericCell($0.name) })
        }
        return TableRow(cells: cells)
    }

    /// The columns of a resource. A kind without its own gets the name and the creation time.
    private static func columns(of resource: ResourceSchema) -> [ColumnSchema] {
        if !resource.columns.isEmpty { return resource.columns }
        return [
            ColumnSchema(name: "Name", type: "string", format: "name", priority: 0),
            ColumnSchema(name: "Created At", type: "date", format: "", priority: 0)
        ]
    }
}

/// The object and the current time, from which the cells of one row are computed.
struct CellContext {
    let object: JSON
    let now: Double

    var name: JSON { .string(object.name) }
    var age: JSON { .string(Timestamp.age(object["metadata", "creationTimestamp"]?.string, now: now)) }

    /// The cell of a kind that has no printer of its own.
    func genericCell(_ column: String) -> JSON {
        switch column {
        case "Name": name
        case "Age": age
        default: ""
        }
    }

    /// The string at a path in the object, or `placeholder` if it is absent or empty.
    func text(_ path: String..., or placeholder: String = "") -> JSON {
        let value = object.value(at: path)?.string ?? ""
        return .string(value.isEmpty ? placeholder : value)
    }

    /// The integer at a path in the object; 0 if it is absent.
    func number(_ path: String...) -> JSON { .int(object.value(at: path)?.int ?? 0) }

    /// The number of elements or members at a path in the object.
    func count(_ path: String...) -> Int {
        switch object.value(at: path) {
        case .array(let values): values.count
        case .object(let members): members.count
        default: 0
        }
    }

    /// The cells Containers and Images for the pod template at `path`.
    func containers(_ path: String...) -> [JSON] {
        let containers = object.value(at: path)?["spec"]?["containers"]?.elements ?? []
        let names = containers.compactMap { $0["name"]?.string }.joined(separator: ",")
        let images = containers.compactMap { $0["image"]?.string }.joined(separator: ",")
        return [.string(names), .string(images)]
    }

    /// A LabelSelector object as text.
    static func selector(_ json: JSON?) -> JSON {
        do throws(StatusError) {
            let text = try LabelSelector(object: json).text
            return .string(text.isEmpty ? "<none>" : text)
        } catch {
            return "<error>"
        }
    }

    /// A plain map of labels as text.
    static func labels(_ json: JSON?) -> JSON {
        let text = LabelSelector.text(of: json?.stringMap ?? [:])
        return .string(text.isEmpty ? "<none>" : text)
    }

    static func joined(_ values: [String], or placeholder: String = "<none>") -> JSON {
        .string(values.isEmpty ? placeholder : values.joined(separator: ","))
    }

    /// The first `limit` of `values`, then how many more there are.
    static func shortened(_ values: [String], limit: Int = 3) -> String {
        let listed = values.prefix(limit).joined(separator: ",")
        return values.count > limit ? "\(listed) + \(values.count - limit) more..." : listed
    }
}
