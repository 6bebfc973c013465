// Joins the differences of an end state that come from one wrong value into one finding. No I/O.

extension Breach {
    /// A round keeps so many findings of one promise.
    static let findingsMax: Int = 50
    /// Shorter values are equal by chance.
    private static let valueCharactersMin: Int = 3

    /// The one value that a field has gained and the one that it has lost, without quotes, so that a number equals its
    /// copy in a ConfigMap.
    static func specific(_ found: [String], _ usual: [String]) -> [String]? {
        let sides = [Set(found).subtracting(usual), Set(usual).subtracting(found)]
        let pair: [String] = sides.joined().map { $0.filter { $0 != "\"" } }
        let isCommon = pair.contains { $0.count < valueCharactersMin || ["true", "false"].contains($0.lowercased()) }
        return sides.allSatisfy { $0.count == 1 } && !isCommon ? pair : nil
    }

    /// Keeps the order of the findings that remain. Each of the others is among the consequences of one of them.
    static func merged(_ differences: [Breach]) -> [Breach] {
        var findings: [Breach] = []
        let (direct, derived) = (differences.filter { !$0.mayBeDerived }, differences.filter(\.mayBeDerived))
        for difference in direct + derived {
            let index = findings.prefix(findingsMax).firstIndex { finding in
                ([finding] + finding.consequences.prefix(findingsMax)).contains(where: difference.follows)
            }
            if let index { findings[index].consequences.append(difference) } else { findings.append(difference) }
        }
        return findings
    }

    private var field: Substring { remedy?.drop { $0 != ":" }.dropFirst() ?? "" }
    /// `default/web` of `deployments.apps default/web`
    private var name: Substring { object.drop { $0 != " " }.dropFirst() }
    /// Operators keep a hash of an object's content in its annotations or labels.
    private var isMark: Bool { field.hasPrefix("metadata.annotations.") || field.hasPrefix("metadata.labels.") }
    private var isGeneratedPod: Bool { object.hasPrefix("pods ") && object.hasSuffix("*") }
    private var mayBeDerived: Bool { isMark || isGeneratedPod }

    /// Whether the second pair of values differs only by the first, as a URL does by its port.
    private static func explains(_ part: [String], _ whole: [String]) -> Bool {
        whole[0].replacing(part[0], with: part[1]) == whole[1]
    }

    private func follows(_ cause: Breach) -> Bool {
        if let values, let other = cause.values, Self.explains(values, other) || Self.explains(other, values) {
            return true
        }
        if isGeneratedPod, cause.field.hasPrefix("spec."), name.hasPrefix(cause.name + "-") { return true }
        return isMark && object == cause.object && !cause.isMark
    }
}
