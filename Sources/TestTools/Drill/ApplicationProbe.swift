// Tries the user's own application again and again during a drill, by a URL or a shell command.
import API
import ChaosCore
import Glibc
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import Synchronization
import System

package final class ApplicationProbe: Sendable {
    package static let timeoutSecondsMax: Int = 60
    private static let intervalMilliseconds: Int = 200
    private static let outputBytesMax: Int = 200

    private let name: String
    private let attempt: @Sendable () async throws -> Void
    private let meter: Mutex<OutageMeter>
    private let attempts: Mutex<ProbeTrace>

    private init(_ name: String, attempt: @escaping @Sendable () async throws -> Void) {
        (self.name, self.attempt) = (name, attempt)
        meter = Mutex(OutageMeter(probe: name))
        attempts = Mutex(ProbeTrace(name: name))
    }

    var trace: ProbeTrace { attempts.withLock { $0 } }

    /// Passes with a status from 200 to 399, as a kubelet's probe does. Each attempt has a new connection.
    package convenience init(url: String, timeoutSeconds: Int) throws {
        guard let (endpoint, target) = HTTPEndpoint.parse(url: url) else {
            throw DrillError("--url needs an http or https URL, not '\(url)'")
        }
        let tls = endpoint.isSecure ? try ClientTLS(trustRootsPEM: nil) : nil
        self.init(url) {
            var configuration = HTTPClientConfiguration(tls: tls)
            configuration.connectTimeout = .seconds(Int64(timeoutSeconds))
            let client = HTTPClient(configuration: configuration, group: MultiThreadedEventLoopGroup.singleton)
            defer { Task { await client.shutdown() } }
            var request = HTTPClientRequest(method: "GET", endpoint: endpoint, target: target)
            request.timeout = configuration.connectTimeout
            let status = try await client.send(request).status
            guard (200..<400).contains(status) else { throw DrillError("status \(status)") }
        }
    }

    /// Passes with the exit status 0. The time-out also kills the programs that the command has started.
    package convenience init(command: String, timeoutSeconds: Int) throws {
        guard !command.allSatisfy(\.isWhitespace) else { throw DrillError("--check needs a command") }
        self.init(command) {
            // A thread of its own, so that a command which hangs delays no other.
            let thread = NIOThreadPool(numberOfThreads: 1)
            thread.start()
            defer { Task { try await thread.shutdownGracefully() } }
            try await thread.runIfActive { try Self.execute(command, timeoutSeconds) }
        }
    }

    private static func execute(_ command: String, _ timeoutSeconds: Int) throws {
        // The time-out holds only while the output is open. The outer shell keeps it so, whatever the command redirects.
        let words = ["sh", "-c", #"sh -c "$0" 2>&1; exit $?"#, command]
        do {
            let result = try Subprocess.runWithInput(
                words, input: [], variables: [:], timeoutSeconds: timeoutSeconds, isDetached: true)
            if result.status == 0 { return }
            let line = result.output.suffix(outputBytesMax).split(separator: UInt8(ascii: "\n")).last
            throw DrillError(
                "exit status \(result.status)" + (line.map { ": " + String(decoding: $0, as: UTF8.self) } ?? ""))
        } catch SubprocessError.timedOut { throw DrillError("killed after \(timeoutSeconds) s (--check-timeout)") }
    }

    /// Makes one attempt. Returns why it failed, or nil.
    package func failure() async -> String? {
        do { try await attempt() } catch HTTPClientError.connect(_, let code?) {
            return String(cString: strerror(code))
        } catch { return "\(error)" }
        return nil
    }

    package func requireWorking() async throws {
        if let failure = await failure() { throw DrillError("'\(name)' fails before any fault: \(failure)") }
    }

    /// Runs until the task is cancelled.
    func run(_ journal: Journal) async {
        repeat {
            let began = journal.now
            let failure = await failure()
            // The end of the drill breaks off an attempt.
            if Task.isCancelled { return }
            meter.withLock { $0.record(began: began, failure: failure) }
            attempts.withLock { $0.add(began: began, ended: journal.now, hasPassed: failure == nil) }
        } while await pause(Self.intervalMilliseconds)
    }

    /// The outage since the last call, once an attempt from `moment` on has passed, or at the `deadline`.
    func outage(passingSince moment: Moment, deadline: Moment, _ journal: Journal) async throws -> Outage {
        while true {
            let outage: Outage? = meter.withLock {
                $0.hasPassed(since: moment) || journal.now >= deadline ? $0.take(at: journal.now) : nil
            }
            if let outage { return outage }
            try await Task.sleep(for: .milliseconds(50))
        }
    }
}
