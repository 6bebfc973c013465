// Table rows of custom resources, according to the printer columns of their CRD.

extension CustomKind {
    /// The cells of an object: its name, then the value at each column's path.
    func cells(_ row: CellContext, _ columns: [ColumnSchema]) -> [JSON] {
        var cells = [row.name]
        // `traits.columns` has the JSONPath of each column after Name; nil for one that could not be parsed.
        for (path, column) in zip(traits.columns, columns.dropFirst()) {
            let value = path?.values(in: row.object).first ?? .null
            cells.append(Self.cell(value, column.type, now: row.now))
        }
        return cells
    }

    /// Converts a value to the column's `type`; null if it does not fit. A date is shown as an age.
    private static func cell(_ value: JSON, _ type: String, now: Double) -> JSON {
        switch (type, value) {
        case (_, .null): .null
        case ("string", .string): value
        case ("string", _): .string(value.text)
        case ("integer", .int): value
        case ("integer", .double(let number)): Int64(exactly: number.rounded(.towardZero)).map { .int($0) } ?? .null
        case ("number", .int), ("number", .double), ("boolean", .bool): value
        case ("date", .string(let text)):
            Timestamp.parts(text) == nil ? "<invalid>" : .string(Timestamp.age(text, now: now))
        default: .null
        }
    }
}
