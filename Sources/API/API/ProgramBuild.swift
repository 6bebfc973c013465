// The identity of a build of Tern: version, commit and platform, as `tern version`, `/version`, the metric
// `kubernetes_build_info` and the package report them. The executable reads the commit and passes it down. Pure.

/// The commit from which a program was built.
package struct ProgramBuild: Hashable, Sendable {
    /// The state of the source tree, with the names that Kubernetes uses. `archive` is an export by `git archive`.
    package enum TreeState: String, Sendable { case clean, dirty, archive }

    /// The Kubernetes version, with Tern's release number as build metadata, so that version checks of Helm charts
    /// pass. Earlier programs parse exactly this form: the commit must not become a part of it.
    package static let version = "v1.36.0+tern.2"
    #if arch(arm64)
        package static let platform = "linux/arm64"
    #else
        package static let platform = "linux/amd64"
    #endif

    package let commit: String
    /// The time of the commit in seconds since 1970. It stands in for a build time, so that builds are reproducible.
    package let seconds: Double
    package let treeState: TreeState

    private init?(commit: String, seconds: Double?, treeState: String) {
        guard !commit.isEmpty, commit.allSatisfy(\.isHexDigit), let seconds, let state = TreeState(rawValue: treeState)
        else { return nil }
        self.commit = commit
        self.seconds = seconds
        self.treeState = state
    }

    /// Parses "COMMIT SECONDS STATE", the output of `scripts/stamp.sh`; nil for any other text.
    package init?(stamp: String) {
        let words = stamp.split(separator: " ").map(String.init)
        guard words.count == 3 else { return nil }
        self.init(commit: words[0], seconds: UInt32(words[1]).map { Double($0) }, treeState: words[2])
    }

    /// Parses the labels of `kubernetes_build_info`; nil if they name no commit, as with earlier releases.
    package init?(metricLabels labels: [String: String]) {
        self.init(
            commit: labels["git_commit"] ?? "", seconds: labels["build_date"].flatMap { Timestamp.parse($0) },
            treeState: labels["git_tree_state"] ?? "")
    }

    /// The first 12 digits of the commit, with ".dirty" if the tree had uncommitted changes.
    package var shortCommit: String { commit.prefix(12) + (treeState == .dirty ? ".dirty" : "") }

    /// The commit and its time, formatted for display.
    package var summary: String { "commit \(shortCommit), \(Timestamp.text(seconds))" }

    /// The suffix after the version in a package's name. The time comes first, so that dpkg sorts a later commit
    /// higher.
    package var packageSuffix: String { "+\(Timestamp.text(seconds).filter(\.isNumber)).\(shortCommit)" }

    /// The labels of `kubernetes_build_info`. An unknown build has the placeholders that Kubernetes uses.
    package static func metricLabels(of build: ProgramBuild?) -> [String: String] {
        let numbers = version.dropFirst().split(separator: ".").map(String.init)
        return [
            "major": numbers[0], "minor": numbers[1], "git_version": version, "git_commit": build?.commit ?? "",
            "git_tree_state": build?.treeState.rawValue ?? "", "build_date": Timestamp.text(build?.seconds ?? 0),
            "compiler": "swift", "platform": platform
        ]
    }
}
