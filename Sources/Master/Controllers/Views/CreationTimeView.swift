// The controllers' cached view of an object that is deleted by age alone.
import API

/// An object's identity and creation time.
struct CreationTimeView: Sendable {
    var target: Target
    /// Milliseconds since 1970.
    var createdAt: Int64

    init(_ object: JSON) { (target, createdAt) = (Target(object), object.createdAt) }
}
