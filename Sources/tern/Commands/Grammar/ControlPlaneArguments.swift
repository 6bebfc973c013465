// The flags `--api-address`, `--control-plane-endpoint` and `--tls-san`: the extra names and addresses by which clients
// reach the masters.
import ArgumentParser
import Operations

struct ControlPlaneArguments: ParsableArguments {
    @Option(
        help: """
            A load balancer or DNS name for all masters, HOST or HOST:PORT. Printed commands and kubeconfigs use it.
            """
    )
    var controlPlaneEndpoint: String?
    @Option(help: "A free address of the masters' network, which one of them holds at a time; \"\" removes it.")
    var apiAddress: String?

    @Option(help: "An additional name or address in the masters' certificates. May be repeated.")
    var tlsSan: [String] = []

    func validate() throws {
        // Applies the flags to empty names, only to check their syntax.
        do { _ = try applied(to: ControlPlaneNames()) } catch { throw ValidationError("\(error)") }
    }

    var isAnySet: Bool { controlPlaneEndpoint != nil || apiAddress != nil || !tlsSan.isEmpty }

    /// Returns `names` with the given flags applied. An omitted flag keeps the existing value.
    func applied(to names: ControlPlaneNames, port: String = "6443") throws(ControlPlaneNameError) -> ControlPlaneNames
    {
        var names = names
        if let apiAddress { try names.use(sharedAddress: apiAddress, port: port) }
        if let controlPlaneEndpoint { try names.use(endpoint: controlPlaneEndpoint) }
        if !tlsSan.isEmpty { try names.use(extraNames: tlsSan) }
        return names
    }

    /// The options as shell words, for a command that the operator types.
    var shellArguments: String {
        // Quotes values with a bracket or a star, which a shell would expand as a pattern.
        func quoted(_ text: String) -> String {
            text.contains { "[*".contains($0) } || text.isEmpty ? "\"\(text)\"" : text
        }
        let endpoint = controlPlaneEndpoint.map { " --control-plane-endpoint \(quoted($0))" } ?? ""
        return (apiAddress.map { " --api-address \(quoted($0))" } ?? "") + endpoint
            + tlsSan.map { " --tls-san \(quoted($0))" }.joined()
    }
}
