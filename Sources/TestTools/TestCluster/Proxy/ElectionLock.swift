// The object for which the replicas of an operator compete: a Lease, or for older clients a ConfigMap or Endpoints with
// the same record in an annotation. Findings and the manual call both a Lease. No I/O.
import API

package struct ElectionLock: Hashable, Sendable, CustomStringConvertible {
    static let annotation: String = "control-plane.alpha.kubernetes.io/leader"
    let resource: GroupVersionResource
    let namespace: String
    let name: String

    package var description: String { "\(resource.groupResource) \(namespace)/\(name)" }

    /// The record of the election; empty if the annotation is no JSON.
    static func record(in object: JSON) -> JSON {
        guard let text = object.annotations[annotation] else { return object["spec"] ?? [:] }
        do { return try JSON.parse(text) } catch { return [:] }
    }

    /// How long a renewal lasts; nil if the lock is free. A Lease without `acquireTime` is a heartbeat, for which no
    /// rival competes.
    static func milliseconds(of object: JSON) -> Int? {
        let record = record(in: object)
        guard record["holderIdentity"]?.string?.nonEmpty != nil, record["acquireTime"]?.string != nil,
            let length = record["leaseDurationSeconds"], let seconds = length.int ?? Int64(length.string ?? "")
        else { return nil }
        return Int(Int32(clamping: seconds)) * 1000
    }

    /// The object after another client has taken the lock. Python's client writes numbers as text, and times in a form
    /// of its own, so an annotation keeps its types and times.
    static func taken(_ object: JSON, by holder: String, seconds: Int64, now: Double) -> JSON {
        var (object, record) = (object, record(in: object))
        record["holderIdentity"] = .string(holder)
        let isText = record["leaseDurationSeconds"]?.string != nil
        record["leaseDurationSeconds"] = isText ? .string("\(seconds)") : .int(seconds)
        if object.annotations[annotation] != nil {
            object["metadata", "annotations", annotation] = .string(record.text)
        } else {
            for key in ["acquireTime", "renewTime"] { record[key] = .string(Timestamp.microText(now)) }
            record["leaseTransitions"] = .int((record["leaseTransitions"]?.int ?? 0) + 1)
            object["spec"] = record
        }
        return object
    }
}
