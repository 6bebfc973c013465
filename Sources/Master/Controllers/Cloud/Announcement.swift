// How the masters tell workers to announce the addresses of a load balancer. No I/O.
import API

package enum Announcement: Sendable {
    /// The provider routes the addresses itself.
    case unneeded
    case inStatus

    /// Sets or removes the condition, and keeps those of others. `now` is in milliseconds since 1970.
    func setCondition(of service: inout JSON, _ addresses: [String], now: Int64) {
        let text: String? = self == .unneeded || addresses.isEmpty ? nil : AnnouncedAddress.text(addresses)
        guard text != AnnouncedAddress.textInStatus(of: service) else { return }
        var conditions: [JSON] = (service["status", "conditions"]?.elements ?? []).filter {
            $0["type"]?.string != AnnouncedAddress.conditionType
        }
        if let text {
            conditions.append([
                "type": .string(AnnouncedAddress.conditionType), "status": "True", "reason": "ByWorkers",
                "message": .string(text), "lastTransitionTime": .string(Timestamp.seconds(now))
            ])
        }
        service["status", "conditions"] = .array(conditions)
    }
}
