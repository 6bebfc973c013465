// Rotates container logs. A file above the size limit is renamed, and the runtime is told to reopen the log; otherwise
// later lines would be lost. The oldest files are deleted. All rotated files are compressed except the newest, which
// log collectors may still be reading. Docker rotates its own files.
import CRI
import Glibc
import Logging
import Pods
import System

package struct LogRotation: Sendable {
    private let runtime: any ContainerRuntime
    private let bytesMax: Int64
    private let filesMax: Int
    private static let compressionSecondsMax: Int64 = 600
    private let logger: Logger

    package init(runtime: any ContainerRuntime, bytesMax: Int64, filesMax: Int, logger: Logger) {
        self.runtime = runtime
        self.bytesMax = bytesMax
        self.filesMax = max(2, filesMax)
        self.logger = logger
    }

    /// Rotates one running container's log if it exceeds `bytesMax`. The file operations block.
    package func rotate(_ status: ContainerStatus, now: Nanoseconds) async {
        let (path, name) = (status.logPath, Files.lastComponent(status.logPath))
        guard !name.isEmpty else { return }
        do {
            let folder = try LogFile.folder(of: path)
            // The runtime would write on into a file that someone has removed.
            guard let file = folder.status(name) else { return try await runtime.reopenLog(status.id) }
            guard file.hasFileType(S_IFREG), file.size > bytesMax else { return }
            await compressOld(name, in: folder)
            // The suffix is the time as `YYYYMMDD-hhmmss`.
            let stamp = String(TimeText.text(now).filter(\.isNumber))
            let rotatedName = "\(name).\(stamp.prefix(8))-\(stamp.dropFirst(8))"
            try folder.rename(name, to: rotatedName)
            do throws(RuntimeError) {
                try await runtime.reopenLog(status.id)
            } catch {
                try folder.rename(rotatedName, to: name)
                throw error
            }
            try removeOld(name, in: folder)
        } catch let error as FileError where error.isMissing {
            return
        } catch {
            logger.warning("failed to rotate a log", metadata: ["path": "\(path)", "error": "\(error)"])
        }
    }

    /// Compresses the previously rotated files. A failure, as on a full disk, is only logged, so that rotation
    /// continues.
    private func compressOld(_ name: String, in folder: TenantDirectory) async {
        do {
            for old in try folder.names() where old.hasPrefix(name + ".") && !old.hasSuffix(LogArchive.compressedSuffix)
            {
                if old.hasSuffix(LogArchive.temporarySuffix) {
                    try folder.remove(old)
                } else {
                    try await TimedFileOperation.run("compress", old, seconds: Self.compressionSecondsMax) {
                        try LogArchive.compress(old, in: folder)
                    }
                }
            }
        } catch {
            logger.warning("failed to compress an old log", metadata: ["log": "\(name)", "error": "\(error)"])
        }
    }

    /// Keeps the newest rotated files. `filesMax` includes the current log, and the names sort by time.
    private func removeOld(_ name: String, in folder: TenantDirectory) throws(FileError) {
        let rotatedNames = try folder.names().filter { $0.hasPrefix(name + ".") }
        for old in rotatedNames.dropLast(filesMax - 1) { try folder.remove(old) }
    }
}
