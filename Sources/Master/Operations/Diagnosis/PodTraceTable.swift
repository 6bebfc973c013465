// Formats a pod's creation timeline as the table that `tern trace pod` prints. No I/O.
import API

package enum PodTraceTable {
    private static let columns = ["STEP", "AFTER", "TOOK", "DETAILS"]

    /// Formats the output of `PodTrace.tree`, which may come from a newer or older master.
    package static func lines(_ tree: JSON) -> [String] {
        let steps = tree["steps"]?.elements ?? []
        let startTime = steps.first?["at"]?.double ?? 0
        var rows: [[String]] = []
        for step in steps {
            let elapsed = (step["at"]?.double ?? startTime) - startTime
            let isRounded = step["isRounded"]?.bool ?? false
            rows.append([
                step["part"]?.string ?? "", isRounded ? "~\(Int(max(0, elapsed).rounded())) s" : time(elapsed),
                step["seconds"]?.double.map(time) ?? "", sanitized(step["text"]?.string ?? "")
            ])
        }
        return [heading(tree)] + TextTable(columns, rows).lines + troubleLines(tree)
    }

    private static func heading(_ tree: JSON) -> String {
        let node = tree["node"]?.string ?? ""
        let location = node.isEmpty ? "on no node" : "on \(node)"
        let ready = tree["readySeconds"]?.double.map { ", ready after \(time($0))" } ?? ""
        return "pod \(tree["namespace"]?.string ?? "")/\(tree["name"]?.string ?? "") \(location): "
            + "\(tree["phase"]?.string ?? "")\(ready)"
    }

    private static func troubleLines(_ tree: JSON) -> [String] {
        guard let trouble = tree["trouble"]?.string else { return [] }
        let remedy = tree["remedy"]?.string ?? ""
        return ["", "trouble: \(sanitized(trouble))"] + (remedy.isEmpty ? [] : ["      -> \(sanitized(remedy))"])
    }

    /// Removes control characters from user-supplied text before it reaches a terminal.
    private static func sanitized(_ text: String) -> String {
        String(
            String.UnicodeScalarView(text.unicodeScalars.map { $0.properties.generalCategory == .control ? " " : $0 }))
    }

    /// Formats a duration: `0.4 ms`, `12 ms`, `1.25 s`, `3 min`.
    package static func time(_ seconds: Double) -> String {
        let milliseconds = max(0, min(seconds, 1e9)) * 1000
        if milliseconds < 10 { return "\((milliseconds * 10).rounded() / 10) ms" }
        if milliseconds < 1000 { return "\(Int(milliseconds.rounded())) ms" }
        if milliseconds < 120_000 { return "\((milliseconds / 10).rounded() / 100) s" }
        return "\(Int(milliseconds / 60_000)) min"
    }
}
