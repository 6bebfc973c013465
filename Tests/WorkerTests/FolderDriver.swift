// A CSI driver for tests: its volumes are directories, which it mounts where the kubelet says. It answers on one socket
// and registers on another, as public drivers do.
import Glibc
import NIOCore
import NetGRPC
import Protobuf
import Synchronization
import System
import Testing

final class FolderDriver: GRPCService {
    static let name = "folders.example"
    private struct State {
        var log: [String] = []
        var attributes: [String: String] = [:]
        var secrets: [String: String] = [:]
        var isSilent = false
        var refusal: GRPCStatus?
        var registration = ""
        var volumesMax: Int64 = 7
    }
    private let directory: String
    private let socket: String
    private let state = Mutex(State())

    /// `directory` holds the volumes; the driver's own socket stands in it.
    init(directory: String) {
        self.directory = directory
        socket = directory + "/csi.sock"
    }

    /// The calls since the last look, each with its volume.
    func takeLog() -> [String] {
        state.withLock { state in
            defer { state.log = [] }
            return state.log
        }
    }
    var log: [String] { state.withLock { $0.log } }
    /// Of the last publication.
    var attributes: [String: String] { state.withLock { $0.attributes } }
    var secrets: [String: String] { state.withLock { $0.secrets } }
    /// As the kubelet answered: `true`, or the problem.
    var registration: String { state.withLock { $0.registration } }
    func limitVolumes(to count: Int64) { state.withLock { $0.volumesMax = count } }
    /// Publications get no answer any more.
    func fallSilent(_ isSilent: Bool = true) { state.withLock { $0.isSilent = isSilent } }
    /// Calls about volumes do nothing and end with this status.
    func refuse(_ status: GRPCStatus) { state.withLock { $0.refusal = status } }

    /// Serves the driver, and registers it below `registry`, while `body` runs.
    func serve(registry: String, _ group: any EventLoopGroup, _ body: () async throws -> Void) async throws {
        try Files.makeDirectory(registry)
        var servers: [GRPCServer] = []
        for path in [socket, registry + "/folders-reg.sock"] {
            let server = GRPCServer(
                configuration: GRPCServerConfiguration(address: .unix(path: path)), service: self, group: group)
            _ = try await server.start()
            servers.append(server)
        }
        do { try await body() } catch {
            for server in servers { await server.stop(grace: .zero) }
            throw error
        }
        for server in servers { await server.stop(grace: .zero) }
    }

    func handle(_ call: GRPCServerCall) {
        let method = String(call.path.split(separator: "/").last ?? "")
        call.onUnary { message in
            do {
                if let answer = try self.answer(method, Request(message)) { call.reply(answer) }
            } catch let status as GRPCStatus {
                call.finish(status)
            } catch { call.finish(GRPCStatus(.internal, "\(error)")) }
        }
    }

    private func answer(_ method: String, _ request: Request) throws -> [UInt8]? {
        var answer = ProtobufWriter()
        switch method {
        case "GetInfo":
            answer.string(1, "CSIPlugin")
            answer.string(2, Self.name)
            answer.string(3, socket)
            answer.strings(4, ["1.0.0"])
        case "NotifyRegistrationStatus":
            state.withLock { $0.registration = request.numbers[1] == 1 ? "true" : request.texts[2] ?? "" }
        case "NodeGetInfo":
            answer.string(1, "here")
            answer.int64(2, state.withLock { $0.volumesMax })
            answer.message(3) { $0.stringMap(1, ["folders.example/rack": "r1"]) }
        case "NodeGetCapabilities":
            for number: Int64 in [1, 3] { answer.message(1) { $0.message(1) { $0.int64(1, number) } } }
        default: return try work(method, request) ? [] : nil
        }
        return answer.bytes
    }

    /// False when there is no answer.
    private func work(_ method: String, _ request: Request) throws -> Bool {
        let volume = request.texts[1] ?? ""
        state.withLock { $0.log.append("\(method) \(volume)") }
        if let refusal = state.withLock({ $0.refusal }) { throw refusal }
        switch method {
        case "NodeStageVolume":
            try Files.makeDirectory("\(directory)/\(volume)")
            try mount("\(directory)/\(volume)", request.texts[3] ?? "")
        case "NodePublishVolume":
            state.withLock { ($0.secrets, $0.attributes) = (request.maps[7] ?? [:], request.maps[8] ?? [:]) }
            if state.withLock({ $0.isSilent }) { return false }
            let target = request.texts[4] ?? ""
            if request.isBlock {
                try Files.write("", to: target)
                try Files.bindMount("/dev/zero", at: target)
            } else if let staging = request.texts[3] {
                try Files.makeDirectory(target)
                try mount(staging, target)
            } else {
                try Files.makeDirectory("\(directory)/\(volume)")
                try Files.makeDirectory(target)
                try mount("\(directory)/\(volume)", target)
            }
        case "NodeUnpublishVolume", "NodeUnstageVolume": try Files.unmount(request.texts[2] ?? "")
        case "NodeExpandVolume": state.withLock { $0.log.append("to \(request.size)") }
        default: throw GRPCStatus(.unimplemented)
        }
        return true
    }

    private func mount(_ source: String, _ target: String) throws(FileError) {
        if try !Files.mountPoints(below: Files.parent(of: target)).contains(target) {
            try Files.bindMount(source, at: target)
        }
    }

    /// The fields of a request by number.
    private struct Request {
        var texts: [UInt32: String] = [:]
        var numbers: [UInt32: UInt64] = [:]
        var maps: [UInt32: [String: String]] = [:]
        var isBlock = false
        var size: Int64 = 0

        /// Fields 2, 5 to 8 of some messages are maps, of others texts: each is read as what it can be.
        init(_ bytes: [UInt8]) throws {
            var reader = ProtobufReader(bytes)
            while try reader.next() {
                let number = reader.field
                guard reader.wireType == .bytes else {
                    numbers[number] = try reader.uint64()
                    continue
                }
                let slice = try reader.slice()
                texts[number] = String(decoding: slice, as: UTF8.self)
                var inner = ProtobufReader(slice)
                do {
                    var pair: [UInt32: String] = [:]
                    while try inner.next() {
                        let field = inner.field
                        if inner.wireType == .bytes {
                            pair[field] = try inner.string()
                        } else {
                            size = try inner.int64()
                        }
                    }
                    if number == 5 && pair[1]?.isEmpty == true { isBlock = true }
                    if let key = pair[1] { maps[number, default: [:]][key] = pair[2] ?? "" }
                } catch { continue }  // a text
            }
        }
    }
}
