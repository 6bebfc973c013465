// A reboot keeps this record in the cluster's turn, so that any master can finish it.
import API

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
    var workloads: ReadyWorkloads = ReadyWorkloads(text: nil)

    init(waiting: [String], isOnlyIfRequired: Bool) {
        (self.waiting, self.isOnlyIfRequired) = (waiting, isOnlyIfRequired)
    }

    init(_ entries: [String: String]) {
        waiting = (entries["waiting"] ?? "").split(separator: " ").map(String.init)
        (isOnlyIfRequired, uncordons) = (entries["ifRequired"] == "true", entries["uncordons"] == "true")
        (machine, boot) = (entries["away"] ?? "", entries["boot"] ?? "")
        workloads = ReadyWorkloads(text: entries[ReadyWorkloads.key])
    }

    var entries: [String: String] {
        [
            "waiting": waiting.joined(separator: " "), "ifRequired": "\(isOnlyIfRequired)", "away": machine,
            "boot": boot,
            "uncordons": "\(uncordons)", ReadyWorkloads.key: workloads.text
        ]
    }
}

extension RebootRecord {
    /// Lets the machine's node take pods again, if the reboot has cordoned it and it still exists.
    func undoCordon(_ client: any ObjectClient) async throws(StatusError) {
        guard uncordons, !machine.isEmpty else { return }
        do {
            _ = try await client.patch(
                .nodes, namespace: nil, name: machine, subresource: nil, type: .merge,
                ["spec": ["unschedulable": .null]])
        } catch { guard error.isNotFound else { throw error } }
    }
}
