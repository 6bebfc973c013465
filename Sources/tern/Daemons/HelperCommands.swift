// The hidden commands that other parts start: the holder of the API's address, the fencing guard, an ordered reboot, a
// drill's canary.
import ArgumentParser
import Drill
import Glibc
import Logging
import Machine
import NIOCore
import NIOPosix
import NetHTTP
import Program
import Supervision
import System

package struct AddressCommand: ParsableCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "address", abstract: "Hold the API's address when it is this master's turn.", shouldDisplay: false)

    @Option(help: "The master's $RUNTIME_DIRECTORY.") var directory: String = "/run/tern-master"

    package init() {}

    package func run() throws {
        Signals.installHandlers()
        UrgentLoop.raiseThreadPriority()
        var service: AddressService = AddressService(directory: directory)
        try service.run()
    }
}

package struct GuardCommand: ParsableCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "guard", abstract: "Stop fenced pods that have no permit.", shouldDisplay: false)

    @Argument var watchdog: String

    package init() {}

    package func run() throws {
        Signals.installHandlers()
        UrgentLoop.raiseThreadPriority(toNiceness: -20)
        let logger: Logger = Logger(label: "tern.guard") { StreamLogHandler.standardError(label: $0) }
        // A machine that is short of memory must not be reset because the guard waits for its own code.
        if mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT) != 0 {
            logger.warning("\(FileError("lock", "the memory"))")
        }
        var fenceGuard: FenceGuard = try FenceGuard(watchdog: watchdog, logger: logger)
        try fenceGuard.run { Signals.haveArrived }
    }
}

package struct RebootOrderCommand: ParsableCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "reboot-order", abstract: "Carry out an order to reboot this machine.", shouldDisplay: false)

    @Flag(help: "Switch the machine off instead.") var off: Bool = false

    package init() {}

    package func run() throws { try RebootOrder.carryOut(off ? .powerOff : .reboot) }
}

package struct CanaryCommand: AsyncParsableCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "canary", abstract: "Answer and ask the Service of a drill.", shouldDisplay: false)

    package init() {}

    package func run() async throws {
        Signals.installHandlers(exitsImmediately: true)
        let group: MultiThreadedEventLoopGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        _ = try await ServerBootstrap(group: group).childChannelInitializer { $0.close() }
            .bind(host: Files.exists("/proc/net/if_inet6") ? "::" : "0.0.0.0", port: Canary.port).get()
        var count: Canary.Count = Canary.Count()
        while await pause(100) {
            do {
                // By name, so that the cluster's DNS is tested too.
                try await ClientBootstrap(group: group).connectTimeout(.seconds(3)).connect(
                    host: Canary.name, port: Canary.port
                ).get().close(promise: nil)
                count.answered += 1
            } catch  where count.answered == 0 {
                printLine("no answer of the Service yet: \(error)")
                continue
            } catch { count.failed += 1 }
            printLine(count.line)
        }
    }
}
