// A bearer token in a file that is rotated while the process runs (projected service-account tokens).
import NetPKI
import Synchronization

/// Caches the token, and rereads the file periodically.
final class TokenFile: Sendable {
    static let cacheDuration: Duration = .seconds(10)

    private let path: String
    private let cached = Mutex<(token: String, readAt: ContinuousClock.Instant)?>(nil)

    init(_ path: String) { self.path = path }

    /// The current token, or the last good one while the file is unreadable. nil if it was never readable.
    var token: String? {
        let now = ContinuousClock.now
        return cached.withLock { cached in
            if let entry = cached, now - entry.readAt < Self.cacheDuration { return entry.token }
            do {
                let text = try PrivateFile.read(path)
                // Drop whitespace and control characters, such as the final newline.
                let token = String(decoding: text.utf8.filter { $0 > 0x20 }, as: UTF8.self)
                cached = (token, now)
                return token
            } catch {
                return cached?.token
            }
        }
    }
}
