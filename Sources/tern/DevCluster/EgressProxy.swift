// A minimal HTTP proxy through which the hosts pull images. It supports only `CONNECT host:port`, and then relays bytes
// in both directions. The size of the request head is limited. Targets are resolved and connected in the machine's own
// network namespace, and must be other machines (see `EgressTargets`).
import Logging
import NIOCore
import NIOPosix
import NetBalancer
import Program

struct EgressProxy {
    static let headBytesMax = 8192
    /// A connection is closed if it has not sent a complete request head within this time.
    static let headTimeout = TimeAmount.seconds(30)
    /// Event loops in the cluster's network namespace, where the proxy accepts connections.
    var listenGroup: any EventLoopGroup
    /// Event loops in the machine's own network namespace, from which it connects to targets.
    var connectGroup: any EventLoopGroup
    var targets: EgressTargets
    var logger: Logger

    func listen(host: String, port: Int) async throws {
        let (connectGroup, targets) = (connectGroup, targets)
        let listenGroup = listenGroup
        _ = try await listenGroup.next().flatSubmit {
            ServerBootstrap(group: listenGroup)
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .childChannelOption(.allowRemoteHalfClosure, value: true)
                .childChannelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(ConnectHandler(connectGroup, targets))
                    }
                }
                .bind(host: host, port: port)
        }.get()
    }
}

/// Reads the CONNECT request, connects to the target, and then relays bytes between the two connections.
private final class ConnectHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer
    private let connectGroup: any EventLoopGroup
    private let targets: EgressTargets
    private var head = ByteBuffer()
    private var isHeadFinished = false
    private var headTimer: Scheduled<Void>?

    init(_ connectGroup: any EventLoopGroup, _ targets: EgressTargets) {
        (self.connectGroup, self.targets) = (connectGroup, targets)
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        headTimer = context.eventLoop.scheduleTask(in: EgressProxy.headTimeout) { channel.close(promise: nil) }
    }

    func handlerRemoved(context: ChannelHandlerContext) { headTimer?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        guard !isHeadFinished else { return }
        head.writeBuffer(&bytes)
        let text = String(buffer: head)
        guard text.contains("\r\n\r\n") else {
            if head.readableBytes > EgressProxy.headBytesMax { refuse(context, "431 Request Header Fields Too Large") }
            return
        }
        isHeadFinished = true
        headTimer?.cancel()
        let requestLine = text.split(separator: "\r\n").first?.split(separator: " ") ?? []
        guard requestLine.count == 3, requestLine[0] == "CONNECT", let target = Backend(String(requestLine[1])) else {
            return refuse(context, "405 Method Not Allowed")
        }
        // Stops reading until the connection to the target is established.
        context.channel.setOption(.autoRead, value: false).whenFailure { _ in }
        connect(context.channel, to: target)
    }

    private func connect(_ client: any Channel, to target: Backend) {
        let loop = connectGroup.next()
        loop.execute { [targets] in
            targets.addresses(of: target, on: loop)
                .flatMap { addresses in
                    ClientBootstrap(group: loop).resolver(addresses)
                        .connectTimeout(.seconds(10)).channelOption(.autoRead, value: false).channelOption(
                            .allowRemoteHalfClosure, value: true
                        )
                        .connect(host: target.host, port: target.port)
                }
                .whenComplete { result in
                    switch result {
                    case .success(let server):
                        client.writeAndFlush(
                            ByteBuffer(string: "HTTP/1.1 200 Connection established\r\n\r\n"), promise: nil)
                        client.pipeline.handler(type: ConnectHandler.self).flatMap {
                            client.pipeline.syncOperations.removeHandler($0)
                        }
                        .whenComplete { _ in splice(client, server) }
                    case .failure(let error):
                        printError("no connection to \(target.host):\(target.port): \(error)")
                        let status = error is EgressTargets.Refusal ? "403 Forbidden" : "502 Bad Gateway"
                        client.writeAndFlush(
                            ByteBuffer(string: "HTTP/1.1 \(status)\r\ncontent-length: 0\r\n\r\n"), promise: nil)
                        client.close(promise: nil)
                    }
                }
        }
    }

    private func refuse(_ context: ChannelHandlerContext, _ status: String) {
        isHeadFinished = true
        context.writeAndFlush(
            wrapOutboundOut(ByteBuffer(string: "HTTP/1.1 \(status)\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")),
            promise: nil)
        context.close(promise: nil)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}
