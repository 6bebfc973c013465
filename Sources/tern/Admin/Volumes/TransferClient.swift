// Drives one transfer of volumes on a worker, through a master. The worker gets no credentials and no key: it only hands
// out and takes archives (decision 0136).
import API
import APIClient
import Health
import LocalVolumes
import NIOCore
import NetHTTP
import Polling
import Program

struct TransferClient: Sendable {
    private static let stepSecondsMax: Int = 24 * 3600

    let client: RESTClient
    let node: String
    private let id: String = String(UInt64.random(in: 0 ... .max), radix: 16)

    /// Runs `body` with a transfer on `node`, and has the worker remove its files afterwards.
    static func with<Value>(
        _ client: RESTClient, on node: String, _ body: (TransferClient) async throws -> Value
    ) async throws -> Value {
        let transfer: TransferClient = TransferClient(client: client, node: node)
        try await transfer.send(.begin)
        let heartbeat: Task<Void, Never> = Task {
            await Periodic(every: .seconds(TransferStep.silenceSecondsMax / 6), pausesFirst: true).run {
                // The next step of `body` meets the same failure, and reports it.
                do { try await transfer.send(.status) } catch { return }
            }
        }
        let result: Result<Value, any Error>
        do { result = .success(try await body(transfer)) } catch { result = .failure(error) }
        heartbeat.cancel()
        do { try await transfer.send(.end) } catch {
            if case .success = result { printError("warning: the copy on \(node) is removed later, because \(error)") }
        }
        return try result.get()
    }

    @discardableResult
    func send(_ step: TransferStep, volume: String? = nil, offset: Int = 0, _ tree: JSON) async throws -> ByteBuffer {
        try await send(step, volume: volume, offset: offset, bytes: ByteBuffer(bytes: tree.serialized()))
    }

    @discardableResult
    func send(
        _ step: TransferStep, volume: String? = nil, offset: Int = 0, bytes: ByteBuffer = ByteBuffer()
    ) async throws -> ByteBuffer {
        let query: String = volume.map { "?volume=\($0)&offset=\(offset)" } ?? ""
        let target: String = "/api/v1/nodes/\(node)/proxy\(TransferStep.path)/\(id)/\(step.rawValue)\(query)"
        let response: HTTPClientResponse
        do throws(StatusError) { response = try await client.raw("POST", target, body: bytes) } catch {
            throw CommandFailure("\(node) does not answer: \(error.message)")
        }
        guard response.status == 200 else {
            let reason: String = ClusterConnection.message(response) ?? String(buffer: response.body)
            let isOld: Bool = response.status == 404 && reason.hasPrefix("404 page")
            throw CommandFailure(
                isOld
                    ? "\(node) runs an earlier release: tern upgrade apply" : "on \(node): \(reason.shortened(to: 500))"
            )
        }
        return response.body
    }

    /// Starts a long step, and returns its result.
    @discardableResult
    func run(_ step: TransferStep, volume: String? = nil, offset: Int = 0, _ tree: JSON = [:]) async throws -> JSON {
        try await send(step, volume: volume, offset: offset, tree)
        var progress: ByteProgress = ByteProgress(step == .finish ? "syncing on \(node)" : "copying on \(node)")
        let result: JSON? = try await Wait(seconds: Self.stepSecondsMax, every: .milliseconds(100)).value {
            let status: JSON = try JSON.parse(Array(try await send(.status).readableBytesView))
            progress.show(Int(status["bytes"]?.int ?? 0))
            return status["result"]
        }
        guard let result else { throw CommandFailure("\(node) has not finished within a day") }
        return result
    }

    /// Passes the parts of a volume's archive to `take`, and returns their length. It asks for one part ahead.
    func read(
        _ volume: String, as title: String, _ take: (ByteBuffer, _ offset: Int) async throws -> Void
    ) async throws
        -> Int
    {
        var (offset, progress): (Int, ByteProgress) = (0, ByteProgress(title))
        var part: ByteBuffer = try await send(.read, volume: volume)
        while part.readableBytes > 0 {
            let end: Int = offset + part.readableBytes
            async let next: ByteBuffer = send(.read, volume: volume, offset: end)
            try await take(part, offset)
            (part, offset) = (try await next, end)
            progress.show(offset)
        }
        return offset
    }
}

/// Shows every few seconds how far a long step has come.
struct ByteProgress {
    private let title: String
    private var shownAt: ContinuousClock.Instant = .now

    init(_ title: String) { self.title = title }

    mutating func show(_ bytes: Int) {
        guard .now - shownAt > .seconds(5) else { return }
        shownAt = .now
        printProgress(bytes > 0 ? "\(title): \(Self.amount(Int64(bytes)))" : title)
    }

    /// Such as `12Mi`, rounded up.
    static func amount(_ bytes: Int64) -> String {
        let units: [(shift: Int64, name: String)] = [(40, "Ti"), (30, "Gi"), (20, "Mi")]
        let unit: (shift: Int64, name: String) = units.first { bytes >> $0.shift >= 10 } ?? (10, "Ki")
        return "\(((bytes - 1) >> unit.shift) + 1)\(unit.name)"
    }
}
