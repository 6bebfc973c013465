// The protocol through which the API server calls kind-specific logic: preparation, validation, allocation and
// deletion. It corresponds to a REST strategy in kube-apiserver.
import API
import KVCore
import Objects

/// The behaviour of one kind. Every method has a default (KindBehavior+Defaults.swift), so that a kind implements only
/// its differences. Values in, values out; no I/O.
package protocol KindBehavior: Sendable {
    /// Called before a create is validated. Clears the fields that clients may not set (status), and sets those that
    /// the server owns (spec.finalizers of a Namespace, generation, phase).
    func prepareForCreate(_ write: inout WriteRequest)
    /// Called before an update is validated; `subresource` is empty for the object itself. Restores the fields that
    /// this subresource may not change, and raises the generation.
    func prepareForUpdate(_ write: inout WriteRequest, subresource: String)
    /// The object with the defaults that depend on the time. Called before an update's changes get their owner.
    func withTimedDefaults(_ object: JSON, now: Double) -> JSON
    /// The errors for a 422 response; empty if the object is valid.
    func validateCreate(_ write: WriteRequest) -> [FieldError]
    func validateUpdate(_ write: WriteRequest, subresource: String) -> [FieldError]
    /// Adds allocations and other effects to the write's transaction. Called after validation; throws to reject the
    /// write.
    func allocate(_ write: inout WriteRequest, reader: any ObjectReader, view: KVView) throws(StatusError)
    /// The texts of the response's `Warning` headers.
    func warnings(_ write: WriteRequest) -> [String]
    /// The same for a valid write to `status`.
    func statusWarnings(_ object: JSON) -> [String]
    /// Whether PUT creates an absent object (Lease, Role, Endpoints, Event, ...).
    var createsOnUpdate: Bool { get }
    /// Whether an update without a resourceVersion is accepted.
    var allowsUnconditionalUpdate: Bool { get }
    /// Whether DELETE answers with the object instead of a Status.
    var deleteReturnsObject: Bool { get }
    /// The propagation when the client names none: `Background` or `Orphan`.
    var defaultPropagation: String { get }
    /// The warning for a client that deletes an object without specifying a `propagationPolicy`; nil for no warning.
    var defaultPropagationWarning: String? { get }
    /// The grace period of a deletion in seconds; 0 removes the object at once. For pods it comes from the request or
    /// the spec.
    func graceSeconds(_ object: JSON, requested: Int?) -> Int
    /// Returns the object with the changes that a delete request makes to it. Called before the grace period and the
    /// finalizers decide whether the object is removed at once.
    func prepareForDelete(_ object: JSON, now: Double) -> JSON
    /// The writes that free the object's allocations, in the transaction that removes the object.
    func release(_ object: JSON, view: KVView) -> [Op]
}
