// Defines a control (one check) of the Pod Security Standards, and evaluates a pod against all controls of a level. A
// control takes a pod and returns its violation, with Kubernetes' message. No I/O. See
// https://kubernetes.io/docs/concepts/security/pod-security-standards.
import API
import Access
import Kinds
import Objects

/// A pod's violation of one control.
package struct PodSecurityViolation: Sendable, Hashable {
    package var reason: String
    package var detail: String
}

/// A pod, or the template of one, as the controls read it.
package struct PodSecurityInput: Sendable {
    let annotations: [String: String]
    let spec: JSON
    /// All containers: init containers first, ephemeral ones last.
    let containers: [JSON]

    package init(_ pod: JSON) {
        annotations = pod.annotations
        spec = pod["spec"] ?? [:]
        containers = ContainerValidation.all(of: spec, at: .root).map(\.value)
    }

    var securityContext: JSON? { spec["securityContext"] }
    var isWindows: Bool { spec["os", "name"] == "windows" }
    /// Whether the pod has its own user namespace, so that its root has no rights on the host.
    var hasUserNamespace: Bool { spec["hostUsers"] == false }

    /// The names of the containers for which `isViolating` is true.
    func containerNames(where isViolating: (JSON) -> Bool) -> [String] {
        containers.filter(isViolating).map { $0[text: "name"] }
    }
}

/// A control, with its check for each release that changed it.
struct PodSecurityControl: Sendable {
    typealias Check = @Sendable (PodSecurityInput) -> PodSecurityViolation?

    struct Version: Sendable {
        /// The check applies from Kubernetes `1.<minor>` on.
        var minor: Int
        var check: Check
    }

    var name: String
    /// The baseline control that this one is a stricter form of.
    var replaces: String?
    /// The versions of the check, oldest first.
    var versions: [Version]

    /// The check as of a release; nil before the control existed.
    func check(asOf minor: Int) -> Check? { versions.last { $0.minor <= minor }?.check }
}

/// The standards as a whole.
package enum PodSecurityStandards {
    /// The last Kubernetes minor version that changed a control. Later versions have the same controls.
    private static let minorMax =
        (baseline + restricted).flatMap(\.versions).map(\.minor).max() ?? 0

    /// The pod's violations, in Kubernetes' order; empty if it complies.
    package static func violations(
        of pod: PodSecurityInput, by levelVersion: PodSecurityLevelVersion
    ) -> [PodSecurityViolation] {
        var minor = minorMax
        if case .release(let wanted) = levelVersion.version { minor = min(wanted, minorMax) }
        let controls: [PodSecurityControl]
        switch levelVersion.level {
        case .privileged: return []
        case .baseline: controls = baseline
        case .restricted:
            let stricter = restricted.filter { $0.check(asOf: minor) != nil }
            let replaced = Set(stricter.compactMap(\.replaces))
            controls = baseline.filter { !replaced.contains($0.name) } + stricter
        }
        return controls.compactMap { $0.check(asOf: minor)?(pod) }
    }

    /// Formats violations: `privileged (container "c" must not ...), hostPort (...)`.
    static func text(_ violations: [PodSecurityViolation]) -> String {
        violations.map { $0.detail.isEmpty ? $0.reason : "\($0.reason) (\($0.detail))" }.joined(separator: ", ")
    }
}

/// Formats the parts of violation messages as Kubernetes does.
enum PodSecurityText {
    static func quoted(_ names: some Sequence<String>) -> String {
        names.map { "\"\($0)\"" }.joined(separator: ", ")
    }

    /// Formats container names: `container "a"` or `containers "a", "b"`.
    static func containers(_ names: [String]) -> String {
        "\(names.count == 1 ? "container" : "containers") \(quoted(names))"
    }

    /// Names where the wrong value is set: in the pod, in containers or in both.
    static func offenders(pod isViolating: Bool, _ containers: [String]) -> String? {
        let parts = (isViolating ? ["pod"] : []) + (containers.isEmpty ? [] : [Self.containers(containers)])
        return parts.isEmpty ? nil : parts.joined(separator: " and ")
    }
}
