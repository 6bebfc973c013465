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
        let consultation = AccessConsultation()
        func decide() async throws(StatusError) -> AuthorizationDecision {
            try await policy.access.runWithWebhooks(using: consultation) { () throws(StatusError) in
                policy.access.authorize(createAttributes, reader: objects.reader())
            }
        }
        if try await decide().outcome == .allowed { return }
        // This master may lag behind, so it catches up with the leader (ReadIndex) before a denial is final.
        try await objects.store.barrier()
        let decision = try await decide()
        if decision.outcome != .allowed { throw Refusals.refused(createAttributes, decision) }
    }
}
