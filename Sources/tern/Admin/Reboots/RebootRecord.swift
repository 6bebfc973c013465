// A reboot keeps this record in the cluster's turn, so that any master can finish it.
import API
import Health
import Turns

struct RebootRecord: Hashable {
    /// The machines that have not been rebooted yet, by their names in lower case.
    var waiting: [String] = []
    var isOnlyIfRequired: Bool = false
    /// The machine that may be drained or away; empty if there is none.
    var machine: String = ""
    /// Its boot ID from before the reboot.
    var boot: String = ""
    /// Whether its node took pods before, and so is to be uncordoned.
    var uncordons: Bool = false
    /// Its node from the moment at which its pods may stop; otherwise empty.
    var rebooting: String = ""
    var workloads: ReadyWorkloads = ReadyWorkloads(text: nil)

    init(waiting: [String], isOnlyIfRequired: Bool) {
        (self.waiting, self.isOnlyIfRequired) = (waiting, isOnlyIfRequired)
    }

    init(_ entries: [String: String]) {
        waiting = (entries["waiting"] ?? "").split(separator: " ").map(String.init)
        (isOnlyIfRequired, uncordons) = (entries["ifRequired"] == "true", entries["uncordons"] == "true")
        (machine, boot) = (entries["away"] ?? "", entries["boot"] ?? "")
        rebooting = entries[Turn.rebootingKey] ?? ""
        workloads = ReadyWorkloads(text: entries[ReadyWorkloads.key])
    }

    var entries: [String: String] {
        [
            "waiting": waiting.joined(separator: " "), "ifRequired": "\(isOnlyIfRequired)", "away": machine,
            "boot": boot, Turn.rebootingKey: rebooting,
            "uncordons": "\(uncordons)", ReadyWorkloads.key: workloads.text
        ]
    }
}

extension RebootRecord {
    /// The record of a command that takes this one over. It inherits the machine that may be away, but no other wish.
    func takenOver(by wish: RebootRecord) -> RebootRecord {
        var record = self
        (record.waiting, record.isOnlyIfRequired) = (wish.waiting, wish.isOnlyIfRequired)
        return record
    }

    /// The entries that replace those of a turn at the moment at which a command takes it over.
    var wishEntries: [String: String] { entries.filter { ["waiting", "ifRequired"].contains($0.key) } }

    /// Lets the machine's node take pods again, if the reboot has cordoned it and it still exists.
    func undoCordon(_ client: any ObjectClient) async throws(StatusError) {
        if uncordons, !machine.isEmpty { try await client.uncordon(machine) }
    }
}
