// What a worker says on its Node about claims of the class `local`: which are above their size, for the verdict, and
// whose pods it takes despite `DiskPressure`, for the scheduler. No I/O.
import API
import Health

package struct ClaimReport: Sendable {
    /// Lists `namespace/name` of claims, separated by commas. `SchedulingNode` reads it.
    package static let admissionAnnotation: String = "tern.local/claims-admitted"
    /// Pods of further claims wait for the end of the pressure.
    private static let admittedMax: Int = 250

    private let known: [ClaimUsage]
    /// The keys of the claims that have no measurement or no size yet.
    private let unknown: Set<String>
    private let admitted: Set<String>

    package init(known: [ClaimUsage], unknown: Set<String> = [], admitted: Set<String> = []) {
        (self.known, self.unknown, self.admitted) = (known, unknown, admitted)
    }

    /// The claims that have no part in filling the disk. Their pods can run on no other node.
    static func innocent(among claims: [ClaimUsage]) -> Set<String> {
        let keys = claims.filter { !DiskResource.allCases.contains(where: $0.isBurden) }.map(\.key)
        return Set(keys.sorted().prefix(admittedMax))
    }

    /// A merge patch for the Node; nil if its annotations are right. An unknown claim keeps what the Node says of it.
    package func patch(for node: JSON) -> JSON? {
        let listed = OverSizeClaim.listed(in: node)
        let threats = Set(listed.filter { $0.threat != .harmless }.map(\.key))
        let current = known.compactMap { $0.finding(wasThreat: threats.contains($0.key)) }
        func rank(_ claim: OverSizeClaim) -> (Int, Int64, String) {
            (claim.threat == .harmless ? 1 : 0, -claim.usedMin, claim.key)
        }
        let claims = (current + listed.filter { unknown.contains($0.key) }).sorted { rank($0) < rank($1) }
        let wanted: [(name: String, text: String?)] = [
            (OverSizeClaim.annotation, OverSizeClaim.text(of: claims)),
            (Self.admissionAnnotation, admitted.isEmpty ? nil : admitted.sorted().joined(separator: ","))
        ]
        var patch: JSON = [:]
        for (name, text) in wanted where node.annotations[name] != text {
            patch["metadata", "annotations", name] = .some(text.map(JSON.string) ?? JSON.null)
        }
        // Write `.none`, because a plain `nil` would be taken as the JSON value null.
        return patch == [:] ? .none : .some(patch)
    }
}
