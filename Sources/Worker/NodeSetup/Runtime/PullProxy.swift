// The proxy variables of containerd's environment, which decide how it reaches registries. No I/O.

package struct PullProxy: Sendable, Equatable {
    private static let names: [String] = ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"]

    /// The variables that have a value.
    package private(set) var variables: [String: String] = [:]

    /// No proxy.
    package init() {}

    /// Takes the settings from the worker's environment. Tern's own variables come before the usual ones.
    package init(worker variable: (String) -> String?) {
        func value(_ names: String...) -> String? { names.compactMap(variable).first { !$0.isEmpty } }
        variables["HTTP_PROXY"] = value("TERN_EGRESS_PROXY", "HTTP_PROXY", "http_proxy")
        variables["HTTPS_PROXY"] = value("TERN_EGRESS_PROXY", "HTTPS_PROXY", "https_proxy")
        if !variables.isEmpty { variables["NO_PROXY"] = value("TERN_EGRESS_DIRECT", "NO_PROXY", "no_proxy") }
    }

    /// Takes the settings of a running containerd from the text of `/proc/PID/environ`.
    package init(processEnvironment text: String) {
        for entry in text.split(separator: "\0") {
            let parts = entry.split(separator: "=", maxSplits: 1).map(String.init)
            if parts.count == 2, Self.names.contains(parts[0]) { variables[parts[0]] = parts[1] }
        }
    }
}
