// Completes the arguments of a service before they are parsed, and lets commands check them in the same way.
import ArgumentParser
import KVEtcd
import Machine
import Operations
import Program

package enum ServiceStart {
    /// Adds the flags of `tern config` to those of a master or worker. Other command lines stay as they are.
    package static func arguments(_ typed: [String]) throws -> [String] {
        if typed.first == MasterCommand.configuration.commandName { try MasterCommand.refuseKubernetesFlags(typed) }
        let arguments = try translated(typed)
        guard let role = arguments.first.flatMap(ServiceFlags.Role.init) else { return arguments }
        let own: [String] = Array(arguments.dropFirst())
        return [role.rawValue] + MachineConfig.commandLine(added: try RunningConfig.begin(role, own: own), own: own)
    }

    /// Reads the flags of a service and their files, and starts nothing.
    package static func rehearse(_ role: ServiceFlags.Role, _ flags: [String]) throws {
        do {
            switch role {
            case .master: try MasterCommand.parse(flags).check()
            case .worker: try WorkerCommand.parse(flags).check()
            }
        } catch { throw CommandFailure(MasterCommand.message(for: error)) }
    }

    /// Translates the arguments of two commands: `tern kv` accepts etcd's Go-style flags and variables, and `tern
    /// worker` a kubelet's configuration file.
    private static func translated(_ arguments: [String]) throws -> [String] {
        if arguments.first == WorkerCommand.configuration.commandName {
            let settings = try KubeletSettings(Array(arguments.dropFirst()))
            for warning in settings.warnings { printError("warning: \(warning)") }
            return Array(arguments.prefix(1)) + settings.arguments
        }
        guard arguments.first == KVCommand.configuration.commandName else { return arguments }
        let flags: EtcdFlags
        do throws(EtcdFlagError) {
            flags = try EtcdFlags(arguments: Array(arguments.dropFirst()), environment: processEnvironment())
        } catch { throw ValidationError("\(error)") }
        for warning in flags.warnings { printError("warning: \(warning)") }
        return Array(arguments.prefix(1)) + flags.arguments
    }
}

extension ServiceCheck {
    /// Parses the flags as the service would.
    package static let flagsOfServices: ServiceCheck = ServiceCheck { role, flags in
        if role == .master { try MasterCommand.refuseKubernetesFlags(flags) }
        do {
            switch role {
            case .master: _ = try MasterCommand.parse(flags)
            case .worker: try WorkerCommand.parse(flags).checkBeforeSetup()
            }
        } catch {
            throw CommandFailure.usage("tern \(role.rawValue): \(MasterCommand.message(for: error))")
        }
    }
}
