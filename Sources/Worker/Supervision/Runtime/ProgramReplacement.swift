// Decides when a running program is to be restarted because another file has taken its name, as in an upgrade of its
// package. No I/O.
import NodeSetup

package struct ProgramReplacement: Sendable {
    /// The file that was launched last. If it is a wrapper, the running program is another file for good.
    private var launched: FileIdentity?
    /// The other file that the previous look has found.
    private var candidate: FileIdentity?

    package init() {}

    package mutating func recordLaunch(of file: FileIdentity?) { (launched, candidate) = (file, nil) }

    /// Records one look. Two looks in a row must find the same new file, so that the rest of its package is in place.
    /// A file that is missing or unknown never causes a restart.
    package mutating func isDue(running: FileIdentity?, installed: FileIdentity?) -> Bool {
        let previous = candidate.take()
        guard let running, let installed, installed != running, installed != launched else { return false }
        if installed != previous { candidate = installed }
        return installed == previous
    }
}
