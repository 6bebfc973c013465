// Checks that the data directory still holds the files that the member has open, and writes lost ones again from
// memory (docs/decisions/0117). It never writes into the directory below an unmounted disk, except the record of
// `StoreMount`, and it keeps files that another program has put in place of the member's.
import KVCore
import KVDisk
import Logging
import System

/// Why a restart would not find what the member has acknowledged.
package enum StoreFileTrouble: Hashable, Sendable, CustomStringConvertible {
    case lost(name: String, FileLoss)
    case unmounted(point: String)
    /// The files could not be written again, for this reason.
    case unwritable(String)

    package var description: String {
        switch self {
        case .lost(let name, let loss): "\(name) was \(loss)"
        case .unmounted(let point): "the disk at \(point) was unmounted"
        case .unwritable(let reason): "its files are lost, and cannot be written again: \(reason)"
        }
    }
}

/// Unchecked: after `init` only the log's thread uses it.
final class StoreFiles: @unchecked Sendable {
    enum Part: CaseIterable { case smallFiles, log, state }

    private static let stateNames: [String] = ["state.sqlite", "state.sqlite-wal"]
    /// These do not change while the member takes part.
    private static let fixedNames: [String] = [StoreIdentity.fileName, FoundingMark.fileName, PromiseMark.fileName]
    private let configuration: ReplicaConfiguration
    private let directory: DataDirectory
    /// The directory's path without symbolic links.
    private let realPath: String
    private let log: LogStore
    private var mount: StoreMount?
    private var state: StateStore?
    /// The files and directories that the member holds open, by name.
    private var identities: [String: FileIdentity] = [:]
    private var fixedFiles: [String: [UInt8]] = [:]
    private var hasMembersCopy: Bool = false
    private var samples: LogSamples = LogSamples()
    /// The parts that must be written again even if their files come back, because a write to them has failed.
    private var spoilt: Set<Part> = []
    private var lastFailure: String?

    init(_ configuration: ReplicaConfiguration, _ folder: ReplicaFolder) throws {
        (self.configuration, directory, log) = (configuration, folder.directory, folder.log)
        realPath = Files.realPath(folder.directory.path) ?? folder.directory.path
        remember(["lock", "raft.log", "raft.mark"])
        try readFixedFiles()
        try findMount()
        _ = log.findLoss(since: &samples, among: [])
    }

    private func path(_ name: String) -> String { "\(directory.path)/\(name)" }

    private func remember(_ names: [String]) { for name in names { identities[name] = FileIdentity(path(name)) } }

    /// Call this again after the member has written one of them.
    func readFixedFiles() throws(FileError) {
        for name in Self.fixedNames where Files.exists(path(name)) { fixedFiles[name] = try Files.read(path(name)) }
    }

    private func findMount() throws(FileError) {
        mount = try StoreMount(of: directory.path)
        recordMount()
    }

    private func recordMount() {
        do throws(FileError) { try mount?.record(beside: directory.path) } catch {
            configuration.logger.notice("a start without the store's disk will not wait for it: \(error)")
        }
    }

    func use(_ store: StateStore) {
        state = store
        remember(Self.stateNames)
        hasMembersCopy = Files.exists(path("members"))
    }

    func spoil(_ part: Part) { spoilt.insert(part) }

    // MARK: Checking

    /// Nil if a restart would find everything.
    func findTrouble() -> StoreFileTrouble? {
        let loss: StoreFileTrouble? = Part.allCases.lazy.compactMap(findLoss).first
        guard loss != nil || !spoilt.isEmpty else { return nil }
        do throws(FileError) {
            if let mount, try !mount.isMounted() { return .unmounted(point: mount.point) }
        } catch { return .unwritable("\(error)") }
        return lastFailure.map { .unwritable($0) } ?? loss ?? .lost(name: "a file in use", .replaced)
    }

    /// Call this when the member begins to wait for its disk.
    func noteUnmounted() { recordMount() }

    private func findLoss(in part: Part) -> StoreFileTrouble? {
        switch part {
        case .log:
            guard let loss = log.findLoss(since: &samples, among: Files.names(in: path("raft.log"))) else {
                return findLoss(among: ["raft.mark"])
            }
            // Whatever wrote over the log has probably written over the database too.
            if loss == .overwritten { spoilt.formUnion([.log, .state]) }
            return .lost(name: "raft.log", loss)
        case .state:
            guard state != nil else { return nil }
            let isEmptied: Bool = Files.status(path("state.sqlite"))?.size == 0
            let shortened: String? =
                isEmptied ? "state.sqlite" : Self.stateNames.first { identities[$0]?.wasShortened == true }
            return findLoss(among: Self.stateNames) ?? shortened.map { .lost(name: $0, .overwritten) }
        case .smallFiles:
            let hasCopy: Bool = Files.exists(path("members"))
            if hasMembersCopy, !hasCopy { return .lost(name: "members", .deleted) }
            hasMembersCopy = hasCopy
            return findLoss(among: ["lock"]) ?? Self.fixedNames.lazy.compactMap(findChange).first
        }
    }

    private func findLoss(among names: [String]) -> StoreFileTrouble? {
        for name in names {
            guard let identity = identities[name] else { return .lost(name: name, .deleted) }
            if let loss = identity.loss(at: path(name)) { return .lost(name: name, loss) }
        }
        return nil
    }

    private func findChange(of name: String) -> StoreFileTrouble? {
        guard Files.exists(path(name)) else { return fixedFiles[name] == nil ? nil : .lost(name: name, .deleted) }
        do throws(FileError) {
            return try Files.read(path(name)) == fixedFiles[name] ? nil : .lost(name: name, .replaced)
        } catch {
            // Any other error says nothing about the file.
            return error.isMissing ? .lost(name: name, .deleted) : nil
        }
    }

    // MARK: Writing again

    /// Writes the lost parts again, and returns them; nil if the files are still not whole. With `isStatePending`,
    /// saves wait that change the state database, which a new log must not get ahead of.
    func restore(_ image: ReplicaImage, isStatePending: Bool) -> Set<Part>? {
        do {
            guard let state, try mount?.isMounted() != false else { return nil }
            spoilt.formUnion(Part.allCases.filter { findLoss(in: $0) != nil })
            if isStatePending, spoilt.contains(.log) { spoil(.state) }
            try write(image, state)
            if let trouble = Part.allCases.lazy.compactMap(findLoss).first { throw ConfigurationError("\(trouble)") }
            lastFailure = nil
            return exchange(&spoilt, with: [])
        } catch {
            lastFailure = "\(error)"
            return nil
        }
    }

    /// After a crash at any point, the member either has no data, or knows its vote and what its log lacks.
    private func write(_ image: ReplicaImage, _ state: StateStore) throws {
        for path in [realPath, directory.path] { try Files.makeDirectory(path, mode: 0o700, isDurable: true) }
        if findLoss(among: ["lock"]) != nil {
            try directory.lockAgain()
            remember(["lock"])
        }
        let aside: String = path(Files.exists(path("replaced")) ? "replaced-2" : "replaced")
        if image.mayHaveLostItsDisk { try directory.createNewbornMarker() }
        if spoilt.contains(.log) {
            try clear(["raft.mark"], into: aside, keepsName: true)
            try log.restoreMark(in: directory)
            remember(["raft.mark"])
        }
        for name in Self.fixedNames where findChange(of: name) != nil {
            try clear([name], into: aside)
            if let bytes = fixedFiles[name] { try Files.write(bytes, to: path(name), mode: 0o600, isDurable: true) }
        }
        try state.restoreMembersCopy(image)
        LineageFile(configuration).write(image.lineage)
        if spoilt.contains(.state) {
            var isCleared: Bool = false
            defer { if isCleared { remember(Self.stateNames) } }
            try state.rewrite(image, in: directory) {
                try clear(Self.stateNames, into: aside)
                isCleared = true
            }
        }
        if spoilt.contains(.log) { try writeLog(image, aside: aside) }
        try findMount()
    }

    private func writeLog(_ image: ReplicaImage, aside: String) throws {
        let scratch: String = path("raft.new")
        try Files.removeTree(scratch)
        try DataDirectory.make(scratch)
        try log.rewrite(image, in: directory, scratch: scratch) { try clear(["raft.log"], into: aside) }
        try Files.removeTree(scratch)
        remember(["raft.log", "raft.mark"])
        samples = LogSamples()
    }

    /// Removes what is left of the member's own files, and moves other files of these names into `aside`. With
    /// `keepsName` they stay too, until they are replaced atomically.
    private func clear(_ names: [String], into aside: String, keepsName: Bool = false) throws {
        for name in names where Files.exists(path(name)) {
            if identities[name] == nil || identities[name] != FileIdentity(path(name)) {
                try Files.makeDirectory(aside, mode: 0o700)
                try Files.removeTree("\(aside)/\(name)")
                guard keepsName else {
                    try Files.rename(path(name), to: "\(aside)/\(name)")
                    continue
                }
                try Files.write(try Files.read(path(name)), to: "\(aside)/\(name)", mode: 0o600)
            }
            if !keepsName { try Files.removeTree(path(name)) }
        }
    }
}
