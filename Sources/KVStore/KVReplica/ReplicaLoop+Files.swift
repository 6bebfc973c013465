// The loop's part in checking the store's files: it asks the log's thread for a check each second, and hands it the
// replica's image when files are lost. That thread holds back all saves meanwhile, so nothing is acknowledged.
import KVCore
import KVDisk
import Logging
import Synchronization
import System

struct FileWatch {
    static let checkMilliseconds: Int64 = 1000
    /// The pause after an attempt to write the files again has failed.
    static let retryMilliseconds: Int64 = 5000

    var trouble: StoreFileTrouble?
    /// The trouble with which the present loss began.
    var cause: StoreFileTrouble?
    var checkedAt: Int64 = 0
    var restoreAt: Int64 = 0
    var isRestoring: Bool = false
}

/// What the log's thread has found.
struct FileReport: Sendable {
    enum Restore: Sendable { case notTried, failed, done }
    var trouble: StoreFileTrouble?
    var restore: Restore = .notTried
}

extension ReplicaLoop {
    func watchFiles(_ now: Int64) {
        guard now - fileWatch.checkedAt >= FileWatch.checkMilliseconds, !fileWatch.isRestoring else { return }
        fileWatch.checkedAt = now
        switch fileWatch.trouble {
        case .lost, .unwritable:
            guard now >= fileWatch.restoreAt, stateWriter?.isBusy == false, let image = core.image else { fallthrough }
            fileWatch.isRestoring = true
            logWriter?.restoreFiles(image)
        case .unmounted, nil: logWriter?.checkFiles()
        }
    }

    /// A write to a file that is lost is no reason to exit: this process may hold the last copy of the data.
    func stateWriteFailed(_ error: DiskError) {
        stateWriter?.isPaused = true
        logWriter?.checkFiles(afterStateFailure: error)
    }

    func take(_ report: FileReport) {
        guard !isEnded else { return }
        let now: Int64 = Clock.milliseconds(), isNews: Bool = report.trouble != fileWatch.trouble
        if report.restore != .notTried { fileWatch.isRestoring = false }
        if report.restore == .failed { fileWatch.restoreAt = now + FileWatch.retryMilliseconds }
        // A deletion may still be under way, so the first attempt waits for the next check.
        if fileWatch.trouble == nil { (fileWatch.cause, fileWatch.checkedAt) = (report.trouble, now) }
        fileWatch.trouble = report.trouble
        stateWriter?.isPaused = report.trouble != nil
        let restored: StoreFileTrouble? = report.restore == .done ? fileWatch.cause : nil
        status.withLock { status in
            status.fileTrouble = report.trouble
            if let restored { status.restoredFiles = (restored, .now) }
        }
        if restored != nil { invalidateHistoryCaches() }
        if isNews { log(report) }
    }

    private func log(_ report: FileReport) {
        let path: Logger.Metadata = ["path": "\(configuration.dataDirectory)"]
        if let trouble = report.trouble {
            configuration.logger.critical("the store acknowledges nothing, because \(trouble)", metadata: path)
        } else if report.restore == .done {
            configuration.logger.warning("the store's files are written again from memory", metadata: path)
        } else {
            configuration.logger.notice("the store's files are back", metadata: path)
        }
    }
}

extension ReplicaStatus {
    /// What is wrong with the store's files, and whether that is over. A loss stays known for ten minutes, because
    /// whatever caused it is still there.
    package var fileFinding: (trouble: StoreFileTrouble, isRestored: Bool)? {
        if let fileTrouble { return (fileTrouble, false) }
        guard let restoredFiles, restoredFiles.at.duration(to: .now) < .seconds(600) else { return nil }
        return (restoredFiles.cause, true)
    }
}
