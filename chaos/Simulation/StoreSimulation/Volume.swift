// A disk of a finite size, which the twins of one host's log and state database share with another program.

final class Volume {
    let capacityBytes: Int
    /// The space that the other program has taken.
    var foreignBytes: Int = 0
    private unowned let log: LogTwin
    private unowned let files: FileTwin

    init(capacityBytes: Int, _ log: LogTwin, _ files: FileTwin) {
        (self.capacityBytes, self.log, self.files) = (capacityBytes, log, files)
        (log.volume, files.volume) = (self, self)
    }

    /// The space that the store's files take.
    var storeBytes: Int { log.allocatedBytes + files.allocatedBytes }
    var freeBytes: Int { max(0, capacityBytes - foreignBytes - storeBytes) }
}
