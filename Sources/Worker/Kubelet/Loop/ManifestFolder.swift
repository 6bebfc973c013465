// Polls the static pod directory every second, and reports the pods in it. The path may also be a single file. A
// missing path means no pods; if the path is unreadable, the pods stay as they are.
import API
import Glibc
import Logging
import NodeHost
import Pods
import Polling
import System

package struct ManifestFolder: Sendable {
    /// The maximum number of manifests. Files beyond it are ignored.
    package static let filesMax = 256

    private let path: String
    private let nodeName: String
    private let every: Duration
    private let logger: Logger
    private let report: @Sendable ([JSON]) -> Void

    package init(
        path: String, nodeName: String, every: Duration = .seconds(1), logger: Logger,
        report: @escaping @Sendable ([JSON]) -> Void
    ) {
        (self.path, self.nodeName, self.every, self.logger, self.report) = (path, nodeName, every, logger, report)
    }

    /// Runs until the task is cancelled.
    package func run() async {
        var cache = ManifestTracker()
        var reportedUIDs: [String]?
        await Periodic(every: every).run {
            let files = try await TimedFileOperation.run("read", path) { [path] in try Self.scan(path) }
            reportedUIDs = processScan(files, &cache, reportedUIDs)
        } onNewFailure: {
            logger.warning("failed to read manifests", metadata: ["path": "\(path)", "error": "\($0)"])
        }
    }

    /// Processes one scan, and reports the pods if their UIDs differ from `reportedUIDs`. Returns their UIDs.
    private func processScan(
        _ files: [ManifestFile], _ cache: inout ManifestTracker, _ reportedUIDs: [String]?
    ) -> [String]? {
        // Build the schema table only if a file is new or has changed.
        var schema: SchemaTable?
        let now = Clock.now()
        // The tracker remembers earlier scans, and calls the closure only to parse new content.
        let outcome = cache.applyScan(files) { file, bytes in
            let table = schema ?? SchemaTable()
            schema = table
            do throws(ManifestError) {
                return .success(
                    try StaticPod.make(
                        try ManifestText.pod(bytes), from: .file, at: "\(path)/\(file)", nodeName: nodeName,
                        seenAt: now, table))
            } catch {
                return .failure(error)
            }
        }
        for (file, reason) in outcome.problems {
            logger.warning("skipping a manifest", metadata: ["file": "\(path)/\(file)", "reason": "\(reason)"])
        }
        // `pods` is nil until a second scan has confirmed the files. A changed manifest gives its pod a new UID.
        guard let pods = outcome.pods, pods.map(\.uid) != reportedUIDs else { return reportedUIDs }
        report(pods)
        return pods.map(\.uid)
    }

    /// Reads the files of the directory, or the single file at `path`.
    package static func scan(_ path: String) throws(FileError) -> [ManifestFile] {
        guard let status = Files.status(path) else {
            guard access(path, F_OK) != 0, errno == ENOENT || errno == ENOTDIR else { throw FileError("stat", path) }
            return []
        }
        if !status.isDirectory { return [readFile(path, Files.lastComponent(path))] }
        let names = try Files.list(path)
        let visible = names.filter { !$0.hasPrefix(".") }
        let hidden = names.filter { $0.hasPrefix(".") }.prefix(filesMax)
        let readFiles = visible.prefix(filesMax).map { readFile("\(path)/\($0)", $0) }
        let excessFiles = visible.dropFirst(filesMax).prefix(filesMax).map {
            ManifestFile(name: $0, .leftOut("the folder has more than \(filesMax) files"))
        }
        let hiddenFiles = hidden.map { ManifestFile(name: $0, .leftOut("it is hidden")) }
        return readFiles + excessFiles + hiddenFiles
    }

    private static func readFile(_ path: String, _ name: String) -> ManifestFile {
        guard let status = Files.status(path) else { return ManifestFile(name: name, .unreadable("it is not there")) }
        guard status.hasFileType(S_IFREG) else { return ManifestFile(name: name, .leftOut("it is not a regular file")) }
        guard status.size <= ManifestText.bytesMax else {
            return ManifestFile(name: name, .leftOut("it is larger than \(ManifestText.bytesMax) bytes"))
        }
        do throws(FileError) {
            return ManifestFile(name: name, .bytes(try Files.read(path, limit: ManifestText.bytesMax + 1)))
        } catch {
            return ManifestFile(name: name, .unreadable("\(error)"))
        }
    }
}
