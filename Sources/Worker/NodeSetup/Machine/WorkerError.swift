// The general error of a worker, or of a machine that is joining as one.

/// A failure with a message for the operator.
package struct WorkerError: Error, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}
