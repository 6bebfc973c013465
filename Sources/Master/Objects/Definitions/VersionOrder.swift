// Sorts API versions by priority, so that discovery can name the preferred one.

package enum VersionOrder {
    /// Larger numbers count as this one, so that the name of a CRD's version cannot make the rank overflow.
    private static let numberMax = (1 << 30) - 1

    /// The rank of a version such as `v2beta1`: stable above beta above alpha, each by number.
    package static func rank(_ version: String) -> Int {
        let digits = version.dropFirst().prefix { $0.isNumber }
        let rest = version.dropFirst(1 + digits.count)
        let stage = rest.isEmpty ? 2 : rest.hasPrefix("beta") ? 1 : 0
        let major = min(Int(digits) ?? 0, numberMax)
        let minor = min(Int(rest.drop { !$0.isNumber }) ?? 0, numberMax)
        return (stage << 60) | (major << 30) | minor
    }
}
