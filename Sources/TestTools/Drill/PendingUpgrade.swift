// A master that restarts runs the program that is installed. If that is another one, a drill would carry out an upgrade
// without its checks and its backup. No I/O.

package enum PendingUpgrade {
    /// Why `master` must not restart; nil if it would run the same program again. `running` is a version with its
    /// commit, and `installed` the line of `tern version`. Each is nil if the master does not tell it.
    package static func refusal(
        master: String, role: String = "master", running: String?, installed: String?
    ) -> String? {
        guard let running, let installed else {
            return "\(role) \(master) does not tell whether a restart would upgrade it: tern upgrade plan"
        }
        if installed == "tern \(running)" || installed.hasPrefix("tern \(running) [") { return nil }
        return "\(role) \(master) runs tern \(running), and a restart would start \(installed). "
            + "Finish the upgrade first: tern upgrade apply"
    }
}
