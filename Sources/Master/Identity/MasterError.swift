// The error that a master throws for an invalid configuration.

/// An invalid setting of a master.
package struct MasterError: Error, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}
