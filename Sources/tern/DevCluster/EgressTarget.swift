// Decides which targets the gateway's proxy may connect to. Pods can reach the proxy too, so it refuses addresses of
// the developer's own machine, whose local services assume that only local clients reach them. The developer can allow
// exceptions with `TERN_EGRESS_ALLOW`.
import API
import KernelNetwork
import NIOCore
import NIOPosix
import NetBalancer
import Program

struct EgressTargets: Sendable {
    /// A target that the proxy does not connect to.
    struct Refusal: Error {}

    private let exceptions: Set<Backend>
    /// Resolves names in the machine's own network. Threads inherit the network of the thread that starts them.
    private let threads: NIOThreadPool

    /// `exceptions` lists targets (`host:port,...`, as clients write them) that are allowed although they lead to this
    /// machine. Call it in the machine's own network namespace.
    init(exceptions text: String) throws(CommandFailure) {
        let parsed = text.split(separator: ",").map { Backend(String($0)) }
        guard !parsed.contains(nil) else {
            throw CommandFailure("TERN_EGRESS_ALLOW has the form host:port,host:port, not '\(text)'")
        }
        exceptions = Set(parsed.compactMap(\.self))
        threads = NIOThreadPool(numberOfThreads: 4)
        threads.start()
    }

    /// The addresses to which a client that names this target may be connected.
    func addresses(of target: Backend, on loop: any EventLoop) -> EventLoopFuture<EgressAddresses> {
        threads.runIfActive(eventLoop: loop) { [exceptions] in
            let all = try RemoteAddresses.resolve(target.host)
            let allowed =
                exceptions.contains(target) ? all : RemoteAddresses.excludingLocal(all, own: try LocalAddresses.all())
            guard !allowed.isEmpty else { throw Refusal() }
            let addresses = try allowed.map { try SocketAddress(ipAddress: $0.description, port: target.port) }
            return EgressAddresses(loop: loop, addresses: addresses)
        }
    }
}

/// A resolver that returns fixed addresses, so that a connection goes to the addresses that were checked.
struct EgressAddresses: Resolver, Sendable {
    let loop: any EventLoop
    let addresses: [SocketAddress]

    func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        loop.makeSucceededFuture(addresses.filter { $0.protocol == .inet })
    }
    func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        loop.makeSucceededFuture(addresses.filter { $0.protocol == .inet6 })
    }
    func cancelQueries() {}
}
