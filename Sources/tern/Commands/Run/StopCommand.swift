// `tern stop`: ends everything of the cluster on this machine, its containers too.
import ArgumentParser
import DevCluster
import Machine
import Operations
import Program

struct StopCommand: ActingCommand {
    static let configuration = CommandConfiguration(
        commandName: "stop", abstract: "Stop Tern's services and containers on this machine.",
        discussion: """
            Data and settings are kept: a reboot, or 'systemctl start tern-master tern-worker', starts everything \
            again. 'systemctl stop tern-worker' alone leaves the containers running. Containers of a runtime that \
            --container-runtime-endpoint names keep running: stop them there.
            """)
    @Option(help: "How long containers have between SIGTERM and SIGKILL: 30s, or seconds.")
    var grace = TimeLength(seconds: 10)
    @OptionGroup var machine: MachineOptions

    func validate() throws {
        guard (0...3600).contains(grace.seconds) else { throw ValidationError("--grace must be 0 to 3600 seconds") }
    }

    func run() throws {
        let services = machine.services
        guard try services.settings(.master) == nil, try services.settings(.worker) == nil else {
            return try services.stopEverything(graceSeconds: grace.seconds)
        }
        if !services.isNamed, let layout = try Layout.existing(), HostHealth.isRunning(layout) {
            throw CommandFailure(
                "this machine has no master or worker to stop. 'tern down' stops the development cluster")
        }
        try services.stopEverything(graceSeconds: grace.seconds)
        printLine("This machine has no settings of a master or worker.")
    }
}
