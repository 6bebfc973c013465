// Sorts API versions by priority, so that discovery can name the preferred one.

package enum VersionOrder {
    /// The rank of a version: stable above beta above alpha, each by number.
    package static func rank(_ version: String) -> Int {
        let digits = version.dropFirst().prefix { $0.isNumber }
        let rest = version.dropFirst(1 + digits.count)
        let stage = rest.isEmpty ? 2 : rest.hasPrefix("beta") ? 1 : 0
        return stage * 1_000_000 + (Int(digits) ?? 0) * 1000 + (Int(rest.drop { !$0.isNumber }) ?? 0)
    }
}
