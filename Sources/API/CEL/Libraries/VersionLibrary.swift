// The CEL library for semantic versions: `semver('1.2.3').isLessThan(semver('2.0.0'))`.
//
// An overload lists the function's name, cel-go's overload ID, the parameter types, the result type and the body.
// `.member` makes a method, whose first parameter is the receiver. In a body, `$0` is the `Frame`, the state of the
// evaluation, and `$1` and `$2` are the call's arguments. `StringLibrary.string` unwraps a string value.
import API

package struct SemanticVersion: Sendable, Hashable {
    private enum Identifier: Hashable, Sendable {
        case number(UInt64)
        case text(String)

        var text: String {
            switch self {
            case .number(let value): String(value)
            case .text(let value): value
            }
        }
    }

    let major: UInt64
    let minor: UInt64
    let patch: UInt64
    /// The pre-release identifiers: `rc` and `1` in `1.2.3-rc.1`.
    private let preRelease: [Identifier]
    private let build: [String]

    package init(_ text: String) throws(CELFailure) {
        if text.isEmpty { throw CELFailure("Version string empty") }
        let parts = text.split(separator: ".", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3 else { throw CELFailure("No Major.Minor.Patch elements found") }
        let patchAndBuild = parts[2].split(separator: "+", maxSplits: 1, omittingEmptySubsequences: false)
        let patchAndPreRelease = patchAndBuild[0].split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        major = try Self.parseNumber(parts[0], "major", "Major")
        minor = try Self.parseNumber(parts[1], "minor", "Minor")
        patch = try Self.parseNumber(patchAndPreRelease[0], "patch", "Patch")
        var identifiers: [Identifier] = []
        if patchAndPreRelease.count > 1 {
            for part in patchAndPreRelease[1].split(separator: ".", omittingEmptySubsequences: false) {
                identifiers.append(try Self.parseIdentifier(part))
            }
        }
        preRelease = identifiers
        build =
            patchAndBuild.count > 1
            ? patchAndBuild[1].split(separator: ".", omittingEmptySubsequences: false).map(String.init) : []
        for part in build {
            if part.isEmpty { throw CELFailure("Build meta data is empty") }
            if !Self.hasOnlyIdentifierCharacters(part) {
                throw CELFailure("Invalid character(s) found in build meta data \(Go.quote(part))")
            }
        }
    }

    private static func hasOnlyIdentifierCharacters(_ text: some StringProtocol) -> Bool {
        text.utf8.allSatisfy { $0.isASCIIAlphanumeric || $0 == UInt8(ascii: "-") }
    }

    private static func parseNumber(
        _ text: Substring, _ name: String, _ capitalizedName: String
    ) throws(CELFailure) -> UInt64 {
        let quoted = Go.quote(String(text))
        guard text.utf8.allSatisfy({ $0.isASCIIDigit }) else {
            throw CELFailure("Invalid character(s) found in \(name) number \(quoted)")
        }
        if text.count > 1 && text.first == "0" {
            throw CELFailure("\(capitalizedName) number must not contain leading zeroes \(quoted)")
        }
        guard let value = UInt64(text) else { throw CELFailure("strconv.ParseUint: parsing \(quoted): invalid syntax") }
        return value
    }

    private static func parseIdentifier(_ text: Substring) throws(CELFailure) -> Identifier {
        let quoted = Go.quote(String(text))
        if text.isEmpty { throw CELFailure("Prerelease is empty") }
        if text.utf8.allSatisfy({ $0.isASCIIDigit }) {
            if text.count > 1 && text.first == "0" {
                throw CELFailure("Numeric PreRelease version must not contain leading zeroes \(quoted)")
            }
            if let value = UInt64(text) { return .number(value) }
        }
        guard hasOnlyIdentifierCharacters(text) else {
            throw CELFailure("Invalid character(s) found in prerelease \(quoted)")
        }
        return .text(String(text))
    }

    /// Parses a version leniently, accepting forms such as `v1.2` and `01.2.3`.
    init(normalizing text: String) throws(CELFailure) {
        let withoutPrefix = text.hasPrefix("v") ? text.dropFirst() : text[...]
        var parts = withoutPrefix.split(separator: ".", maxSplits: 2, omittingEmptySubsequences: false).map {
            part -> String in
            // Drops leading zeros, but keeps one if no other digit follows, as in `00` or `0-rc`.
            guard part.count > 1 else { return String(part) }
            let rest = part.drop { $0 == "0" }
            return rest.first.map { $0.isASCII && $0.isNumber } == true ? String(rest) : "0" + rest
        }
        if parts.count < 3, let last = parts.last, last.contains(where: { $0 == "+" || $0 == "-" }) {
            throw CELFailure("short version cannot contain PreRelease/Build meta data")
        }
        while parts.count < 3 { parts.append("0") }
        try self.init(parts.joined(separator: "."))
    }

    /// Compares two versions and returns a negative number, 0 or a positive one. Build metadata is ignored.
    func order(_ other: SemanticVersion) -> Int {
        for (left, right) in [(major, other.major), (minor, other.minor), (patch, other.patch)] where left != right {
            return left < right ? -1 : 1
        }
        // A release is greater than its pre-releases.
        if preRelease.isEmpty || other.preRelease.isEmpty {
            return (preRelease.isEmpty ? 1 : 0) - (other.preRelease.isEmpty ? 1 : 0)
        }
        for (left, right) in zip(preRelease, other.preRelease) where left != right {
            switch (left, right) {
            case (.number(let a), .number(let b)): return a < b ? -1 : 1
            case (.text(let a), .text(let b)): return a.utf8.lexicographicallyPrecedes(b.utf8) ? -1 : 1
            case (.number, .text): return -1
            case (.text, .number): return 1
            }
        }
        return (preRelease.count - other.preRelease.count).signum()
    }

    var text: String {
        let core = "\(major).\(minor).\(patch)"
        let preReleaseSuffix = preRelease.isEmpty ? "" : "-" + preRelease.map(\.text).joined(separator: ".")
        return core + preReleaseSuffix + (build.isEmpty ? "" : "+" + build.joined(separator: "."))
    }
}

enum VersionLibrary {
    private static let type = CELType.object("kubernetes.Semver")
    private static let parsingCost = CostFormula.stringScan(passes: 1, keepsSize: false)

    private static func version(_ value: CELValue) throws(CELFailure) -> SemanticVersion {
        guard case .version(let version) = value else { throw .noSuchOverload }
        return version
    }

    /// Evaluates `semver(value, normalizes)`. If `normalizes` is true, forms such as `v1.2` are accepted.
    private static func parse(_ value: CELValue, _ normalizes: CELValue) throws(CELFailure) -> SemanticVersion {
        let text = try StringLibrary.string(value)
        guard case .bool(let normalizes) = normalizes else { throw .noSuchOverload }
        return try normalizes ? SemanticVersion(normalizing: text) : SemanticVersion(text)
    }

    private static func isVersion(_ value: CELValue, _ normalizes: CELValue) -> CELValue {
        do { _ = try parse(value, normalizes) } catch { return .bool(false) }
        return .bool(true)
    }

    private static func componentAccessor(
        _ function: String, _ read: @escaping @Sendable (SemanticVersion) -> UInt64
    ) -> Overload {
        .member(
            function, "semver_\(function)", [type], .int,
            .unary { _, value in
                .int(Int64(truncatingIfNeeded: read(try version(value))))
            })
    }

    static let overloads: [Overload] = [
        Overload(
            "semver", "string_to_semver", [.string], type, costFormula: parsingCost,
            .unary {
                .version(try parse($1, .bool(false)))
            }),
        Overload(
            "semver", "string_bool_to_semver", [.string, .bool], type, costFormula: parsingCost,
            .binary {
                .version(try parse($1, $2))
            }),
        Overload(
            "isSemver", "is_semver_string", [.string], .bool, costFormula: parsingCost,
            .unary { isVersion($1, .bool(false)) }),
        Overload(
            "isSemver", "is_semver_string_bool", [.string, .bool], .bool, costFormula: parsingCost,
            .binary { isVersion($1, $2) }),
        .member(
            "isGreaterThan", "semver_is_greater_than", [type, type], .bool,
            .binary {
                .bool(try version($1).order(try version($2)) > 0)
            }),
        .member(
            "isLessThan", "semver_is_less_than", [type, type], .bool,
            .binary {
                .bool(try version($1).order(try version($2)) < 0)
            }),
        .member(
            "compareTo", "semver_compare_to", [type, type], .int,
            .binary {
                .int(Int64(try version($1).order(try version($2))))
            }),
        componentAccessor("major", \.major), componentAccessor("minor", \.minor), componentAccessor("patch", \.patch)
    ]
}
