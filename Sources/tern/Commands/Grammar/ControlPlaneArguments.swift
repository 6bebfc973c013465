// The flags `--api-address`, `--control-plane-endpoint` and `--tls-san`: the extra names and addresses by which clients
// reach the masters.
import Admin
import ArgumentParser
import Operations

struct ControlPlaneArguments: ParsableArguments {
    @Option(
        help: """
            A load balancer or DNS name for all masters, HOST or HOST:PORT. Printed commands and kubeconfigs use it.
            """
    )
    var controlPlaneEndpoint: String?
    @Option(
        help: """
            A virtual IP for the API: a free address in the masters' network. One master holds it at a time; \"\" \
            removes it.
            """)
    var apiAddress: String?

    @Option(help: "An additional name or address in the masters' certificates. May be repeated.")
    var tlsSan: [String] = []

    func validate() throws {
        // Applies the flags to empty names, only to check their syntax.
        do { _ = try change.applied(to: ControlPlaneNames()) } catch { throw ValidationError("\(error)") }
    }

    var change: NameChange { NameChange(endpoint: controlPlaneEndpoint, sharedAddress: apiAddress, extraNames: tlsSan) }
}
