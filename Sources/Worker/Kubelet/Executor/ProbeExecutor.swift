// Runs one attempt of a probe or a lifecycle hook: a command in the container, an HTTP GET, a TCP connection, a gRPC
// health check or a sleep. `ProbeState` combines the results of several attempts. As in Kubernetes, certificates are
// not verified. Probes have a timeout, whereas hooks do not.
import API
import CRI
import Glibc
import Logging
import NIOCore
import NetGRPC
import NetHTTP
import NetPKI
import Pods
import Protobuf
import System

/// The result of one attempt.
package struct ProbeResult: Sendable, Equatable {
    package enum Verdict: Sendable {
        case success
        case failure
        /// A success that is reported in an event.
        case warning
        /// The probe could not run, which says nothing about the container.
        case unknown
    }
    package var verdict: Verdict
    package var message: String

    package init(verdict: Verdict, message: String) {
        self.verdict = verdict
        self.message = message
    }

    package static let success = ProbeResult(verdict: .success, message: "")
    static func failure(_ message: String) -> ProbeResult { ProbeResult(verdict: .failure, message: message) }
    static func unknown(_ message: String) -> ProbeResult { ProbeResult(verdict: .unknown, message: message) }
}

package struct ProbeExecutor: Sendable {
    package static let messageBytesMax = 10 << 10
    private static let redirectsMax = 10
    /// Caps a sleep hook, so that a huge value cannot overflow the clock.
    private static let sleepSecondsMax: Int64 = 1 << 31

    private let runtime: any ContainerRuntime
    private let http: HTTPClient
    let group: any EventLoopGroup
    /// The kubelet's loop reports its polls of the runtime here.
    package let stalls = RuntimeStalls()

    package init(runtime: any ContainerRuntime, group: any EventLoopGroup, logger: Logger) throws(PKIError) {
        self.runtime = runtime
        self.group = group
        var configuration = HTTPClientConfiguration(tls: try ClientTLS(trustRootsPEM: nil, skipsVerification: true))
        configuration.userAgent = "kube-probe/1.36"
        configuration.idleTimeout = .seconds(1)
        http = HTTPClient(configuration: configuration, group: group, logger: logger)
    }

    package func shutdown() async { await http.shutdown() }

    /// Runs a probe or a hook. `timeoutSeconds` is 0 for a hook, which has no time limit.
    package func run(
        _ action: ProbeAction, container: JSON, id: String, ip: String, timeoutSeconds: Int64
    ) async
        -> ProbeResult
    {
        let seconds = timeoutSeconds > 0 ? timeoutSeconds : RuntimeClient.unlimitedSeconds
        switch action {
        case .exec(let command): return await probeExec(command, id, timeoutSeconds)
        case .sleep(let time):
            do { try await Task.sleep(for: .seconds(min(max(0, time), Self.sleepSecondsMax))) } catch {
                return .success
            }
            return .success
        case .tcp(let host, let port):
            guard let number = port.resolve(in: container) else { return Self.badPort(port) }
            return await probeTCP(host?.nonEmpty ?? ip, number, seconds)
        case .http(let host, let port, let path, let isTLS, let headers):
            guard let number = port.resolve(in: container) else { return Self.badPort(port) }
            let endpoint = HTTPEndpoint(host: host?.nonEmpty ?? ip, port: number, isSecure: isTLS)
            return await probeHTTP(endpoint, path, headers, seconds)
        case .grpc(let port, let service): return await probeGRPC(ip, port, service, seconds)
        }
    }

    private static func badPort(_ port: PortReference) -> ProbeResult {
        if case .name(let name) = port { return .unknown("couldn't find port: \(name)") }
        return .unknown("invalid port number")
    }

    private func probeExec(_ command: [String], _ id: String, _ timeoutSeconds: Int64) async -> ProbeResult {
        let startedAt = Clock.steady()
        do throws(RuntimeError) {
            let result = try await runtime.execSync(id, command: command, timeoutSeconds: timeoutSeconds)
            let output = String(decoding: (result.stdout + result.stderr).prefix(Self.messageBytesMax), as: UTF8.self)
            return ProbeResult(verdict: result.exitCode == 0 ? .success : .failure, message: output)
        } catch {
            guard error.isDeadlineExceeded else { return .unknown(error.rpcDescription) }
            guard !stalls.hasStalled(since: startedAt, now: Clock.steady()) else {
                return .unknown("the container runtime did not answer in time")
            }
            let text = command.joined(separator: " ")
            return .failure("command timed out: \"\(text)\" timed out after \(timeoutSeconds)s")
        }
    }

    private func probeTCP(_ host: String, _ port: Int, _ seconds: Int64) async -> ProbeResult {
        do throws(HTTPClientError) {
            let endpoint = HTTPEndpoint(host: host, port: port, isSecure: false)
            try await http.connectRaw(endpoint, timeout: .seconds(seconds)).close()
            return .success
        } catch {
            return error.result("dial tcp \(Self.authority(host, port)): \(error.reason)")
        }
    }

    /// Runs an HTTP probe. Only the status code decides the result. Redirects to the same host are followed; a redirect
    /// to another host counts as a success with a warning.
    private func probeHTTP(
        _ endpoint: HTTPEndpoint, _ path: String, _ headers: [EnvironmentVariable], _ seconds: Int64
    ) async -> ProbeResult {
        var requestHeaders = headers.map { ($0.name, $0.value) }
        // Add the default headers that the probe does not set itself.
        for (name, value) in [("Accept", "*/*"), ("Connection", "close")]
        where !requestHeaders.contains(where: { $0.0.lowercased() == name.lowercased() }) {
            requestHeaders.append((name, value))
        }
        let deadline = Clock.steady() &+ .seconds(seconds)
        var (endpoint, path) = (endpoint, path)
        for _ in 0...Self.redirectsMax {
            var request = HTTPClientRequest(
                method: "GET", endpoint: endpoint, target: path, headers: requestHeaders,
                timeout: .nanoseconds(max(1_000_000, deadline &- Clock.steady())))
            request.http1Only = true
            do throws(HTTPClientError) {
                let response = try await http.stream(request)
                let body = await Self.readBodyPrefix(response.body, deadline: deadline)
                guard (200..<400).contains(response.status) else {
                    return .failure("HTTP probe failed with statuscode: \(response.status)")
                }
                guard response.status >= 300, let location = response.header("location"),
                    let next = Self.redirect(location, from: endpoint, path)
                else { return .success }
                guard next.endpoint.host == endpoint.host else {
                    return ProbeResult(
                        verdict: .warning, message: "Probe terminated redirects, Response body: \(body)")
                }
                (endpoint, path) = next
            } catch {
                return error.result(Self.failureMessage(error, endpoint, path))
            }
        }
        return .failure("Get \"\(path)\": stopped after \(Self.redirectsMax) redirects")
    }

    /// Reads and returns the start of the body. Reading it avoids closing the connection while the server is still
    /// writing a small response.
    private static func readBodyPrefix(_ body: HTTPBodyStream, deadline: Nanoseconds) async -> String {
        let timer = Task {
            do { try await Task.sleep(for: .nanoseconds(max(0, deadline &- Clock.steady()))) } catch { return }
            body.cancel()
        }
        defer {
            timer.cancel()
            body.cancel()
        }
        var text: [UInt8] = []
        do throws(HTTPClientError) {
            while text.count < messageBytesMax, let chunk = try await body.next() { text += chunk.readableBytesView }
        } catch {
            // Ignore errors in the body, because the status code has already arrived.
            return String(decoding: text.prefix(messageBytesMax), as: UTF8.self)
        }
        return String(decoding: text.prefix(messageBytesMax), as: UTF8.self)
    }

    /// Resolves a `Location` header, which is a whole URL, an absolute path or a relative path.
    static func redirect(
        _ location: String, from endpoint: HTTPEndpoint, _ path: String
    ) -> (endpoint: HTTPEndpoint, path: String)? {
        if location.hasPrefix("//") {
            return redirect((endpoint.isSecure ? "https:" : "http:") + location, from: endpoint, path)
        }
        if location.hasPrefix("/") { return (endpoint, location) }
        guard location.hasPrefix("http://") || location.hasPrefix("https://") else {
            let folder = path.prefix { $0 != "?" && $0 != "#" }
            return (endpoint, String(folder[...(folder.lastIndex(of: "/") ?? folder.startIndex)]) + location)
        }
        do throws(HTTPClientError) {
            let request = try HTTPClientRequest(method: "GET", url: location)
            return (request.endpoint, request.target)
        } catch { return nil }
    }

    private static func authority(_ host: String, _ port: Int) -> String {
        host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    private static func failureMessage(_ error: HTTPClientError, _ endpoint: HTTPEndpoint, _ path: String) -> String {
        let url = "\(endpoint.isSecure ? "https" : "http")://\(endpoint.authority)\(path)"
        let cause =
            error.isTimeout
            ? "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
            : "dial tcp \(authority(endpoint.host, endpoint.port)): \(error.reason)"
        return "Get \"\(url)\": \(cause)"
    }

    /// Probes a container with `grpc.health.v1.Health/Check`.
    private func probeGRPC(_ host: String, _ port: Int, _ service: String, _ seconds: Int64) async -> ProbeResult {
        let channel = GRPCChannel(target: .tcp(host: host, port: port, tls: nil), group: group)
        var request = ProtobufWriter()
        // Field 1 is `service` in the request and `status` in the response.
        request.string(1, service)
        var result: ProbeResult
        do {
            let bytes = try await channel.unary(
                "/grpc.health.v1.Health/Check", request.bytes, timeout: .seconds(seconds))
            var reader = ProtobufReader(bytes)
            var status: Int64 = 0
            while try reader.next() { if reader.field == 1 { status = try reader.int64() } }
            let (serving, notServing): (Int64, Int64) = (1, 2)
            let name = status == notServing ? "NOT_SERVING" : "UNKNOWN"
            result = status == serving ? .success : .failure("service unhealthy (responded with \"\(name)\")")
        } catch {
            // A gRPC status does not carry the cause of a failed connection.
            result = ProbeResult(
                verdict: Files.lacksDescriptors ? .unknown : .failure, message: "error: rpc failed: \(error)")
        }
        await channel.close()
        return result
    }
}

extension HTTPClientError {
    /// A connection that this process could not even try says nothing about the container.
    fileprivate func result(_ message: String) -> ProbeResult {
        guard case .connect(_, let code?) = self, FileError("connect", "", code).isShortage else {
            return .failure(message)
        }
        return .unknown(message)
    }

    var isTimeout: Bool { if case .timeout = self { true } else { false } }
    /// The cause as Go's network library words it, so that events read as they do in Kubernetes.
    var reason: String {
        switch self {
        case .connect(_, errno: ECONNREFUSED): "connect: connection refused"
        case .connect(_, errno: EHOSTUNREACH): "connect: no route to host"
        case .connect(let cause, _), .tls(let cause), .closed(let cause), .malformed(let cause): cause
        case .timeout: "i/o timeout"
        default: description
        }
    }
}
