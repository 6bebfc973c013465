// Counts the nodes whose Ready condition was ever other than True, with one watch of all nodes that moves to the next
// master when it ends. A count is exact only after the watch has delivered a write made at the end of the phase, so a
// watch without answers never reads as zero.
import NIOCore
import Protobuf
import System

/// Unchecked: the state is confined to the event loop.
final class ReadinessWatch: @unchecked Sendable {
    private static let nodes: String = "/api/v1/nodes"
    private static let catchUpSecondsMax: Double = 30
    private let admin: APIClient
    private let onUnready: @Sendable (String) -> Void
    private var connection: APIConnection?
    private var server: Int = 0
    private var version: Int = 0
    private var unready: Set<String> = []
    /// The nodes that were unready at some time since the last summary.
    private var marked: Set<String> = []

    /// `onUnready` gets the name of a node that has ceased to be ready, on the event loop.
    init(_ admin: APIClient, onUnready: @escaping @Sendable (String) -> Void) {
        self.admin = admin
        self.onUnready = onUnready
    }

    /// Lists the nodes and watches from there. On the main thread.
    func start() throws {
        let answer: Exchange = try admin.askUntilRight(.list(Self.nodes, as: .protobuf))
        try admin.loop.submit { [self] in
            let list: ArraySlice<UInt8> = try Envelope.object(in: Array(answer.body.readableBytesView)[...])
            for node in try Envelope.fields(2, of: list) { try take(node: node) }
            version = Int(try Envelope.text(2, of: try Envelope.field(1, of: list))) ?? 0
            follow()
        }.wait()
    }

    /// The count since the last summary, as text. `node` is any node that exists. On the main thread.
    func summary(writingTo node: String) throws -> String {
        let mark: String = #"{"metadata":{"annotations":{"tern-bench":"\#(Clock.nanoseconds())"}}}"#
        let patch: APIRequest = APIRequest.patch("\(Self.nodes)/\(node)", mark).with { $0.objects = nil }
        do {
            let written: Int = Int(try admin.askUntilRight(patch).string("resourceVersion")) ?? .max
            try admin.wait(for: "the watch of nodes", seconds: Self.catchUpSecondsMax) { self.version >= written }
        } catch let error as BenchError {
            try start()
            return "NOT KNOWN, at least \(try takeCount()) (\(error))"
        }
        return "\(try takeCount())"
    }

    private func takeCount() throws -> Int {
        try admin.loop.submit { [self] in
            defer { marked = unready }
            return marked.count
        }.wait()
    }

    private func follow() {
        connection?.close()
        server += 1
        let current: APIConnection = admin.dial(server)
        connection = current
        let path: String = "\(Self.nodes)?watch=true&allowWatchBookmarks=true&resourceVersion=\(version)"
        let watch: Exchange = Exchange(APIRequest.list(path, as: .protobuf).with { $0.keepsBody = true }) { [self] _ in
            admin.loop.scheduleTask(in: .milliseconds(500)) { [self] in if connection === current { follow() } }
        }
        watch.onBytes = { [self] watch in
            do {
                while let event = watch.body.readLengthPrefixedSlice(as: UInt32.self) {
                    try take(event: Array(event.readableBytesView)[...])
                }
                watch.body.discardReadBytes()
            } catch { current.close() }
        }
        current.send(watch)
    }

    /// After an error the next master continues from the same version, so no event is left out.
    private func take(event: ArraySlice<UInt8>) throws {
        let type: String = try Envelope.text(1, of: event)
        guard type != "ERROR" else { throw BenchError.failed("the watch of nodes has failed") }
        let node: ArraySlice<UInt8> = try Envelope.object(inEvent: event)
        if type != "BOOKMARK" { try take(node: node) }
        version = Int(try Envelope.text(6, of: try Envelope.field(1, of: node))) ?? version
    }

    private func take(node: ArraySlice<UInt8>) throws {
        let name: String = try Envelope.text(1, of: try Envelope.field(1, of: node))
        let isReady: Bool = try Envelope.fields(4, of: try Envelope.field(3, of: node)).contains {
            try Envelope.text(1, of: $0) == "Ready" && Envelope.text(2, of: $0) == "True"
        }
        guard !isReady else { return _ = unready.remove(name) }
        marked.insert(name)
        if unready.insert(name).inserted { onUnready(name) }
    }
}
