// Keeps the versions of projected volumes that a starting container mounts by subPath. `AtomicWriter` replaces the
// directory of a volume's files at each change, and the runtime cannot mount a file that has been deleted.
//
//     let pins = VersionPins()
//     let file = try volume.open(pins.pinning("app.conf", in: volume))
//     // Start the container.
//     try pins.release()
import API
import Glibc
import Synchronization
import System

package final class VersionPins: Sendable {
    private struct Version: Hashable {
        var volume: String
        var name: String
    }
    private struct Use {
        var count: Int = 0
        /// A newer version has replaced it, so the last release removes it.
        var isRetired: Bool = false
    }

    /// The limit on the attempts to pin a version before it is replaced.
    private static let attemptsMax: Int = 100
    private static let uses: Mutex<[Version: Use]> = Mutex([:])
    /// nil after `release`.
    private let held: Mutex<[Version]?> = Mutex([])

    package init() {}

    /// For a writer that has switched `..data` away from the version. Returns false if the writer must remove it.
    static func postponeRemoval(of name: String, in volume: TenantDirectory) -> Bool {
        let version = Version(volume: volume.path, name: name)
        return uses.withLock { uses in
            uses[version]?.isRetired = true
            return uses[version] != nil
        }
    }

    /// Returns a path to the same file that stays valid until `release`. A path that does not lead through `..data` is
    /// returned as it is.
    package func pinning(_ subPath: String, in volume: TenantDirectory) throws(FileError) -> String {
        let steps = subPath.pathSteps.filter { $0 != "." }
        guard let first = steps.first, first == "..data" || volume.readLink(first) == "..data/" + first else {
            return subPath
        }
        for _ in 0..<Self.attemptsMax {
            guard let name = volume.readLink("..data"), AtomicWriter.isVersion(name) else { return subPath }
            let version = Version(volume: volume.path, name: name)
            held.withLock { held in
                // A start that has timed out is released before its thread gets here.
                guard held != nil else { return }
                held?.append(version)
                Self.uses.withLock { $0[version, default: Use()].count += 1 }
            }
            // A writer asks for pins only after it has switched the link, so it sees this pin unless the link differs.
            guard volume.readLink("..data") == name else { continue }
            return ([name] + steps.dropFirst(first == "..data" ? 1 : 0)).joined(separator: "/")
        }
        throw FileError("pin", volume.path, EAGAIN)
    }

    /// Removes the versions that only these pins have kept.
    package func release() throws(FileError) {
        let versions = held.withLock { exchange(&$0, with: nil) } ?? []
        let unused = Self.uses.withLock { uses in
            versions.filter { version in
                uses[version]?.count -= 1
                return uses[version]?.count == 0 && uses.removeValue(forKey: version)?.isRetired == true
            }
        }
        for version in unused { try TenantDirectory(version.volume).remove(version.name) }
    }
}
