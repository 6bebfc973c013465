// The Event by which a worker reports that it has taken a load balancer's address. Workers decide that among
// themselves, so the history has no other source. No I/O.
import API
import System

package enum BalancerMove {
    package static let reason: String = "AddressTaken"
    static let addressAnnotation: String = "tern.dev/address"

    /// `time` is in milliseconds since 1970. The name follows from the arguments, so a repeated write adds no Event.
    package static func event(_ address: IPAddress, to node: String, at time: Int64) -> JSON {
        let name: String = "address." + String(FNV.hash("\(node) \(address) \(time)".utf8), radix: 16)
        let stamp: JSON = .string(Timestamp.seconds(time))
        var event: JSON = ["kind": "Event", "apiVersion": "v1", "type": "Normal", "count": 1, "reason": .string(reason)]
        event["metadata"] = ["name": .string(name), "namespace": "default"]
        event["metadata", "annotations", addressAnnotation] = .string(address.description)
        event["involvedObject"] = ["kind": "Node", "name": .string(node), "uid": .string(node)]
        event["source"] = ["component": "tern-worker", "host": .string(node)]
        event["message"] = .string("This node answers for the load balancer's address \(address)")
        for field in ["firstTimestamp", "lastTimestamp"] { event[field] = stamp }
        return event
    }
}
