// Formats, checks and mounts the block device of a local volume, using the machine's mkfs, fsck and mount. Each pod has
// its own mount of the same file system, so the device is released with its last pod. A device is formatted only if all
// its bytes are zero, because blkid gives the same result for an empty device, for unknown data and for a read error.
import API
import Glibc
import NodeHost
import System

/// A device that should have a file system has none.
struct BlankDevice: Error {}

struct LocalDevice: Sendable {
    /// The time limit for formatting or checking a disk, which takes long on a large one. Its pod waits.
    private static let longTimeoutSeconds = 24 * 3600
    /// The scan for data reads this much per call. Each call has its own timeout, so that a dead disk is detected.
    private static let sliceBytes = 64 << 20
    private static let blockBytes = 1 << 20
    /// The bit of fsck's exit status for errors that it left uncorrected.
    private static let fsckUncorrectedBit: Int32 = 4
    /// Serializes the preparation of each device, so that only one pod at a time formats or checks it.
    private static let turns = KeyedLock()

    /// The device's path, with symbolic links resolved.
    private let device: String
    /// The file system type.
    private let type: String
    private let options: [String]
    private let programs: ProgramRunner

    /// `spec` is that of the PersistentVolume.
    init(_ device: String, spec: JSON, programs: ProgramRunner) {
        self.device = device
        self.programs = programs
        type = spec["local", "fsType"]?.string?.nonEmpty ?? "ext4"
        options = (spec["mountOptions"]?.elements ?? []).compactMap(\.string)
    }

    /// Resolves a path to a block device. Returns nil if it is any other kind of file.
    static func find(_ path: String) async throws -> String? {
        try await TimedFileOperation.run("stat", path) {
            path.hasPrefix("/") && Files.status(path)?.hasFileType(S_IFBLK) == true ? Files.realPath(path) : nil
        }
    }

    /// Mounts the file system at `path`, unless it is there already. Without `mayFormat`, a device without one is an
    /// error: `BlankDevice`.
    func mount(at path: String, isReadOnly: Bool, mayFormat: Bool) async throws {
        guard type.allSatisfy({ $0.isLetter || $0.isNumber }) else { throw VolumeError("invalid fsType \(type)") }
        let isReadOnly = isReadOnly || options.contains("ro")
        try await Self.turns.withLock(device) {
            if try Files.mountPoints(below: Files.parent(of: path)).contains(path) { return }
            let isInUse = try await isInUse()
            if !isInUse { try await prepare(isReadOnly: isReadOnly, mayFormat: mayFormat) }
            try Files.makeDirectory(path, mode: 0o750)
            var outcome = try await mount(path, access: isReadOnly ? "-r" : "-w")
            // If the device is already mounted writable, the kernel refuses a read-only mount. Mount it writable
            // instead; the container's own mount is still read-only.
            if outcome.status != 0 && isReadOnly && isInUse { outcome = try await mount(path, access: "-w") }
            guard outcome.status == 0 else { throw failure("mount", outcome) }
        }
    }

    /// Mounts the device. With `access` set to `-w`, mount fails instead of falling back to read-only. With `-r`, it
    /// mounts read-only.
    private func mount(_ path: String, access: String) async throws -> ProgramRunner.Outcome {
        let optionArguments = options.isEmpty ? [] : ["-o", options.joined(separator: ",")]
        return try await run(["mount", "-t", type] + optionArguments + [access, "--", device, path])
    }

    /// Grows the file system, which is mounted at `path`, to the size of the device.
    func expand(mountedAt path: String) async throws {
        let command: [String] =
            switch type {
            case "ext3", "ext4": ["resize2fs", device]
            case "xfs": ["xfs_growfs", "-d", path]
            case "btrfs": ["btrfs", "filesystem", "resize", "max", path]
            default: throw VolumeError("a file system of the type \(type) cannot be expanded")
            }
        try await Self.turns.withLock(device) {
            let outcome: ProgramRunner.Outcome = try await run(command, seconds: Self.longTimeoutSeconds)
            guard outcome.status == 0 else { throw failure(command[0], outcome) }
        }
    }

    /// Runs fsck on the file system, or formats the device if it is empty.
    private func prepare(isReadOnly: Bool, mayFormat: Bool) async throws {
        let probe = try await run(["blkid", "-p", "-s", "TYPE", "-o", "value", device])
        // blkid exits with 2 if it recognizes no file system.
        guard probe.status == 0 || probe.status == 2 else { throw failure("blkid", probe) }
        let detectedType = String(decoding: probe.output, as: UTF8.self).filter { !$0.isWhitespace }
        if detectedType.isEmpty {
            guard mayFormat else { throw BlankDevice() }
            guard !isReadOnly else { throw VolumeError("\(device) has no file system, and the volume is read-only") }
            return try await format()
        }
        guard detectedType == type || (type == "ext4" && ["ext2", "ext3"].contains(detectedType)) else {
            throw VolumeError("\(device) contains \(detectedType), but the volume's fsType is \(type)")
        }
        if isReadOnly { return }
        // Fail only for uncorrected errors, as Kubernetes does, because not every file system has a checker.
        let check = try await run(["fsck", "-a", device], seconds: Self.longTimeoutSeconds)
        guard (check.status & Self.fsckUncorrectedBit) == 0 else { throw failure("fsck", check) }
    }

    private func format() async throws {
        guard try await isEmpty() else {
            throw VolumeError(
                "\(device) has data but no known file system, so it is not formatted: "
                    + "if the data is of no use, run mkfs.\(type) on the node")
        }
        // Reserve no blocks for root, as in Kubernetes.
        let flags = ["ext3", "ext4"].contains(type) ? ["-m0"] : []
        let outcome = try await run(["mkfs.\(type)"] + flags + [device], seconds: Self.longTimeoutSeconds)
        guard outcome.status == 0 else { throw failure("mkfs.\(type)", outcome) }
    }

    private func run(_ arguments: [String], seconds: Int = 110) async throws -> ProgramRunner.Outcome {
        try await programs.run(ProgramRunner.Call(arguments, seconds: seconds))
    }

    private func failure(_ program: String, _ outcome: ProgramRunner.Outcome) -> VolumeError {
        VolumeError("\(program) failed for \(device): exit status \(outcome.status)\nOutput: \(outcome.errors)")
    }
}

// Reading the device.
extension LocalDevice {
    /// The content of one slice: only zeros, only zeros up to the end of the device, or at least one other byte.
    private enum SliceContent { case zeros, zerosToEnd, data }

    /// Whether the device is mounted, or held by RAID, LVM or a program.
    private func isInUse() async throws -> Bool {
        try await TimedFileOperation.run("open", device) {
            // Opening a block device with `O_EXCL` fails with `EBUSY` while it is in use.
            let file = open(device, O_RDONLY | O_EXCL | O_CLOEXEC)
            guard file >= 0 || errno == EBUSY else { throw FileError("open", device) }
            if file >= 0 { close(file) }
            return file < 0
        }
    }

    /// Whether every byte is zero. A failed read is an error.
    private func isEmpty() async throws -> Bool {
        var offset = 0
        while true {
            try Task.checkCancellation()
            switch try await scanSlice(at: offset) {
            case .data: return false
            case .zeros: offset += Self.sliceBytes
            // Read the start again, because an administrator may have formatted the device during the scan.
            case .zerosToEnd: return try await scanSlice(at: 0) != .data
            }
        }
    }

    private func scanSlice(at start: Int) async throws -> SliceContent {
        try await TimedFileOperation.run("read", device) {
            let file = open(device, O_RDONLY | O_CLOEXEC)
            guard file >= 0 else { throw FileError("open", device) }
            defer { close(file) }
            let zeros = [UInt8](repeating: 0, count: Self.blockBytes)
            var (block, offset) = (zeros, start)
            while offset < start + Self.sliceBytes {
                let count = pread(file, &block, Self.blockBytes, off_t(offset))
                if count < 0 && errno == EINTR { continue }
                guard count >= 0 else { throw FileError("read", device) }
                if count == 0 { return .zerosToEnd }
                if memcmp(block, zeros, count) != 0 { return .data }
                offset += count
            }
            return .zeros
        }
    }
}
