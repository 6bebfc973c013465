// Repeats a step of `tern adopt` until it succeeds, and tells the operator what a long wait is for.
import Polling
import Program

extension Wait {
    static func patience(seconds: Int) -> Wait { Wait(seconds: seconds, every: .milliseconds(200)) }

    /// Repeats `attempt` while it returns nil or throws an error that may pass. A `Refusal` ends the wait.
    @discardableResult
    func wait<Value>(until condition: String, _ attempt: () async throws -> Value?) async throws -> Value {
        var (wait, problem) = (self, "")
        wait.onLongWait = { _ in printLine("waiting until \(condition)") }
        let value: Value? = try await wait.value {
            do {
                problem = ""
                return try await attempt()
            } catch let refusal as Refusal { throw refusal } catch { problem = ": \(error)" }
            return nil
        }
        if let value { return value }
        throw CommandFailure("waited \(limit.components.seconds) s in vain until \(condition)\(problem)")
    }
}

/// The end of a `run` that has gone back to kubeadm by itself.
struct UndoneAdoption: Error, CustomStringConvertible {
    let reason: String
    var description: String { "the adoption was undone, because \(reason)" }
}

/// A reason not to go on that no waiting removes.
struct Refusal: Error, CustomStringConvertible {
    private static let reasonsMax: Int = 50
    let description: String

    init(_ reasons: [String]) {
        let more: [String] = reasons.count > Self.reasonsMax ? ["and \(reasons.count - Self.reasonsMax) more"] : []
        description = "refused:" + (reasons.prefix(Self.reasonsMax) + more).map { "\n  \($0)" }.joined()
    }

    static func require(none reasons: [String]) throws { if !reasons.isEmpty { throw Refusal(reasons) } }
}
