// The interface to the regular expressions and CEL validation rules that schemas use. This module does not depend on
// CEL; the API server passes an implementation. Every call must have a time limit.

package protocol SchemaLanguage: Sendable {
    /// Compiles a regular expression; nil if it is invalid.
    func pattern(_ text: String) -> (any TextPattern)?
    /// The reason why a regular expression is invalid; nil if it is valid.
    func problem(ofPattern text: String) -> String?
    /// The errors in the validation rules of a CRD's schema, including rules whose estimated cost is too high.
    func problems(ofRulesIn root: JSON, at path: String) -> [StatusCause]
    /// The compiled `x-kubernetes-validations` of a schema.
    /// `isRoot` is true for the schema of a whole resource.
    func rules(of schema: JSON, isRoot: Bool) -> (any ValueRules)?
}

/// A compiled regular expression with a time limit for searches.
package protocol TextPattern: Sendable {
    func matches(_ text: String) -> Bool
}

/// The compiled rules of one schema.
package protocol ValueRules: Sendable {
    /// Returns the rules that a value violates, with field paths below `path`. The cost is subtracted from `budget`;
    /// when that is used up, the remaining rules are not checked. If an update leaves the value unchanged
    /// (`isUnchanged`), only the transition rules, which use `oldSelf`, can fail (validation ratcheting).
    func check(
        _ value: JSON, old: JSON?, isUnchanged: Bool, at path: String, budget: inout UInt64
    ) -> [StatusCause]
}
