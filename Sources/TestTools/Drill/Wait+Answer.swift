// A drill asks a cluster whose masters have just restarted or changed their leader. A missed answer then means that the
// answer is unknown, and must not end the drill. Only requests that may be sent twice go through here.
import API
import Polling

extension Wait {
    /// Repeats `ask` until it returns, or the API refuses it. Throws the last error once `patience` has passed.
    package static func forAnswer<Answer>(
        within patience: Duration = .seconds(30), _ ask: () async throws -> Answer
    ) async throws -> Answer {
        try await Wait(patience).insist(while: { !isRefusal($0) }, ask)
    }

    /// 408 and 429 invite another attempt.
    private static func isRefusal(_ error: any Error) -> Bool {
        guard let code = (error as? StatusError)?.code else { return false }
        return (400..<500).contains(code) && code != 408 && code != 429
    }
}
