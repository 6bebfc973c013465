// The hidden command behind the scripts of `tern test assets`: envtest's etcd, or its kube-apiserver.
import ArgumentParser
import CLinux
import Envtest
import Glibc
import Identity
import Logging
import Master
import MasterSetup
import NIOPosix
import NetPKI
import Program
import System

extension AssetFolder.Program: ExpressibleByArgument {}

package struct EnvtestCommand: AsyncParsableCommand {
    package static let name: String = "envtest"
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: name, abstract: "Run in place of a program that envtest starts.", shouldDisplay: false)

    @Option(help: "A word of 'tern test assets --controllers'; may be repeated.") var controller: [String] = []
    @Argument(help: "The program.") var program: AssetFolder.Program
    @Argument(parsing: .postTerminator, help: "The program's flags.") var flags: [String] = []

    package init() {}

    package func run() async throws {
        Signals.installHandlers(exitsImmediately: true)
        switch program {
        case .etcd:
            let server = try await StoreKeeper(flags).listen(
                group: MultiThreadedEventLoopGroup(numberOfThreads: 1), logger: Logger(label: "tern.envtest"))
            await Signals.wait()
            withExtendedLifetime(server) {}
        case .server: try await serve(try ServerFlags(flags))
        }
        Glibc.exit(0)
    }

    private func serve(_ flags: ServerFlags) async throws {
        tern_tune_allocator()
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
        let arguments = flags.master(dataDirectory: try await StoreKeeper.directory(at: flags.keeper, group: group))
        try MasterCommand.refuseKubernetesFlags(arguments)
        let command = try MasterCommand.parse(arguments)
        let logger = try command.log.logger("tern.master")
        for name in flags.ignored { logger.warning("--\(name) has no effect in Tern") }
        var configuration = try command.settings()
        (configuration.build, configuration.apiPort) = (.current, command.securePort)
        let certificate = try TLSIdentity(
            certificatePEM: try SavedText.read(flags.certificateFile), keyPEM: try SavedText.read(flags.keyFile))
        try configuration.use(StandIn(certificate: certificate), controllers: controller)
        try Files.makeDirectory("\(configuration.dataDirectory)/store", mode: 0o700)
        try ClusterIdentity.writeDisposable(
            to: configuration.identityDirectory, tokenKeyPEM: try SavedText.read(flags.tokenKeyFile))
        let master = try await MasterNode.enter(configuration, group: group, logger: logger)
        try await master.start()
        command.access.watchConfigFiles(master, issuers: command.issuers, logger)
        await Signals.wait()
        await master.stop()
    }
}
