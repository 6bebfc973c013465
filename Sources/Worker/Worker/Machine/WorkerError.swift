// The fatal error of a worker, or of a machine that is joining as one.

/// A worker cannot continue, and why.
package struct WorkerError: Error, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}
