// `tern poweroff`: switches the whole cluster off.
import Admin
import ArgumentParser
import Daemons
import Program

struct PoweroffCommand: DestroyingCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "poweroff", abstract: "Switch all machines off, for a planned power cut. Run it on a master.",
        discussion: "The pods stay on their nodes, and run again when the machines are switched on.")

    @Option(help: "How long the pods may take to stop, and the workers to go off.") var timeout: TimeLength =
        TimeLength(seconds: 300)
    @OptionGroup var consent: ConsentOptions
    @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

    func validate() throws {
        guard (1...600).contains(timeout.seconds) else { throw ValidationError("--timeout is from 1s to 10m") }
    }

    func run() async throws {
        try await ClusterPowerOff(try cluster.target(changes: true), seconds: timeout.seconds).run(
            consent: consent.value)
    }
}
