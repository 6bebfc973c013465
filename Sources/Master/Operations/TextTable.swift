// The one table of all commands. No I/O.

/// Rows of cells in aligned columns.
///
///     TextTable(["KEY", "STAGE"], [["store", "one key"]]).lines  // ["KEY    STAGE", "store  one key"]
package struct TextTable: Sendable {
    private let gap: Int
    private let rows: [[String]]
    private let columnWidthMin: Int

    /// Without a `heading`, the table has only its rows. A row may have fewer cells than the others.
    package init(_ heading: [String]?, _ rows: [[String]], columnWidthMin: Int = 0, gap: Int = 2) {
        self.rows = (heading.map { [$0] } ?? []) + rows
        (self.columnWidthMin, self.gap) = (columnWidthMin, gap)
    }

    /// No line ends with a space.
    package var lines: [String] {
        var widths: [Int] = []
        for row in rows {
            widths += Array(repeating: columnWidthMin, count: max(0, row.count - widths.count))
            for (column, cell) in row.enumerated() { widths[column] = max(widths[column], cell.count + gap) }
        }
        return rows.map { row in
            guard let last = row.lastIndex(where: { !$0.isEmpty }) else { return "" }
            return zip(row[..<last], widths).map { $0 + String(repeating: " ", count: $1 - $0.count) }.joined()
                + row[last]
        }
    }

    package var text: String { lines.joined(separator: "\n") }
}
