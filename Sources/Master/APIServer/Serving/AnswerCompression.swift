// Compresses large responses with gzip for clients that accept it, such as kubectl and client-go. Watches, logs and
// streams are not compressed. It never runs on an event loop, because a long list takes a second.
import KVReplica
import NIOCore
import NIOPosix
import NetHTTP

enum AnswerCompression {
    /// The size from which responses are compressed, as in Kubernetes.
    static let bytesMin = 128 << 10

    static func isWanted(_ request: HTTPRequest, _ status: Int, bytes: Int) -> Bool {
        bytes >= bytesMin && status == 200 && request.method != "HEAD" && isAccepted(request.header("accept-encoding"))
    }

    /// Whether a value of Accept-Encoding names gzip (RFC 9110 §12.5.3); weight 0 excludes it.
    static func isAccepted(_ accepted: String?) -> Bool {
        guard let accepted else { return false }
        return accepted.split(separator: ",").contains { clause in
            let parts = clause.split(separator: ";").map { $0.filter { $0 != " " }.lowercased() }
            guard parts.first == "gzip" else { return false }
            return !parts.dropFirst().contains { $0.hasPrefix("q=") && Double($0.dropFirst(2)) == 0 }
        }
    }

    /// An urgent answer does not wait for the lists in the queue.
    static func send(_ answer: HTTPServerResponse, _ response: HTTPResponseWriter, isUrgent: Bool) {
        let threads = isUrgent ? NIOThreadPool.singleton : BulkWork.threads
        threads.submit { _ in
            guard !response.isFinished else { return }
            var result = answer
            if let compressed = Gzip.compress(answer.body) {
                result.body = compressed
                result.headers += [("content-encoding", "gzip"), ("vary", "Accept-Encoding")]
            }
            response.send(result)
        }
    }
}
