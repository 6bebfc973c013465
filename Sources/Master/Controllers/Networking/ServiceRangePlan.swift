// Maintains the condition and the finalizer of ServiceCIDRs. A terminating ServiceCIDR stays while a Service uses an
// address that no other ServiceCIDR covers. No I/O.

import API

enum ServiceRangePlan {
    static let finalizer = "networking.k8s.io/service-cidr-finalizer"
    /// The interval between checks of a terminating ServiceCIDR.
    static let recheckMilliseconds: Int64 = 1000

    /// `addresses` are the addresses that Services use.
    /// `others` are all ServiceCIDRs, and may include `object` itself.
    static func changes(
        _ object: JSON, others: @autoclosure () -> [JSON], addresses: [IPAddress], now: Int64
    ) -> [Change] {
        guard object.isBeingDeleted else { return ensureFinalizerAndReady(object, now) }
        guard object.finalizers.contains(finalizer) else { return [] }
        if isStillInUse(object, others: others, addresses) {
            let text =
                "There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new "
                + "ServiceCIDR"
            return setReadyCondition(object, "False", "Terminating", text, now) + [
                .requeue(milliseconds: recheckMilliseconds)
            ]
        }
        var released = object
        let otherFinalizers = object.finalizers.filter { $0 != finalizer }
        released["metadata", "finalizers"] =
            otherFinalizers.isEmpty ? JSON?.none : .array(otherFinalizers.map { .string($0) })
        return [.update(.serviceCIDRs, released)]
    }

    private static func ensureFinalizerAndReady(_ object: JSON, _ now: Int64) -> [Change] {
        guard object.finalizers.contains(finalizer) else {
            var protected = object
            protected["metadata", "finalizers"] = .array((object.finalizers + [finalizer]).map { .string($0) })
            return [.update(.serviceCIDRs, protected)]
        }
        return setReadyCondition(object, "True", "", "Kubernetes Service CIDR is ready", now)
    }

    static func ranges(_ object: JSON) -> [CIDR] {
        (object["spec", "cidrs"]?.elements ?? []).compactMap { CIDR($0.string ?? "") }
    }

    private static func isStillInUse(_ object: JSON, others: () -> [JSON], _ addresses: [IPAddress]) -> Bool {
        let ownRanges = ranges(object)
        let used: [IPAddress] = addresses.filter { address in ownRanges.contains { $0.contains(address) } }
        if used.isEmpty { return false }
        let otherRanges = others().filter { !$0.isBeingDeleted && $0.name != object.name }.flatMap(ranges)
        return used.contains { address in !otherRanges.contains { $0.contains(address) } }
    }

    private static func setReadyCondition(
        _ object: JSON, _ status: String, _ reason: String, _ message: String, _ now: Int64
    ) -> [Change] {
        let conditions = object["status", "conditions"]?.elements ?? []
        let old = conditions.first { $0["type"] == "Ready" }
        if old?["status"]?.string == status, (old?["reason"]?.string ?? "") == reason,
            old?["message"]?.string == message
        {
            return []
        }
        let since = old?["status"]?.string == status ? old?["lastTransitionTime"] : nil
        let condition: JSON = [
            "type": "Ready", "status": .string(status), "reason": .string(reason), "message": .string(message),
            "lastTransitionTime": since ?? .string(Timestamp.seconds(now))
        ]
        var changed = object
        changed["status", "conditions"] = .array(conditions.filter { $0["type"] != "Ready" } + [condition])
        return [.updateStatus(.serviceCIDRs, changed)]
    }
}
