// A rehearsal proves only as much as its surroundings equal the real ones, so it runs with the unit's own settings. No I/O.
import API

package enum UnitSandbox {
    /// Settings that say what runs, or that would touch the files of the real service.
    private static let leftOut: [String] = [
        "ExecStart", "ExecStop", "ExecReload", "ExecCondition", "Type", "Restart", "Timeout", "EnvironmentFile",
        "Standard", "RuntimeDirectory", "LogsDirectory", "Watchdog", "PrivateNetwork", "NetworkNamespacePath"
    ]

    /// The assignments in the `[Service]` sections that `systemctl cat` prints, for `systemd-run --property`.
    package static func properties(_ unit: String) -> [String] {
        var (isService, begun, found): (Bool, String, [String]) = (false, "", [])
        for raw in unit.split(whereSeparator: \.isNewline).map(trimmed) where !raw.hasPrefix("#") && !raw.hasPrefix(";")
        {
            let line: String = begun + raw
            begun = line.hasSuffix("\\") ? "\(line.dropLast()) " : ""
            if line.hasPrefix("[") { isService = line == "[Service]" }
            let parts: [String] = line.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(
                trimmed)
            guard isService, begun.isEmpty, parts.count == 2, !leftOut.contains(where: { parts[0].hasPrefix($0) })
            else {
                continue
            }
            found.append(parts.joined(separator: "="))
        }
        return found
    }

    private static func trimmed(_ text: Substring) -> String {
        String(text.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
    }
}
