// The version of a Tern program, as masters and nodes report it: v1.36.0+tern.1. No I/O.

package struct ProgramVersion: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var description: String
    /// Kubernetes' version and Tern's own number.
    private var numbers: [Int]

    /// Parses a version such as `v1.36.0+tern.2`; nil for any other form.
    package init?(_ text: String) {
        guard let match = text.wholeMatch(of: #/v(\d{1,9})\.(\d{1,9})\.(\d{1,9})\+tern\.(\d{1,9})/#) else { return nil }
        description = text
        numbers = [match.1, match.2, match.3, match.4].compactMap { Int($0) }
    }

    package static func < (a: ProgramVersion, b: ProgramVersion) -> Bool {
        a.numbers.lexicographicallyPrecedes(b.numbers)
    }

    /// The version in the form used by the Debian packages, without the leading `v`.
    package var package: String { String(description.dropFirst()) }
}
