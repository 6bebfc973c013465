// The writes that a controller's plan asks for, as plain values. A plan does no I/O; `ActingLeader` carries out its
// changes in order. An object to update carries the resourceVersion that the plan saw, so a stale plan fails with a
// conflict.

import API

/// One step of a plan: usually an API write.
package enum Change: Sendable, Hashable {
    case create(GroupVersionResource, JSON)
    /// Replaces an object, or one of its subresources.
    case update(GroupVersionResource, JSON, subresource: String? = nil)
    case patch(GroupVersionResource, Target, subresource: String? = nil, PatchType, JSON)
    case delete(GroupVersionResource, Target, DeleteOptions)
    case event(NewEvent)
    /// Many similar changes, run in parallel: first one, then batches that double while all changes succeed.
    case inParallel([Change])
    /// Lists of changes that run at the same time. A failure ends only its own list, and then what follows them all.
    case apart([[Change]])
    /// Reconciles the same key again after this delay.
    case requeue(milliseconds: Int64)
    /// Checks a condition in the API server, because the plan's cache may be stale. If the condition does not hold, the
    /// remaining changes are skipped and the list fails.
    case require(Requirement)
    /// Records a metric.
    case measure(MetricObservation)

    package static func updateStatus(_ resource: GroupVersionResource, _ object: JSON) -> Change {
        .update(resource, object, subresource: "status")
    }
}

/// A condition that the API server must confirm before the rest of a list is carried out.
package enum Requirement: Sendable, Hashable {
    /// The object exists, has this uid and is not being deleted.
    case alive(GroupVersionResource, Target)
    /// No object has this name, or the object with this name has a different UID.
    /// If the target's UID is "", no object at all may have the name.
    case missing(GroupVersionResource, Target)
    /// The object exists, has this uid and this finalizer.
    case hasFinalizer(GroupVersionResource, Target, finalizer: String)

    var subject: (GroupVersionResource, Target) {
        switch self {
        case .alive(let resource, let target), .missing(let resource, let target),
            .hasFinalizer(let resource, let target, _):
            (resource, target)
        }
    }
}

/// Identifies an object by namespace, name and UID.
package struct Target: Sendable, Hashable {
    /// "" for cluster-scoped kinds.
    package var namespace: String
    package var name: String
    package var uid: String

    package init(namespace: String, name: String, uid: String) {
        self.namespace = namespace
        self.name = name
        self.uid = uid
    }

    package init(_ object: JSON) { self.init(namespace: object.namespace, name: object.name, uid: object.uid) }

    /// The cache key: `namespace/name`, or only the name for a cluster-scoped object.
    var key: String { namespace.isEmpty ? name : "\(namespace)/\(name)" }
}

/// An Event to record about an object.
package struct NewEvent: Sendable, Hashable {
    package var about: ObjectReference
    package var isWarning: Bool
    package var reason: String
    package var message: String

    package init(_ about: ObjectReference, warning: Bool = false, _ reason: String, _ message: String) {
        self.about = about
        isWarning = warning
        self.reason = reason
        self.message = message
    }
}

extension Change {
    static func event(_ object: JSON, warning: Bool = false, _ reason: String, _ message: String) -> Change {
        .event(NewEvent(ObjectReference(object), warning: warning, reason, message))
    }
}
