// A namespace's Pod Security policy: a level and a version for each of the modes enforce, audit and warn. The values
// come from the namespace's labels, or else from the server's configuration. No I/O.
import API
import Kinds
import Objects

/// A level of the Pod Security Standards, from the loosest to the strictest.
package enum PodSecurityLevel: String, Sendable, CaseIterable, Comparable {
    case privileged, baseline, restricted

    package static func < (left: PodSecurityLevel, right: PodSecurityLevel) -> Bool { left.rank < right.rank }
    private var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
}

/// A version of the standards: that of a Kubernetes release, or always the newest.
package enum PodSecurityVersion: Sendable, Hashable, CustomStringConvertible {
    case latest
    /// `v1.<minor>`
    case release(minor: Int)

    /// Parses `latest` or a version such as `v1.25`; nil for anything else.
    package init?(_ text: String) {
        if text == "latest" {
            self = .latest
            return
        }
        let digits = text.dropFirst(3)
        guard text.hasPrefix("v1."), digits == "0" || !digits.hasPrefix("0"), digits.utf8.allSatisfy(Names.isDigit),
            let minor = Int(digits)
        else { return nil }
        self = .release(minor: minor)
    }

    package var description: String {
        switch self {
        case .latest: "latest"
        case .release(let minor): "v1.\(minor)"
        }
    }
}

/// The level and version of one mode, such as `restricted:latest`.
package struct PodSecurityLevelVersion: Sendable, Hashable, CustomStringConvertible {
    package var level: PodSecurityLevel = .privileged
    package var version: PodSecurityVersion = .latest

    package init(_ level: PodSecurityLevel = .privileged, _ version: PodSecurityVersion = .latest) {
        self.level = level
        self.version = version
    }

    package var description: String { "\(level.rawValue):\(version)" }
}

/// The level and version of each mode in a namespace.
package struct PodSecurityPolicy: Sendable, Hashable {
    /// The standard whose violations are rejected.
    package var enforce = PodSecurityLevelVersion()
    /// The standard whose violations are recorded in the audit log and counted.
    package var audit = PodSecurityLevelVersion()
    /// The standard whose violations cause a warning.
    package var warn = PodSecurityLevelVersion()

    package init() {}

    static let labelPrefix = "pod-security.kubernetes.io/"

    /// Reads a namespace's labels, falling back on `defaults`. An invalid level means `restricted` for enforcing, and
    /// `privileged` for audit and warnings. An invalid version means the latest.
    package init(labels: [String: String], defaults: PodSecurityPolicy, problems: inout [FieldError]) {
        self = defaults
        var issues = Issues()
        let hasEnforceLabel = Self.read("enforce", labels, &enforce, ifInvalid: .restricted, &issues)
        _ = Self.read("audit", labels, &audit, ifInvalid: .privileged, &issues)
        _ = Self.read("warn", labels, &warn, ifInvalid: .privileged, &issues)
        // A namespace that enforces a level also warns the authors of workloads whose pods would be refused.
        if labels[Self.labelPrefix + "warn"] == nil && hasEnforceLabel && enforce.level > warn.level {
            warn.level = enforce.level
            if labels[Self.labelPrefix + "warn-version"] == nil { warn.version = enforce.version }
        }
        problems = issues.list
    }

    /// Reads the level and version labels of one mode into `levelVersion`. Returns whether the level label is present
    /// and valid.
    private static func read(
        _ mode: String, _ labels: [String: String], _ levelVersion: inout PodSecurityLevelVersion,
        ifInvalid level: PodSecurityLevel, _ issues: inout Issues
    ) -> Bool {
        let path: FieldPath = "metadata.labels"
        var hasValidLevel = false
        if let text = labels[labelPrefix + mode] {
            hasValidLevel = PodSecurityLevel(rawValue: text) != nil
            levelVersion.level = PodSecurityLevel(rawValue: text) ?? level
            if !hasValidLevel {
                let validLevels = PodSecurityLevel.allCases.map(\.rawValue).joined(separator: ", ")
                issues.invalid(path.key(labelPrefix + mode), .string(text), "must be one of \(validLevels)")
            }
        }
        if let text = labels["\(labelPrefix)\(mode)-version"] {
            if PodSecurityVersion(text) == nil {
                issues.invalid(
                    path.key("\(labelPrefix)\(mode)-version"), .string(text), #"must be "latest" or "v1.x""#)
            }
            levelVersion.version = PodSecurityVersion(text) ?? .latest
        }
        return hasValidLevel
    }

    var isPrivileged: Bool { [enforce, audit, warn].allSatisfy { $0.level == .privileged } }
}
