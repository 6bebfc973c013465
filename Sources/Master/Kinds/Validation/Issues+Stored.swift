// Applies a rule to an update without blocking objects that were stored before the rule existed.
import API
import Objects

extension Issues {
    /// Adds the faults that `check` finds in `new` and not in `old`, which is nil for a creation.
    mutating func addNewFaults(of new: JSON, since old: JSON?, _ check: (JSON, inout Issues) -> Void) {
        var found = Issues()
        check(new, &found)
        if found.isEmpty { return }
        var stored = Issues()
        if let old { check(old, &stored) }
        add(found.except(stored).list)
    }
}
