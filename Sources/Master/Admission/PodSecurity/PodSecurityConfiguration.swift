// The operator's settings for Pod Security: the default levels for namespaces without labels, and the exemptions. The
// file has kube-apiserver's format, an `AdmissionConfiguration` that contains a `PodSecurityConfiguration`.
import API
import Objects

/// Defaults and exemptions of Pod Security.
package struct PodSecurityConfiguration: Sendable, Equatable {
    package var defaults = PodSecurityPolicy()
    /// The exempt namespaces.
    package var namespaces: Set<String> = []
    /// The users whose pods are exempt.
    package var users: Set<String> = []
    /// The runtime classes whose pods are exempt.
    package var runtimeClasses: Set<String> = []

    package init() {}

    /// Why a file is refused.
    package struct Problem: Error, Equatable, CustomStringConvertible {
        package var description: String
    }

    /// Reads the content of `--admission-control-config-file`.
    package init(file: JSON) throws(Problem) {
        guard file.kind == "AdmissionConfiguration", file.apiVersion == "apiserver.config.k8s.io/v1" else {
            throw Problem(description: "must be an AdmissionConfiguration of apiserver.config.k8s.io/v1")
        }
        for plugin in file[list: "plugins"] where plugin["name"] != "EventRateLimit" {
            guard plugin["name"] == "PodSecurity" else {
                let name = Go.quote(plugin[text: "name"])
                throw Problem(
                    description: "plugin \(name) has no configuration here, only PodSecurity and EventRateLimit have")
            }
            guard let configuration = plugin["configuration"], !configuration.isNull else {
                throw Problem(description: "plugin \"PodSecurity\" needs its configuration in the same file")
            }
            try read(configuration)
        }
    }

    private mutating func read(_ json: JSON) throws(Problem) {
        guard json.kind == "PodSecurityConfiguration", json.apiVersion == "pod-security.admission.config.k8s.io/v1"
        else {
            throw Problem(
                description: "must be a PodSecurityConfiguration of pod-security.admission.config.k8s.io/v1")
        }
        var labels: [String: String] = [:]
        for member in json["defaults"]?.object ?? [:] {
            labels[PodSecurityPolicy.labelPrefix + member.key] = member.value.string ?? member.value.text
        }
        var problems: [FieldError] = []
        // Set `warn` explicitly, so that it does not follow `enforce`. That rule applies only to a namespace's labels.
        let warnDefault = [PodSecurityPolicy.labelPrefix + "warn": "privileged"]
        defaults = PodSecurityPolicy(
            labels: labels.merging(warnDefault) { configured, _ in configured }, defaults: PodSecurityPolicy(),
            problems: &problems)
        if let problem = problems.first {
            throw Problem(description: "defaults: \(problem.message)")
        }
        namespaces = Set(json["exemptions"]?[list: "namespaces"].compactMap(\.string) ?? [])
        users = Set(json["exemptions"]?[list: "usernames"].compactMap(\.string) ?? [])
        runtimeClasses = Set(json["exemptions"]?[list: "runtimeClasses"].compactMap(\.string) ?? [])
    }
}
