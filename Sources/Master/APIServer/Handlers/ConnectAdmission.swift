// Admission of exec, attach, port-forward and proxy before the stream begins. Webhooks and policies receive the options
// of the request as an object (`PodExecOptions`, ...), with the operation CONNECT.
import API
import NetHTTP
import Objects

extension APIServer {
    /// Throws when a webhook or policy refuses the connection. Otherwise `connect` gets the exchange with their
    /// warnings, which also go with its error.
    func admitConnect(
        _ exchange: Exchange, _ resource: ResourceSchema, _ subresource: SubresourceSchema,
        then connect: (Exchange) async throws(StatusError) -> Void
    ) async throws(StatusError) {
        let call = WriteCall(
            state: try exchange.state.requireConfirmed(), attributes: exchange.attributes, resource: resource,
            namespace: exchange.path.scope, name: exchange.path.name, subresource: subresource.name)
        let options = ConnectOptions.object(exchange, subresource.kind)
        let outcome = try await objects.admitConnectOptions(call, options)
        // A webhook for all resources may add fields that options do not have. Kubernetes drops those.
        if ConnectOptions.fields.contains(where: { outcome.object[$0] != options[$0] }) {
            throw Status.internalError(
                "admission webhooks and policies cannot change the options of \(subresource.name)")
        }
        exchange.warnings += outcome.warnings
        try await connect(exchange)
    }
}

enum ConnectOptions {
    private static let flags = ["stdin", "stdout", "stderr", "tty"]
    fileprivate static let fields: [String] = flags + ["container", "command", "ports", "path"]

    /// The query of the request as upstream's options object.
    static func object(_ exchange: Exchange, _ kind: GroupVersionKind) -> JSON {
        var options: JSON = ["kind": .string(kind.kind), "apiVersion": .string(kind.apiVersion)]
        switch kind.kind {
        case "PodExecOptions", "PodAttachOptions":
            for flag in flags where Parameter.bool(exchange.query(flag)) { options[flag] = true }
            if let container = exchange.query("container"), !container.isEmpty {
                options["container"] = .string(container)
            }
            let command = exchange.request.queryAll("command")
            if kind.kind == "PodExecOptions" { options["command"] = .array(command.map { .string($0) }) }
        case "PodPortForwardOptions":
            let ports = exchange.request.queryAll("ports").flatMap { $0.split(separator: ",") }.compactMap { Int64($0) }
            if !ports.isEmpty { options["ports"] = .array(ports.map { .int($0) }) }
        // The proxy options: `rest` is the path after `proxy`.
        default: options["path"] = .string(exchange.path.rest)
        }
        return options
    }
}
