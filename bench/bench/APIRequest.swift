// A request to a Kubernetes API server with what its answer must be, and the answer as it arrives. Objects are counted
// by a mark that each of them carries once, in JSON and in protobuf alike: the load program parses no list.
import Glibc
import NIOCore

enum MediaType: String, Sendable {
    case json = "application/json"
    case protobuf = "application/vnd.kubernetes.protobuf"
    case mergePatch = "application/merge-patch+json"
    case strategicPatch = "application/strategic-merge-patch+json"
    case apply = "application/apply-patch+yaml"
    case table = "application/json;as=Table;v=v1;g=meta.k8s.io"

    /// The Accept header that asks for this type. Protobuf stands alone, so that no server may answer in JSON.
    var acceptHeader: String {
        switch self {
        case .json: "application/json, */*"
        case .table: "\(rawValue),application/json;as=Table;v=v1beta1;g=meta.k8s.io,application/json"
        default: rawValue
        }
    }
}

struct APIRequest: Sendable {
    var method = "GET"
    var path: String
    var body: ByteBuffer?
    var contentType = MediaType.json
    var accept = MediaType.json
    /// Lists and watches do not ask for gzip: the load program would have to inflate them.
    var acceptsGzip = true
    var keepsBody = false
    /// Whether the same request without a body follows many times, so that the connection keeps its encoded headers.
    var recurs: Bool = false
    /// Nil: any status.
    var status: Int? = 200
    /// How many marked objects the answer must hold; nil: any number.
    var objects: Int?

    static func create(_ path: String, _ json: String) -> APIRequest {
        APIRequest(method: "POST", path: path, body: ByteBuffer(string: json), status: 201)
    }

    static func patch(_ path: String, _ json: String, as type: MediaType = .mergePatch) -> APIRequest {
        APIRequest(method: "PATCH", path: path, body: ByteBuffer(string: json), contentType: type, objects: 1)
    }

    static func list(_ path: String, as type: MediaType = .json, objects: Int? = nil) -> APIRequest {
        APIRequest(path: path, accept: type, acceptsGzip: false, objects: objects)
    }

    func with(_ change: (inout APIRequest) -> Void) -> APIRequest {
        var changed = self
        change(&changed)
        return changed
    }
}

/// Counts the marks in bytes that arrive in pieces.
struct MarkCounter {
    /// Its first character occurs in it only once, so a mark that a piece cuts can begin at one place only.
    static let mark = "Xbenchmarked"
    private static let bytes = Array(mark.utf8)
    private(set) var count = 0
    /// How much of a mark the last piece ended with.
    private var begun = 0

    mutating func take(_ piece: UnsafeRawBufferPointer) {
        guard let base = piece.baseAddress else { return }
        let mark = Self.bytes
        var at = 0
        while at < piece.count {
            if begun == 0 {
                guard let found = memchr(base + at, Int32(mark[0]), piece.count - at) else { return }
                at = base.distance(to: UnsafeRawPointer(found))
            }
            guard piece[at] == mark[begun] else {
                begun = 0
                continue
            }
            at += 1
            begun = (begun + 1) % mark.count
            if begun == 0 { count += 1 }
        }
    }
}

/// One request and its answer so far. Unchecked: confined to the event loop until it has ended.
final class Exchange: @unchecked Sendable {
    let request: APIRequest
    /// 0 until the head has arrived.
    var status = 0
    var contentType = ""
    var hasRetryAfter = false
    /// Kept for refusals, and if the request asks for it.
    var body = ByteBuffer()
    private(set) var bytes = 0
    private(set) var marks = MarkCounter()
    /// Why the answer is incomplete.
    private(set) var loss: String?
    private(set) var hasEnded = false
    /// Called after each piece of the body.
    var onBytes: ((Exchange) -> Void)?
    private var onEnd: ((Exchange) -> Void)?

    init(_ request: APIRequest, onEnd: ((Exchange) -> Void)? = nil) {
        self.request = request
        self.onEnd = onEnd
    }

    func take(_ piece: ByteBuffer) {
        bytes += piece.readableBytes
        piece.withUnsafeReadableBytes { marks.take($0) }
        if request.keepsBody || status >= 300 { body.writeImmutableBuffer(piece) }
        if status < 300 { onBytes?(self) }
    }

    func end(loss: String? = nil) {
        self.loss = loss
        hasEnded = true
        let last = onEnd
        (onBytes, onEnd) = (nil, nil)
        last?(self)
    }

    var text: String { String(buffer: body) }

    /// The first string of this name in an answer in JSON.
    func string(_ name: String) throws -> String {
        let text = text
        guard let key = text.firstRange(of: "\"\(name)\":") else { throw BenchError.failed("no \(name) in \(text)") }
        return String(text[key.upperBound...].drop { $0 != "\"" }.dropFirst().prefix { $0 != "\"" })
    }

    /// The first whole number of this name in an answer in JSON; nil if there is none.
    func number(_ name: String) -> Int? {
        let text = text
        guard let key = text.firstRange(of: "\"\(name)\":") else { return nil }
        return Int(text[key.upperBound...].drop(while: \.isWhitespace).prefix(while: \.isNumber))
    }

    /// The answer's fault; nil if it is as the request expects.
    var fault: String? {
        var problem = loss
        if problem == nil, let wanted = request.status, status != wanted {
            problem = "status \(status): \(text.prefix(400))"
        }
        if problem == nil, let wanted = request.objects {
            if marks.count != wanted { problem = "\(marks.count) objects instead of \(wanted)" }
            let type: MediaType = request.accept == .table ? .json : request.accept
            if !contentType.utf8.starts(with: type.rawValue.utf8) { problem = "content type \(contentType)" }
        }
        return problem.map { "\(request.method) \(request.path): \($0)" }
    }
}
