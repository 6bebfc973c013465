// The guard, a process of its own so that it outlives a worker that crashes, hangs or restarts. It kills fenced pods
// that have no permit, and feeds the kernel's watchdog only while none of them can still write. It has one thread, so
// whatever blocks it resets the machine. The machine is also reset if a pod without a permit has an attached disk, is
// mounting a volume, or has an NFS server that does not answer. After a pause of a virtual machine, `softdog` fires if
// the clock went on, whereas an emulated device may not.
//
// A pod with an attached disk is paused as soon as its permit is not fresh (decision 0142).
import API
import CLinux
import CRI
import Fencing
import Glibc
import Kubelet
import Logging
import NodeHost
import NodeSetup
import Pods
import System

package struct FenceGuard {
    /// Stands for the device on machines that have no watchdog.
    package static let noWatchdog: String = "none"

    /// Says why the last guard could not arm the watchdog.
    static let troubleFile: String = "\(FenceFolder().path)/trouble"

    private let folder: FenceFolder = FenceFolder()
    private let cgroups: Cgroups = Cgroups()
    private let logger: Logger
    private var watchdog: OpenFile?
    /// The pods without a permit that can write no more.
    private var quiet: Set<String> = []
    /// The pods that this guard has paused; nil until it has resumed those of an earlier guard.
    private var paused: Set<String>?
    private var lastTrouble: String?
    private var fedAt: Int64 = Clock.sinceBoot()

    package init(watchdog device: String, logger: Logger) throws {
        self.logger = logger
        do { watchdog = device == Self.noWatchdog ? nil : try Self.arm(device) } catch {
            try Files.write("\(error)", to: Self.troubleFile)
            throw error
        }
        // No failure may end the guard from here on, because the watchdog is armed.
        unlink(Self.troubleFile)
    }

    private static func arm(_ device: String) throws -> OpenFile {
        guard Files.status(device)?.hasFileType(S_IFCHR) == true else {
            throw WorkerError("\(device) is no device; 'modprobe softdog' makes /dev/watchdog")
        }
        let descriptor: Int32 = open(device, O_WRONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", device) }
        let file: OpenFile = OpenFile(descriptor, device)
        let seconds: Int32 = tern_set_watchdog(descriptor, FenceTerms.watchdogSeconds)
        guard (1...FenceTerms.watchdogSeconds).contains(seconds) else {
            try Self.disarm(file)
            throw WorkerError("\(device) is no watchdog with a timeout of \(FenceTerms.watchdogSeconds) s")
        }
        return file
    }

    /// Once `isEnding` says so, it stops all fenced pods, since nothing will guard them, and returns.
    package mutating func run(isEnding: () -> Bool) throws {
        let presence: OpenFile? = try folder.lock(.guarding, LOCK_EX)
        defer { withExtendedLifetime(presence) {} }
        while true {
            let ends: Bool = isEnding()
            // It stays taken until the end, so that no pod starts between the last look and the exit.
            let gate: OpenFile? = ends ? try folder.lock(.starting, LOCK_EX | LOCK_NB) : nil
            defer { withExtendedLifetime(gate) {} }
            let trouble: String?
            do { trouble = try enforce(ends ? FencePermit() : permit, holdsGate: gate != nil) } catch {
                trouble = "\(error)"
            }
            if let trouble, trouble != lastTrouble { logger.warning("fencing: \(trouble)") }
            lastTrouble = trouble
            if trouble == nil {
                if gate != nil { return try watchdog.map(Self.disarm) ?? () }
                try watchdog?.append([0])
                fedAt = Clock.sinceBoot()
            }
            usleep(100_000)
        }
    }

    /// The letter asks the kernel to stop the watchdog when the device is closed.
    private static func disarm(_ watchdog: OpenFile) throws { try watchdog.append([UInt8(ascii: "V")]) }

    private var permit: FencePermit {
        do { return FencePermit(text: try Files.text(folder.permit)) } catch { return FencePermit() }
    }

    /// Returns why a pod without a permit may still write; nil if none can.
    private mutating func enforce(_ permit: FencePermit, holdsGate: Bool) throws -> String? {
        for uid in try Files.list(folder.pods)
        where try folder.mark(of: uid).isReleased && folder.volumes(of: uid).devices.isEmpty {
            try Files.remove("\(folder.pods)/\(uid)")
        }
        let now: Int64 = Clock.sinceBoot()
        let pods: [String] = try Files.list(folder.pods)
        let doomed: [String] = pods.filter { !permit.allows($0, now: now) }
        quiet.formIntersection(doomed)
        if quiet.count < doomed.count { resetIfOverdue(now) }
        let isStarting: Bool =
            try !holdsGate && quiet.count < doomed.count && folder.lock(.starting, LOCK_EX | LOCK_NB) == nil
        let living: [String] = try doomed.filter(kill)
        quiet.subtract(living)
        try pauseOrResume(pods, killed: doomed, isFresh: permit.isFresh(at: now))
        if !living.isEmpty { return "killing pods without a permit: \(living.joined(separator: " "))" }
        if isStarting { return "the worker is still starting a pod" }
        for uid in doomed where !quiet.contains(uid) {
            if let trouble = try flush(uid) { return trouble }
            quiet.insert(uid)
            logger.notice("fencing: the pod \(uid) has stopped")
        }
        return nil
    }

    /// A watchdog that was paused with its virtual machine has not fired, and it is too late to write cached data.
    private func resetIfOverdue(_ now: Int64) {
        guard watchdog != nil, now - fedAt > Int64(FenceTerms.watchdogSeconds) * .second else { return }
        // The kernel reboots without a sync.
        do { try Files.set("/proc/sysrq-trigger", "b") } catch {
            logger.error("fencing: cannot reset the machine: \(error)")
        }
    }

    private mutating func pauseOrResume(_ pods: [String], killed: [String], isFresh: Bool) throws {
        let mayRun: Bool = try isFresh || folder.lock(.stopping, LOCK_SH | LOCK_NB) == nil
        let pausing: Set<String> =
            mayRun ? [] : Set(try pods.filter { try !killed.contains($0) && obstacle($0) != nil })
        // This is repeated, because the end of a volume's backup resumes a pod too.
        for group in pausing.flatMap(groups) where cgroups.exists(group) { try cgroups.freeze(group) }
        for uid in pods where !pausing.contains(uid) && paused?.contains(uid) != false {
            for group in groups(of: uid) { try cgroups.thaw(group) }
            if paused != nil, !killed.contains(uid) { logger.notice("fencing: the pod \(uid) is resumed") }
        }
        for uid in pausing.subtracting(paused ?? []) {
            logger.warning("fencing: the pod \(uid) is paused, because the node may be cut off")
        }
        paused = pausing
    }

    private func groups(of uid: String) -> [String] {
        CgroupDriver.allCases.flatMap { driver in
            [QualityOfService.guaranteed, .burstable, .bestEffort].map {
                PodCgroupPaths(driver: driver).path(of: $0, uid: uid)
            }
        }
    }

    /// Returns whether the pod had processes.
    private func kill(_ uid: String) throws -> Bool { try !groups(of: uid).filter(cgroups.killAll).isEmpty }

    /// Why the pod's volumes can be written after its processes have ended; nil if a sync ends that.
    private func obstacle(_ uid: String) throws -> String? {
        let hasRawDisk: Bool = Files.exists("\(folder.kubeletDirectory)/pods/\(uid)/volumeDevices")
        return try folder.volumes(of: uid).obstacle ?? (hasRawDisk ? "has a raw disk" : nil)
    }

    /// The kernel would write a dead pod's cached data when the network returns.
    private func flush(_ uid: String) throws -> String? {
        if let obstacle = try obstacle(uid) { return "the pod \(uid) \(obstacle), which only a reset releases" }
        for path in try folder.volumes(of: uid).remote {
            // The owner may not pass the directories above.
            let pinned: OpenFile = OpenFile(open(path, OpenFile.pathOnly | O_CLOEXEC), path)
            defer { withExtendedLifetime(pinned) {} }
            var descriptor: Int32 = open(path, O_RDONLY | O_CLOEXEC)
            // With `root_squash` only the owner may open a database's directory.
            if descriptor < 0, errno == EACCES, let owner = Files.status(path)?.user, seteuid(owner) == 0 {
                descriptor = openat(pinned.descriptor, ".", O_RDONLY | O_CLOEXEC)
                guard seteuid(0) == 0 else { throw FileError("become root after", path) }
            }
            guard descriptor >= 0 else { throw FileError("open", path) }
            defer { close(descriptor) }
            guard tern_sync_file_system(descriptor) == 0 else { throw FileError("sync", path) }
        }
        return nil
    }
}
