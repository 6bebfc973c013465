// The result of a check: the reasons that forbid a swap of the control plane, and notes for the operator.

/// An error whose text is for the operator.
package struct AdoptionError: Error, Hashable, Sendable, CustomStringConvertible {
    package var description: String
    package init(_ description: String) { self.description = description }
}

package struct Verdict: Hashable, Sendable {
    /// Each names something that would be lost or served differently.
    package var refusals: [String] = []
    /// Each names a difference that does not forbid the swap.
    package var notes: [String] = []

    package init() {}

    package mutating func add(_ other: Verdict) {
        refusals += other.refusals
        notes += other.notes
    }
}
