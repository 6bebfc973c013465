// Task-local values of the request that the current task serves. Child tasks inherit them.

package enum RequestScope {
    @TaskLocal package static var auditID: String?
    @TaskLocal package static var times: WriteTimes?
    /// The receiver of the current request's audit annotations; nil if the request is not audited.
    @TaskLocal package static var notes: AuditAnnotator?

    package static func annotate(_ key: String, _ value: @autoclosure () -> String) { notes?.add(key, value()) }
}

/// Adds annotations to a request's audit event. The closure is wrapped in a class because a release build of Swift 6.3
/// crashes when a task-local value is a function.
package final class AuditAnnotator: Sendable {
    private let record: @Sendable (_ key: String, _ value: String) -> Void

    package init(record: @escaping @Sendable (_ key: String, _ value: String) -> Void) { self.record = record }

    package func add(_ key: String, _ value: String) { record(key, value) }
}
