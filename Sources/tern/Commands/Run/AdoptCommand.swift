// `tern adopt check|run|revert`: replaces the control plane of a running kubeadm cluster by masters, and gives it back.
import API
import Admin
import ArgumentParser
import Program

struct AdoptCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "adopt", abstract: "Replace the control plane of a running kubeadm cluster, or give it back.",
        discussion: """
            Save a snapshot of etcd first.

            Run each command as root on every control-plane machine at the same time; they wait for each other. Nodes \
            and pods go on running. An interrupted command can be repeated, and 'run' and 'revert' undo each other.
            """, subcommands: [Check.self, Run.self, Revert.self])

    struct Options: ParsableArguments {
        private static let secondsRange: ClosedRange<Int> = 1...86_400
        @Option(help: "kubeadm's directory, with 'manifests' and 'pki'.") var kubeadmDir: String = KubeadmMachine
            .defaultDirectory
        @Option(help: "How long each step waits for other machines and programs.") var timeout: TimeLength = TimeLength(
            seconds: 600)
        @Option(help: "How long to test a master on a copy of the cluster.") var rehearsal: TimeLength = TimeLength(
            seconds: 10)
        @OptionGroup var machine: MachineOptions

        func validate() throws {
            guard kubeadmDir.hasPrefix("/") else { throw ValidationError("--kubeadm-dir must be an absolute path") }
            guard [timeout.seconds, rehearsal.seconds].allSatisfy(Self.secondsRange.contains) else {
                throw ValidationError("--timeout and --rehearsal are from 1s to 1d")
            }
        }

        func steps() throws -> AdoptionSteps {
            try AdoptionSteps(
                kubeadmDirectory: kubeadmDir, services: machine.services, waitSeconds: timeout.seconds,
                rehearsalSeconds: rehearsal.seconds)
        }
    }

    struct Check: ReportingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "check",
            abstract: "Show Tern's settings, test Tern on a copy of the cluster, and list what blocks the adoption.",
            discussion: "On an adopted machine, it lists what blocks 'tern adopt revert'.")
        @OptionGroup var options: Options
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text

        func report() async throws -> CommandReport {
            CommandReport("", ["isAdopted": .bool(try await options.steps().check())])
        }
    }

    struct Run: DestroyingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "run",
            abstract: "Check, then replace kubeadm's components by a master with the same objects and keys.")
        @OptionGroup var options: Options
        @OptionGroup var consent: ConsentOptions

        func run() async throws { try await options.steps().run(consent: consent.value) }
    }

    struct Revert: DestroyingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "revert",
            abstract: "Switch back to kubeadm's etcd and components, keeping the current objects.")
        @OptionGroup var options: Options
        @Option(
            help:
                "A control-plane machine that is off and stays off; may be repeated. Writes that only it has are lost.")
        var lost: [String] = []
        @OptionGroup var consent: ConsentOptions

        func run() async throws { try await options.steps().revert(lost: Set(lost), consent: consent.value) }
    }
}
