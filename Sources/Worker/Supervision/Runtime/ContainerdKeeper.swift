// Compares the worker's own containerd with what it should be, and repairs what differs: it is the installed program,
// it runs with the current settings, it answers, it has the sandbox image, and its log is bounded. `RuntimeSupervision`
// and `ProgramReplacement` decide. Containers keep running through each repair, because their shims are separate
// processes. What it cannot repair becomes `problem`.
import API
import CRI
import Glibc
import Logging
import NIOCore
import NodeSetup
import Polling
import Synchronization
import System

/// One task calls `start` and then `run`.
package actor ContainerdKeeper {
    private static let tick: Duration = .milliseconds(500)
    /// How often a containerd that was well is asked again. Its exit is noticed at the next tick.
    private static let askInterval: Duration = .seconds(5)
    /// How long the worker's start waits for containerd if none ran before, as after a boot.
    private static let coldStartMax: Duration = .seconds(20)
    /// How long the worker's start waits for an outdated containerd to end, and then for the new one. The heartbeats of
    /// a node that runs pods wait meanwhile.
    private static let replacementMax: Duration = .seconds(1)

    /// How long a containerd whose program was replaced has to end in order.
    private static let orderlyStopMax: Duration = .seconds(10)

    private let containerd: Containerd
    private let runtime: any ContainerRuntime
    private let node: String
    private let client: any ObjectClient
    private let events: EventRecorder
    private let logger: Logger
    private let unrepaired = Mutex<String?>(nil)

    private var supervision = RuntimeSupervision()
    /// The containerd that this process started, until it has ended.
    private var child: pid_t?
    /// The containerd that an earlier worker started, once it was looked for.
    private var adopted: pid_t?
    private var replacement = ProgramReplacement()
    /// The installed program that has failed its trial, so that this is told once.
    private var refusedProgram: FileIdentity?
    /// The distribution's CNI plugins when they were last copied; nil before the first look.
    private var pluginsVersion: [FileIdentity?]?
    /// The earliest time at which a failed copy of the plugins is tried again.
    private var copyPluginsAt: Duration = .zero
    /// Why the next start is a repair; nil for the first start after a boot.
    private var startReason: String?
    /// Whether a start has not led to an answer yet.
    private var isStartUnconfirmed = false
    /// Whether containerd has never had the sandbox image, so that its import is no repair.
    private var isNewInstallation: Bool
    private var askAt: Duration = .zero

    package init(
        _ containerd: Containerd, node: String, client: any ObjectClient, group: any EventLoopGroup, logger: Logger
    ) {
        self.containerd = containerd
        self.node = node
        self.client = client
        self.logger = logger
        runtime = RuntimeClient.connect(endpoint: Containerd.socket, group: group).client.impatient()
        events = EventRecorder(
            component: "kubelet", host: node, retryPause: EventRecorder.workerRetryPause
        ) { Clock.now() / 1_000_000 }
        isNewInstallation = !Files.exists(containerd.imageArchive)
    }

    /// Why the runtime cannot run new pods although the worker has tried to repair it; nil if it can.
    package nonisolated var problem: String? { unrepaired.withLock { $0 } }

    private var now: Duration { .nanoseconds(Clock.steady()) }

    /// Starts containerd, or replaces one with outdated settings. It never waits for a containerd that runs already.
    /// Throws if the program cannot be launched.
    package func start() async throws {
        let wasRunning: Bool = exists()
        if wasRunning { try await stopIfOutdated() }
        guard !exists(), supervision.step(after: .absent, now: now) == .start else { return }
        try launch()
        let deadline: Duration = now + (wasRunning ? Self.replacementMax : Self.coldStartMax)
        while now < deadline {
            try await Task.sleep(for: .milliseconds(10))
            guard exists() else { return }
            guard containerd.isListening() else { continue }
            let sight: RuntimeSupervision.Sight = await ask()
            await act(on: sight)
            if sight == .well || sight == .lacksSandboxImage { return }
        }
    }

    /// Runs until the task is cancelled.
    package func run() async {
        await Periodic(every: Self.tick, pausesFirst: true).run {
            if !exists() {
                await act(on: .absent)
            } else if now >= askAt {
                let sight: RuntimeSupervision.Sight = await ask()
                // A worker that cannot connect learns nothing about containerd.
                if sight == .silent, Files.lacksDescriptors { return }
                await act(on: sight)
                if sight == .well { await followUpgrades() }
                rotateLog()
            }
        }
    }

    // MARK: looking

    private func exists() -> Bool {
        if let pid = child, Subprocess.hasEnded(pid) { child = nil }
        return child != nil || containerd.isListening() || !containerd.processes().isEmpty
    }

    private func ask() async -> RuntimeSupervision.Sight {
        do throws(RuntimeError) {
            let image: Image? = try await runtime.image(containerd.sandboxImage)
            // containerd pulls any other sandbox image itself.
            return image == nil && containerd.sandboxImage == PauseImage.reference ? .lacksSandboxImage : .well
        } catch {
            return error.isUnanswered ? .silent : .refusing
        }
    }

    // MARK: repairing

    private func act(on sight: RuntimeSupervision.Sight) async {
        askAt = sight == .well ? now + Self.askInterval : .zero
        if sight == .well || sight == .lacksSandboxImage { isStartUnconfirmed = false }
        if sight == .well {
            isNewInstallation = false
            report(problem: nil)
        }
        if sight == .absent, isStartUnconfirmed {
            report(problem: "containerd exits at its start; see \(containerd.logFile)")
        }
        switch supervision.step(after: sight, now: now) {
        case .wait: break
        case .start: restart()
        case .kill(let silence): kill(after: silence)
        case .importSandboxImage: await importSandboxImage()
        }
    }

    private func stopIfOutdated() async throws {
        guard let setting = try containerd.outdatedSetting(logger) else { return }
        startReason = "its \(setting) had changed"
        try await stop(patience: Self.replacementMax)
    }

    /// An old containerd would start the new package's shims, which it may not understand, and keep its own flaws.
    private func followUpgrades() async {
        let version: [FileIdentity?] = CNIPlugins().version
        if pluginsVersion == nil { pluginsVersion = version }
        if version != pluginsVersion, now >= copyPluginsAt {
            let isCopied: Bool = CNIPlugins().linkIntoOneDirectory(logger) == CNIPlugins.folder
            if isCopied { pluginsVersion = version } else { copyPluginsAt = now + .seconds(60) }
        }
        if child == nil, adopted == nil { adopted = containerd.processes().first }
        let running = FileIdentity(of: (child ?? adopted).map { "/proc/\($0)/exe" })
        if running == nil { adopted = nil }
        let installed: FileIdentity? = containerd.installedProgram
        guard replacement.isDue(running: running, installed: installed) else { return }
        do {
            try await containerd.tryInstalledProgram()
            startReason = "its program had been replaced"
            try await stop(patience: Self.orderlyStopMax)
        } catch {
            guard !Task.isCancelled, exchange(&refusedProgram, with: installed) != installed else { return }
            logger.error("the old containerd keeps running, because the installed one fails: \(error)")
        }
    }

    private func stop(patience: Duration) async throws {
        for signal in [SIGTERM, SIGKILL] where exists() {
            for pid in containerd.processes() { Glibc.kill(pid, signal) }
            let deadline: Duration = now + patience
            while exists(), now < deadline { try await Task.sleep(for: .milliseconds(10)) }
        }
    }

    private func launch() throws {
        let sweep: DamagedNetworkFiles.Outcome = DamagedNetworkFiles(dataDirectory: containerd.dataDirectory).remove()
        for error in sweep.errors { logger.error("cannot check a file of the pod network: \(error)") }
        if let first = sweep.removed.first {
            record(repair: "removed \(sweep.removed.count) empty or damaged files of the pod network, such as \(first)")
        }
        let program: FileIdentity? = containerd.installedProgram
        (child, adopted) = (try containerd.launch(logger), nil)
        replacement.recordLaunch(of: program)
        if let startReason { record(repair: "restarted containerd, because \(startReason)") }
        (startReason, isStartUnconfirmed) = (nil, true)
    }

    private func restart() {
        if startReason == nil, !isStartUnconfirmed { startReason = "it had exited" }
        do { try launch() } catch { report(problem: "cannot start containerd: \(error)") }
    }

    /// The next start waits until the process is gone, which takes as long as a disk that it waits for hangs.
    private func kill(after silence: Duration) {
        let reason: String = "it had not answered for \(silence.components.seconds) s"
        let pids: [pid_t] = child.map { [$0] } ?? containerd.processes()
        guard !pids.isEmpty else {
            return report(problem: "a process that the worker did not start holds \(Containerd.socket) and hangs")
        }
        logger.error("killing containerd, because \(reason)")
        (startReason, isStartUnconfirmed) = (reason, false)
        for pid in pids { Glibc.kill(pid, SIGKILL) }
    }

    private func importSandboxImage() async {
        do {
            try await containerd.importSandboxImage()
            guard !isNewInstallation else { return }
            record(repair: "imported the sandbox image \(containerd.sandboxImage), which was missing")
        } catch {
            logger.error("failed to import the sandbox image", metadata: ["error": "\(error)"])
            report(problem: "the sandbox image is missing and its import fails; see the worker's log")
        }
    }

    private func rotateLog() {
        do throws(FileError) { try BoundedLog(path: containerd.logFile).rotateIfFull() } catch {
            logger.warning("failed to rotate containerd's log", metadata: ["error": "\(error)"])
        }
    }

    // MARK: telling

    private func record(repair: String) {
        logger.warning("\(repair)")
        // As in Kubernetes, the Node's name also serves as its UID in events.
        let subject = ObjectReference(
            apiVersion: "", kind: "Node", namespace: "", name: node, uid: node, resourceVersion: "")
        events.record(subject, warning: true, reason: "Repaired", message: repair, through: client)
    }

    private func report(problem: String?) {
        guard problem != self.problem else { return }
        unrepaired.withLock { $0 = problem }
        if let problem { logger.error("\(problem)") }
    }
}
