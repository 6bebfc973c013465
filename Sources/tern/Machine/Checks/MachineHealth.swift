// The checks of `tern doctor` on this machine itself: services, ports, settings and network. They change nothing.
import API
import Glibc
import LocalHosts
import NetPKI
import NodeSetup
import Operations
import System

package struct MachineHealth {
    package static let backupDirectory = "/var/backups/tern"
    /// The path of the newest of the daily backups.
    package static var newestBackup: String? {
        BackupName.surplus(Files.names(in: backupDirectory), keep: 0).last.map { "\(backupDirectory)/\($0)" }
    }
    package var machine: MachineServices

    package init(machine: MachineServices) { self.machine = machine }

    package func checkMaster(_ settings: ServiceFlags) throws -> [Finding] {
        try checkService(.master, settings) + checkStore(settings) + checkBackups()
    }

    /// `settings` are the flags of the installed worker service.
    package func checkWorker(_ settings: ServiceFlags) throws -> [Finding] {
        try checkService(.worker, settings) + checkCertificate(settings) + checkAddress(settings)
            + checkNetwork(settings)
    }

    /// Checks the firewall and the default route. `settings` are the worker's, if there is one already.
    package func checkNetwork(_ settings: ServiceFlags?) throws -> [Finding] {
        let family = CIDR.list(settings?["--cluster-cidr"] ?? "")?.first?.family ?? .v4
        return MachineFirewall.findings(settings) + [try checkDefaultRoute(family)]
    }

    // MARK: - Services

    private func checkService(_ role: ServiceFlags.Role, _ settings: ServiceFlags) throws -> [Finding] {
        guard MachineServices.hasSystemd else { return [] }
        let unit = MachineServices.unit(role), subject = "service \(unit)"
        let state = try machine.state(role)
        guard state == "active" else {
            if let holder = try PortHolder.first(settings) {
                return [Finding(subject, "it is \(state): \(holder.trouble)", remedy: holder.remedy)]
            }
            return [
                Finding(
                    subject, "it is \(state):\n\(machine.logTail(role))",
                    remedy: "systemctl enable --now \(unit)" + (state == "activating" ? ", when its log is silent" : "")
                )
            ]
        }
        let isEnabled = try Subprocess.attempt(["systemctl", "is-enabled", "--quiet", unit]).status == 0
        return isEnabled
            ? [Finding(subject)]
            : [Finding(subject, "it does not start with the machine", remedy: "systemctl enable \(unit)")]
    }

    /// Detects that the files of a running master's store were deleted. The master keeps working, but would have no
    /// data at its next start.
    private func checkStore(_ settings: ServiceFlags) throws -> [Finding] {
        let store = "\(settings["--data-dir"] ?? machine.dataDir)/store"
        guard !Files.exists("\(store)/state.sqlite"), MachineServices.hasSystemd else { return [] }
        let unit = MachineServices.unit(.master)
        let pid = try Subprocess.run(["systemctl", "show", "-p", "MainPID", "--value", unit]).filter(\.isNumber)
        let files = Files.names(in: "/proc/\(pid)/fd").compactMap { Files.readLink("/proc/\(pid)/fd/\($0)") }
        guard files.contains(where: { $0.hasPrefix("\(store)/") && $0.hasSuffix(" (deleted)") }) else { return [] }
        return [
            Finding(
                "store", "\(store) is gone: the master that runs on it has nothing after its next start",
                remedy: "tern backup \(Self.backupDirectory), then systemctl stop tern-master and tern restore "
                    + "with that file")
        ]
    }

    private func checkBackups() throws -> [Finding] {
        guard MachineServices.hasSystemd else { return [] }
        let subject = "daily backup", timer = "tern-backup.timer", unit = "tern-backup"
        guard try Subprocess.attempt(["systemctl", "is-active", "--quiet", timer]).status == 0 else {
            return [Finding(subject, "its timer does not run", remedy: "systemctl enable --now \(timer)")]
        }
        guard try Subprocess.attempt(["systemctl", "is-failed", "--quiet", unit]).status != 0 else {
            return [
                Finding(
                    subject, "the last one failed", remedy: "systemctl start \(unit); its log: journalctl -u \(unit)")
            ]
        }
        return [Finding(subject)]
    }

    // MARK: - Worker

    private func checkCertificate(_ settings: ServiceFlags) throws -> [Finding] {
        let files = NodeFiles(dataDirectory: settings["--data-dir"] ?? "\(machine.dataDir)/worker")
        guard Files.exists(files.certificate) else { return [] }
        let end = try ClientCertificate(pem: try PrivateFile.read(files.certificate)).notAfter
        return [
            Diagnosis.certificate(
                "worker's certificate", end: Double(end), now: Timestamp.nowSeconds(), isAuthority: false)
        ]
    }

    /// Reports a `--node-ip` that this machine no longer has. A worker with this flag does not follow address changes.
    private func checkAddress(_ settings: ServiceFlags) throws -> [Finding] {
        let nodeIPs = (settings["--node-ip"] ?? "").split(separator: ",").map(String.init)
        guard let missingAddress = try nodeIPs.first(where: { try !MachineAddress.isLocal($0) }) else { return [] }
        let file = machine.settingsFile(.worker)
        return [
            Finding(
                "worker's address", "this machine has no address \(missingAddress), which \(file) names",
                remedy: "sed -i 's/--node-ip [^ \"]*//' \(file) && systemctl restart tern-worker")
        ]
    }

    // MARK: - Network

    /// Checks for a default route in `family`, the cluster's primary one.
    private func checkDefaultRoute(_ family: IPFamily) throws -> Finding {
        let hasRoute =
            family == .v4
            ? MachineAddress.hasDefaultRoute(try Files.text("/proc/net/route"))
            : AddressChoice(candidates: [], routes: "", routesV6: try Files.text("/proc/net/ipv6_route"))
                .defaultInterfaceV6 != nil
        if hasRoute { return Finding("default route") }
        let command = "ip \(family == .v4 ? "" : "-6 ")route add default"
        return Finding(
            "default route", "there is none: programs outside pods reach no Service",
            remedy: "\(command) via ROUTER; on a network without a router: \(command) dev eth0")
    }
}
