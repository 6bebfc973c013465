// `tern adopt check|run|revert`: replaces the control plane of a running kubeadm cluster by masters, and gives it back.
import Adoption
import ArgumentParser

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
        @Option(help: "How long each step waits for other machines and programs.") var waitSeconds: Int = 600
        @Option(help: "How long a master runs on the copy of the cluster.") var rehearsalSeconds: Int = 10
        @OptionGroup var machine: MachineServices

        func validate() throws {
            guard kubeadmDir.hasPrefix("/") else { throw ValidationError("--kubeadm-dir must be an absolute path") }
            guard [waitSeconds, rehearsalSeconds].allSatisfy(Self.secondsRange.contains) else {
                throw ValidationError("--wait-seconds and --rehearsal-seconds are from 1 to 86400")
            }
        }

        func kubeadm() throws -> KubeadmMachine {
            try requireRoot("to read the cluster's keys")
            return try KubeadmMachine(directory: "/" + kubeadmDir.split(separator: "/").joined(separator: "/"))
        }

        func perform(_ body: (Takeover) async throws -> Void) async throws {
            let site: AdoptionSite = try AdoptionSite(
                kubeadm: try kubeadm(), services: machine,
                patience: Patience(seconds: waitSeconds))
            do {
                try await body(
                    Takeover(site: site, check: AdoptionCheck(site: site, rehearsalSeconds: rehearsalSeconds)))
            } catch {
                await site.finish()
                throw error
            }
            await site.finish()
        }

        /// Another machine's failure can end any step, so each error that is not final says how to go on.
        func swap(_ body: (Takeover) async throws -> Void) async throws {
            try await perform { takeover in
                do { try await body(takeover) } catch {
                    if error is Refusal || error is AdoptionError || error is UndoneAdoption { throw error }
                    throw CommandFailure(
                        "\(error)\nRepeat the command to go on. 'tern adopt run' and 'tern adopt revert' undo each other."
                    )
                }
            }
        }
    }

    struct Check: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "check",
            abstract: "Show Tern's settings, rehearse on a copy, and say what forbids the adoption.",
            discussion: "On an adopted machine, it says what forbids the way back.")
        @OptionGroup var options: Options

        func run() async throws {
            let kubeadm: KubeadmMachine = try options.kubeadm()
            if let record = try kubeadm.record(), [.tern, .leavingTern].contains(record.phase) {
                let wayBack: WayBack = WayBack(kubeadm: kubeadm, services: options.machine, record: record)
                try wayBack.printNotes()
                try await wayBack.check()
                return printLine("This machine is adopted, and nothing forbids 'tern adopt revert'.")
            }
            try await options.perform { takeover in
                if let record = try takeover.site.record(),
                    record.phase != .leavingKubeadm || takeover.site.kubeadm.hasParked
                {
                    throw CommandFailure(
                        "this machine is in the middle of a swap: use 'tern adopt run' or 'tern adopt revert'")
                }
                _ = try await takeover.check.run()
                printLine("Nothing forbids the adoption of this machine, and nothing was changed.")
            }
        }
    }

    struct Run: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "run",
            abstract: "Check, then replace kubeadm's components by a master with the same objects and keys.")
        @OptionGroup var options: Options

        func run() async throws { try await options.swap { try await $0.run() } }
    }

    struct Revert: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "revert", abstract: "Give the current objects back to kubeadm's etcd and components.")
        @OptionGroup var options: Options
        @Option(
            help:
                "A control-plane machine that is off and stays off; may be repeated. Writes that only it has are lost.")
        var lost: [String] = []

        func run() async throws {
            try await options.swap { try await Handback(site: $0.site, lost: Set(lost)).run($0) }
        }
    }
}
