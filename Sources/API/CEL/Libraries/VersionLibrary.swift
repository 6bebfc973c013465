// The CEL library for semantic versions: `semver('1.2.3').isLessThan(semver('2.0.0'))`.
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
    private let release: [Identifier]
    private let build: [String]

    init(_ text: String) throws(CELFailure) {
        if text.isEmpty { throw CELFailure("Version string empty") }
        let parts = text.split(separator: ".", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3 else { throw CELFailure("No Major.Minor.Patch elements found") }
        let last = parts[2].split(separator: "+", maxSplits: 1, omittingEmptySubsequences: false)
        let core = last[0].split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        major = try Self.number(parts[0], "major", "Major")
        minor = try Self.number(parts[1], "minor", "Minor")
        patch = try Self.number(core[0], "patch", "Patch")
        var identifiers: [Identifier] = []
        if core.count > 1 {
            for part in core[1].split(separator: ".", omittingEmptySubsequences: false) {
                identifiers.append(try Self.identifier(part))
            }
        }
        release = identifiers
        build = last.count > 1 ? last[1].split(separator: ".", omittingEmptySubsequences: false).map(String.init) : []
        for part in build {
            if part.isEmpty { throw CELFailure("Build meta data is empty") }
            if !Self.isPlain(part) {
                throw CELFailure("Invalid character(s) found in build meta data \(Go.quote(part))")
            }
        }
    }

    private static func isPlain(_ text: some StringProtocol) -> Bool {
        text.utf8.allSatisfy { $0 | 0x20 &- 97 < 26 || $0 &- 48 < 10 || $0 == UInt8(ascii: "-") }
    }

    private static func number(_ text: Substring, _ name: String, _ title: String) throws(CELFailure) -> UInt64 {
        let shown = Go.quote(String(text))
        guard text.utf8.allSatisfy({ $0 &- 48 < 10 }) else {
            throw CELFailure("Invalid character(s) found in \(name) number \(shown)")
        }
        if text.count > 1 && text.first == "0" {
            throw CELFailure("\(title) number must not contain leading zeroes \(shown)")
        }
        guard let value = UInt64(text) else { throw CELFailure("strconv.ParseUint: parsing \(shown): invalid syntax") }
        return value
    }

    private static func identifier(_ text: Substring) throws(CELFailure) -> Identifier {
        let shown = Go.quote(String(text))
        if text.isEmpty { throw CELFailure("Prerelease is empty") }
        if text.utf8.allSatisfy({ $0 &- 48 < 10 }) {
            if text.count > 1 && text.first == "0" {
                throw CELFailure("Numeric PreRelease version must not contain leading zeroes \(shown)")
            }
            if let value = UInt64(text) { return .number(value) }
        }
        guard isPlain(text) else { throw CELFailure("Invalid character(s) found in prerelease \(shown)") }
        return .text(String(text))
    }

    /// Parses a version leniently, accepting forms such as `v1.2` and `01.2.3`.
    init(normalizing text: String) throws(CELFailure) {
        let bare = text.hasPrefix("v") ? text.dropFirst() : text[...]
        var parts = bare.split(separator: ".", maxSplits: 2, omittingEmptySubsequences: false).map { part -> String in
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
        if release.isEmpty || other.release.isEmpty {
            return (release.isEmpty ? 1 : 0) - (other.release.isEmpty ? 1 : 0)
        }
        for (left, right) in zip(release, other.release) where left != right {
            switch (left, right) {
            case (.number(let a), .number(let b)): return a < b ? -1 : 1
            case (.text(let a), .text(let b)): return a.utf8.lexicographicallyPrecedes(b.utf8) ? -1 : 1
            case (.number, .text): return -1
            case (.text, .number): return 1
            }
        }
        return (release.count - other.release.count).signum()
    }

    var text: String {
        let core = "\(major).\(minor).\(patch)"
        let mark = release.isEmpty ? "" : "-" + release.map(\.text).joined(separator: ".")
        return core + mark + (build.isEmpty ? "" : "+" + build.joined(separator: "."))
    }
}

enum VersionLibrary {
    private static let type = CELType.object("kubernetes.Semver")
    private static let parsing = Price.text(times: 1, keepsSize: false)

    private static func version(_ value: CELValue) throws(CELFailure) -> SemanticVersion {
        guard case .version(let version) = value else { throw .noSuchOverload }
        return version
    }

    private static func parse(_ value: CELValue, _ normalizes: CELValue) throws(CELFailure) -> SemanticVersion {
        let text = try TextLibrary.string(value)
        guard case .bool(let normalizes) = normalizes else { throw .noSuchOverload }
        return try normalizes ? SemanticVersion(normalizing: text) : SemanticVersion(text)
    }

    private static func isVersion(_ value: CELValue, _ normalizes: CELValue) -> CELValue {
        do { _ = try parse(value, normalizes) } catch { return .bool(false) }
        return .bool(true)
    }

    private static func number(
        _ function: String, _ read: @escaping @Sendable (SemanticVersion) -> UInt64
    ) -> Overload {
        .member(
            function, "semver_\(function)", [type], .int,
            .one { _, value in
                .int(Int64(truncatingIfNeeded: read(try version(value))))
            })
    }

    static let overloads: [Overload] = [
        Overload(
            "semver", "string_to_semver", [.string], type, price: parsing,
            .one {
                .version(try parse($1, .bool(false)))
            }),
        Overload(
            "semver", "string_bool_to_semver", [.string, .bool], type, price: parsing,
            .two {
                .version(try parse($1, $2))
            }),
        Overload(
            "isSemver", "is_semver_string", [.string], .bool, price: parsing, .one { isVersion($1, .bool(false)) }),
        Overload(
            "isSemver", "is_semver_string_bool", [.string, .bool], .bool, price: parsing, .two { isVersion($1, $2) }),
        .member(
            "isGreaterThan", "semver_is_greater_than", [type, type], .bool,
            .two {
                .bool(try version($1).order(try version($2)) > 0)
            }),
        .member(
            "isLessThan", "semver_is_less_than", [type, type], .bool,
            .two {
                .bool(try version($1).order(try version($2)) < 0)
            }),
        .member(
            "compareTo", "semver_compare_to", [type, type], .int,
            .two {
                .int(Int64(try version($1).order(try version($2))))
            }),
        number("major", \.major), number("minor", \.minor), number("patch", \.patch)
    ]
}
