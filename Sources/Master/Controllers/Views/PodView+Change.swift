// Helpers that let a cached pod be the target of a change or an event.
import API

extension Target {
    package init(_ pod: PodView) { self.init(namespace: pod.namespace, name: pod.name, uid: pod.uid) }
}

extension Change {
    static func event(_ pod: PodView, warning: Bool = false, _ reason: String, _ message: String) -> Change {
        let about = ObjectReference(
            apiVersion: "v1", kind: "Pod", namespace: pod.namespace, name: pod.name, uid: pod.uid, resourceVersion: "")
        return .event(NewEvent(about, warning: warning, reason, message))
    }
}
