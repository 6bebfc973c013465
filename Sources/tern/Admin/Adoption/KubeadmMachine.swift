// kubeadm's files and processes on this machine. A component is stopped by moving its manifest out of the kubelet's
// sight ("parking"), so that it stays stopped after a reboot.
import Adoption
import FoundationEssentials
import Glibc
import Operations
import Polling
import Program
import System

package struct KubeadmMachine {
    private static let stopSecondsMax: Int = 120
    /// More than two of the kubelet's looks at its manifests. Before those, it might start an ended process again.
    private static let kubeletSeconds: Int = 45
    package static let defaultDirectory: String = "/etc/kubernetes"
    package let directory: String
    private(set) var pki: KubeadmPKI

    private static let recordName: String = "tern-adoption.json"
    private static let parkingName: String = "manifests.before-tern"
    package static var isAdopted: Bool { Files.exists("\(defaultDirectory)/\(recordName)") }
    /// The files that an adoption has put beside kubeadm's. `kubeadm reset` leaves them.
    static var adoptionFiles: [String] {
        [parkingName, recordName].map { "\(defaultDirectory)/\($0)" }.filter(Files.exists)
    }

    /// kubeadm's `certificatesDir` is where kube-apiserver has its CA.
    init(directory: String) throws {
        (self.directory, pki) = (directory, KubeadmPKI(path: "\(directory)/pki"))
        guard [manifest(.apiServer), parked(.apiServer)].contains(where: Files.exists) else { return }
        let server: StaticPod = try pod(.apiServer)
        if let file = server["client-ca-file"].flatMap(server.hostPath) {
            pki = KubeadmPKI(path: Files.parent(of: file))
        }
    }

    /// It stands beside kubeadm's files, because it also says what may be done with them.
    var recordFile: String { "\(directory)/\(Self.recordName)" }

    /// Nil if this machine is neither adopted nor on its way.
    func record() throws -> AdoptionRecord? {
        guard Files.exists(recordFile) else { return nil }
        do { return try JSONDecoder().decode(AdoptionRecord.self, from: Data(try Files.read(recordFile))) } catch {
            throw CommandFailure("\(recordFile) cannot be read: \(error)")
        }
    }

    /// For `tern doctor`.
    func findings(hasMaster: Bool) throws -> [Finding] {
        guard let record = try record(), record.phase != .tern || !hasMaster else { return [] }
        let remedy: String = "if no 'tern adopt' runs here, repeat the interrupted one on all control-plane machines"
        return [Finding("adoption", "this machine is in the middle of a swap", remedy: remedy)]
    }

    var parking: String { "\(directory)/\(Self.parkingName)" }
    func manifest(_ component: KubeadmComponent) -> String { "\(directory)/manifests/\(component.fileName)" }
    func parked(_ component: KubeadmComponent) -> String { "\(parking)/\(component.fileName)" }
    var hasParked: Bool { KubeadmComponent.allCases.contains { Files.exists(parked($0)) } }

    func pod(_ component: KubeadmComponent) throws -> StaticPod {
        guard let path = [manifest(component), parked(component)].first(where: Files.exists) else {
            throw Refusal([
                "there is no \(manifest(component)): only kubeadm's control-plane machines with their own etcd are adopted"
            ])
        }
        return try StaticPod(component, manifest: try Files.read(path))
    }

    /// Refuses further files with one of the components. The kubelet would go on running those.
    func copiedManifests() throws -> [String] {
        let folder: String = "\(directory)/manifests"
        let own: [String] = KubeadmComponent.allCases.map(\.fileName)
        return try Files.list(folder).sorted().filter { !$0.hasPrefix(".") && !own.contains($0) }.compactMap { name in
            let path: String = "\(folder)/\(name)"
            guard Files.exists(path), !Files.isDirectory(path),
                let component = KubeadmComponent(runBy: try Files.read(path))
            else { return nil }
            return "\(path) runs \(component.rawValue) too, since the kubelet reads every file there: move it elsewhere"
        }
    }

    /// Names each component whose process has other flags than its manifest, from which the master gets its own.
    func outdatedProcesses() throws -> [String] {
        try KubeadmComponent.allCases.map(pod).filter { pod in
            try Self.processes(pod).contains { process in
                let words: [ArraySlice<UInt8>] = try Files.read("/proc/\(process)/cmdline").split(separator: 0)
                return !words.dropFirst().map { String(decoding: $0, as: UTF8.self) }.elementsEqual(
                    pod.command.dropFirst())
            }
        }.map {
            "\($0.component.rawValue) runs with other flags than its manifest has: let the kubelet restart it first"
        }
    }

    /// Parks the components, and waits until their processes have ended.
    package func stop(_ components: [KubeadmComponent], apiPort: Int) async throws {
        try await awaitStart(of: components)
        try Files.makeDirectory(parking, mode: 0o700, isDurable: true)
        for component in components where Files.exists(manifest(component)) {
            try Files.moveDurably(manifest(component), to: parked(component))
        }
        let overdue: Int = monotonicMilliseconds() + 1000 * Self.kubeletSeconds
        for component in components {
            let pod: StaticPod = try pod(component)
            let name: String = "the kubelet stops \(component.rawValue)"
            try await Wait.patience(seconds: Self.stopSecondsMax).wait(until: name) { () -> Bool? in
                let running: [pid_t] = try Self.processes(pod)
                // kube-apiserver closes its port on the kubelet's SIGTERM, but then waits for its watchers to leave.
                if component == .apiServer, try !Self.isListening(apiPort) {
                    for process in running { kill(process, SIGKILL) }
                }
                // A kubelet that has reached no API since its start forgets a parked pod, but does not stop it.
                if monotonicMilliseconds() > overdue { for process in running { kill(process, SIGTERM) } }
                return running.isEmpty ? true : nil
            }
        }
    }

    /// After a boot, a component without a process has not stopped: the kubelet is about to start it, and does so even
    /// if its manifest goes meanwhile. One that stays away for `kubeletSeconds` counts as broken.
    private func awaitStart(of components: [KubeadmComponent]) async throws {
        let pods: [StaticPod] = try components.filter { Files.exists(manifest($0)) }.map(pod)
        let overdue: Int = monotonicMilliseconds() + 1000 * Self.kubeletSeconds
        try await Wait.patience(seconds: Self.stopSecondsMax).wait(until: "the kubelet has started its pods") {
            try monotonicMilliseconds() > overdue || pods.allSatisfy { try !Self.processes($0).isEmpty } ? true : nil
        }
    }

    /// Throws if kube-apiserver runs on this machine, or may start.
    func requireStoppedAPIServer(port: Int) throws {
        guard !Files.exists(manifest(.apiServer)), try Self.processes(try pod(.apiServer)).isEmpty,
            try !Self.isListening(port)
        else {
            throw CommandFailure("kube-apiserver has started again on this machine")
        }
    }

    /// Gives the parked manifests back to the kubelet, and sees that it runs them. A kubelet that has reached no API since
    /// its start still counts a parked pod as running, and then never starts a changed pod of that name.
    package func start(_ components: [KubeadmComponent]) async throws {
        for component in components where Files.exists(parked(component)) {
            try Files.moveDurably(parked(component), to: manifest(component))
        }
        if !hasParked { rmdir(parking) }
        try await awaitStart(of: components)
        guard let missing = try components.first(where: { try Self.processes(try pod($0)).isEmpty }) else { return }
        printLine("Restarting the kubelet, because it does not run \(missing.rawValue).")
        try Subprocess.run(["systemctl", "restart", "kubelet"])
    }

    /// The processes in this machine's network that run the pod's component.
    private static func processes(_ pod: StaticPod) throws -> [pid_t] {
        let network: String? = Files.readLink("/proc/self/ns/net")
        return try Files.list("/proc").compactMap { pid_t($0) }.filter { process in
            do { return pod.isRun(by: try Files.read("/proc/\(process)/cmdline", limit: 1 << 16)) } catch {
                guard Files.exists("/proc/\(process)") else { return false }
                throw error
            }
        }.filter { Files.readLink("/proc/\($0)/ns/net") == network }
    }

    private static func isListening(_ port: Int) throws -> Bool {
        let listening: Substring = "0A"
        return try ["/proc/net/tcp", "/proc/net/tcp6"].filter(Files.exists).contains { table in
            try Files.text(table).split(separator: "\n").contains { line in
                let fields: [Substring] = line.split(separator: " ")
                return fields.count > 3 && fields[3] == listening
                    && fields[1].split(separator: ":").last.flatMap { Int($0, radix: 16) } == port
            }
        }
    }
}

extension Files {
    /// Renames a file or directory, and syncs both parents.
    static func moveDurably(_ path: String, to target: String) throws {
        try rename(path, to: target)
        for directory in Set([parent(of: target), parent(of: path)]) { try flushDirectory(directory) }
    }

    static func flushDirectory(_ path: String) throws {
        let descriptor: Int32 = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", path) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw FileError("fsync", path) }
    }
}
