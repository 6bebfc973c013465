// Authorizes streams into pods (exec, attach, port-forward). A WebSocket starts with a GET, so going by the HTTP method
// alone would let every reader run commands. All such streams therefore need the verb `create`, whatever their
// protocol.
import API
import Access
import KVCore
import NetHTTP
import Objects

extension APIServer {
    /// Paths of the kubelet that reach into a running container.
    private static let streamPaths: Set<String> = ["exec", "attach", "portForward", "run"]

    /// Whether the path that a kubelet gets runs a command or opens a stream. Reads the path as kubelets do.
    static func reachesIntoPod(_ kubeletPath: String) -> Bool {
        kubeletPath.split(byte: "/").first.map { streamPaths.contains(String($0)) } ?? false
    }

    /// Refuses a stream unless the user also has the verb `create`.
    func requireCreatePermission(_ exchange: Exchange) async throws(StatusError) {
        var attributes = exchange.attributes
        if attributes.verb == "create" { return }
        attributes.verb = "create"
        let createAttributes = attributes
        let reader = objects.reader(try exchange.state.requireConfirmed().view())
        let decision = try await policy.access.runWithWebhooks(using: AccessConsultation()) { () throws(StatusError) in
            policy.access.authorize(createAttributes, reader: reader)
        }
        if decision.outcome != .allowed { throw Refusals.refused(createAttributes, decision) }
    }
}
