// The checks and advice of `tern doctor` and `tern join` about this machine's firewalls.
import API
import NetPKI
import NodeSetup
import Operations
import Program
import System

package enum MachineFirewall {
    /// Prints the problems and the commands that fix them.
    package static func printProblems(_ settings: ServiceFlags) {
        for finding in findings(settings) {
            guard let trouble = finding.trouble else { continue }
            printLine("\(finding.subject): \(trouble)" + (finding.remedy.map { "\n  -> \($0)" } ?? ""))
        }
    }

    /// Prints the command that opens this service's ports, if ufw or firewalld is active and has no rule for some of
    /// them.
    package static func printPortCommand(_ settings: ServiceFlags) {
        guard let (program, rules) = active() else { return }
        // The service's ports whose numbers appear in no rule.
        let unnamed = MachinePorts(of: settings).unnamed(in: rules)
        guard !unnamed.ports.isEmpty else { return }
        let ports = unnamed.ports.joined(separator: ", ")
        printLine(
            "firewall: no rule names \(ports), which the other machines must reach\n  -> \(unnamed.openCommand(program))"
        )
    }

    /// The active firewall and its rules; nil unless it is ufw or firewalld.
    static func active() -> (program: MachinePorts.Firewall, rules: String)? {
        do {
            if Subprocess.find("ufw") != nil, try SavedText.read("/etc/ufw/ufw.conf").contains("\nENABLED=yes") {
                return (.ufw, try Subprocess.run(["ufw", "show", "added"]))
            }
            guard Subprocess.find("firewall-cmd") != nil else { return nil }
            return (.firewalld, try Subprocess.run(["firewall-cmd", "--list-all-zones"]))
        } catch { return nil }
    }

    /// Checks whether the firewall passes pod traffic, with one finding per IP family. `settings` are the worker's.
    package static func findings(_ settings: ServiceFlags?) -> [Finding] {
        let checks = FirewallCheck.all(
            podNetworks: settings?["--cluster-cidr"] ?? "10.244.0.0/16",
            serviceAddress: settings?["--service-address"] ?? "10.96.0.1",
            clusterDNS: settings?["--cluster-dns"] ?? "10.96.0.10")
        return checks.map { check in
            let subject = checks.count == 1 ? "firewall" : "firewall for \(check.range.family.rawValue)"
            do {
                guard let trouble = try check.findBlockage() else { return Finding(subject) }
                return Finding(
                    subject, trouble.description, remedy: trouble.commands.isEmpty ? nil : trouble.remedy)
            } catch {
                return Finding(subject, "it is not known whether it passes packets of pods: \(error)")
            }
        }
    }
}
