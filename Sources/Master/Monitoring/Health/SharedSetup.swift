// The verdict compares the build, the keys and the flags, which all masters of a cluster should share.
import API
import Identity
import MasterSetup
import Operations

extension MasterConfiguration {
    /// Each part with a short hash of its value. A flag that has its default is left out.
    func sharedSetup() throws -> [String: String] {
        var parts = clusterSettings.sharedFlags(beside: machine.flags)
        parts["build"] = ProgramBuild.version + (build?.shortCommit ?? "")
        for (key, facts) in try KeyFiles(directory: identityDirectory).facts() {
            parts["key \(key.rawValue)"] = ([facts.signer] + facts.trusted.sorted()).joined()
        }
        return parts.mapValues { String(NameHash.hex($0).prefix(8)) }
    }
}
