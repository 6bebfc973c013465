// The cluster's one turn (decision 0080). Whoever takes a machine out of service holds it, so planned work never takes
// two masters at once. It is a key of the store outside the API. Times are seconds since 1970. No I/O.
import API

package struct Turn: Hashable, Sendable {
    /// The key in the store, and the path at which masters serve the turn.
    package static let path: String = "/tern/turn"

    package enum Purpose: String, CaseIterable, Sendable {
        case upgrade, flags, keys, removal, drill, reboot
        /// The whole cluster is switched off, and the turn ends when all its machines are back.
        case powerOff
        /// An operator or a script has announced it.
        case work

        /// Whether the masters differ until it ends.
        package var changesMasters: Bool { [.upgrade, .flags, .keys].contains(self) }
    }

    /// Names one holding of the turn.
    package var id: String
    package var purpose: Purpose
    package var reason: String
    /// The machine that is out of service; nil before the first one.
    package var machine: String?
    /// Whether that machine's master stops, if it has one.
    package var stopsMaster: Bool = true
    /// The machine on which the holding command runs; empty for announced work.
    package var holder: String = ""
    /// With these entries a command goes on with the work, or sees that its holder has ended.
    package var record: [String: String] = [:]
    package var began: Double = 0
    /// After this time the turn is overdue. It does not end then.
    package var due: Double = 0
    /// The ID of the store's cluster. A restore makes a new one, and so drops the turn.
    package var cluster: String = ""

    package init(id: String, _ purpose: Purpose, reason: String) {
        (self.id, self.purpose, self.reason) = (id, purpose, reason)
    }

    /// A purpose that only a newer build knows counts as announced work.
    package init(_ tree: JSON) {
        self.init(
            id: tree["id"]?.string ?? "", Purpose(rawValue: tree["purpose"]?.string ?? "") ?? .work,
            reason: tree["reason"]?.string ?? "")
        (machine, stopsMaster) = (tree["machine"]?.string, tree["stopsMaster"]?.bool ?? true)
        (holder, record, cluster) = (
            tree["holder"]?.string ?? "", tree["record"]?.stringMap ?? [:], tree["cluster"]?.string ?? ""
        )
        began = tree["began"]?.string.flatMap(Timestamp.parse) ?? 0
        due = tree["due"]?.string.flatMap(Timestamp.parse) ?? 0
    }

    /// The turn in the store's value; nil if it is free, or is that of a cluster from before a restore.
    package init?(stored: JSON, cluster: String) {
        self.init(stored)
        guard !id.isEmpty, self.cluster == cluster else { return nil }
    }

    /// Stands for a stored value that cannot be read. It blocks other work, is overdue, and can be released.
    package static let unreadable: Turn = Turn(id: "unreadable", .work, reason: "work whose record cannot be read")

    package var tree: JSON {
        var tree: JSON = [
            "id": .string(id), "purpose": .string(purpose.rawValue), "reason": .string(reason),
            "stopsMaster": .bool(stopsMaster), "holder": .string(holder), "record": JSON(record),
            "began": .string(Timestamp.text(began)), "due": .string(Timestamp.text(due)), "cluster": .string(cluster)
        ]
        tree["machine"] = machine.map { .string($0) }
        return tree
    }

    package func isOverdue(at now: Double) -> Bool { now >= due }

    /// The key in a reboot's record for the node whose pods are stopped until its machine is back.
    package static let rebootingKey: String = "rebooting"
    /// A machine that planned work has taken down counts as lost when it is this late.
    private static let returnSeconds: Double = 600

    /// Whether this work explains the node's absence, so that its pods are neither evicted nor fenced. `uptime` is the
    /// deciding master's, in seconds: it may have been off itself.
    package func excuses(_ node: String, now: Double, uptime: Double) -> Bool {
        let hasJustStarted = uptime < Self.returnSeconds
        return switch purpose {
        case .powerOff: hasJustStarted || !isOverdue(at: now) || abs(now - began) < Self.returnSeconds
        case .reboot: record[Self.rebootingKey] == node && (hasJustStarted || now < due + Self.returnSeconds)
        default: false
        }
    }

    package var summary: String {
        let places = (holder.isEmpty ? "" : " on \(holder)") + (machine.map { ", at \($0)" } ?? "")
        return "\(reason)\(places), since \(Timestamp.text(began))"
    }

    /// The command that ends an overdue turn.
    package var remedy: String {
        switch purpose {
        case .work: "when \(machine ?? "the machine") is back: tern turn release \(machine ?? "--yes")"
        case .flags: "to undo the change: tern turn resume; to give it up, as for an upgrade: tern turn release"
        case .upgrade: "to finish it: tern turn resume"
        case .keys, .reboot: "to finish it: tern turn resume; to give it up, as for an upgrade: tern turn release"
        case .powerOff: "when all machines are on: tern turn resume; to go on without one: tern turn release"
        case .removal: "repeat '\(reason)', or give it up: tern turn release"
        case .drill: "tern turn release"
        }
    }
}
