// An order to reboot this machine or to switch it off, as a unit of its own carries it out. The order lasts until
// systemd takes it or its time is up, and its state lies in a file, from which the machine's services tell the command.
import API
import Glibc
import NodeHost
import Pods
import Polling
import Program
import System

package struct RebootOrder: Hashable, Sendable {
    /// The raw value is the verb of systemctl.
    package enum Action: String, Sendable {
        case reboot
        case powerOff = "poweroff"

        /// The command sees meanwhile that the order is taken. At a power-off, the other masters must get theirs too.
        var delaySeconds: UInt32 { self == .reboot ? 2 : 5 }
    }

    package enum State: String, Sendable {
        case taken
        /// It is tried again.
        case waiting
        /// It has ended without effect.
        case refused
    }

    /// An order waits this long for another program, such as APT during an installation.
    package static let patienceSeconds: Int = 240
    private static let file: String = "/run/tern-reboot-order"

    package let id: String
    package var state: State
    /// Why it waits or was refused.
    package var cause: String = ""

    package init?(_ tree: JSON) {
        guard let id = tree["uid"]?.string, let state = tree["state"]?.string.flatMap(State.init) else { return nil }
        (self.id, self.state, cause) = (id, state, tree["message"]?.string ?? "")
    }

    private init() { (id, state) = (String(UInt64.random(in: 0 ... .max), radix: 16), .waiting) }

    var tree: JSON { ["uid": .string(id), "state": .string(state.rawValue), "message": .string(cause)] }

    /// The last order since the boot. One whose unit was killed counts as refused after a while.
    static func last() throws -> RebootOrder? {
        guard Files.exists(file) else { return nil }
        let tree = try JSON.parse(try Files.read(file))
        guard var order = RebootOrder(tree) else { return nil }
        if order.state != .refused, Clock.steady() &- (tree["time"]?.int ?? 0) > .seconds(Int64(patienceSeconds)) {
            (order.state, order.cause) = (.refused, "no shutdown has followed")
        }
        return order
    }

    /// Blocks until systemd has begun the shutdown.
    package static func carryOut(_ action: Action) throws {
        var order = RebootOrder()
        let hasBegun = try Wait(seconds: patienceSeconds, every: .seconds(2)).blocking {
            guard let cause = try order.attempt(action) else { return true }
            order.note(.waiting, cause)
            return false
        }
        if hasBegun { return }
        order.note(.refused, order.cause)
        throw CommandFailure("systemctl \(action.rawValue) is refused: \(order.cause)")
    }

    /// Returns why the shutdown has not begun. Before version 257, systemd lets root pass a blocking inhibitor.
    private mutating func attempt(_ action: Action) throws -> String? {
        do {
            if try Logind().isShutdownBlocked() { return "a program blocks it, which 'systemd-inhibit --list' names" }
        } catch { printError("warning: logind cannot say whether a program blocks the shutdown: \(error)") }
        note(.taken, "")
        sleep(action.delaySeconds)
        let result = try Subprocess.attempt(["systemctl", action.rawValue])
        return result.status == 0 ? nil : result.output.split(separator: "\n").joined(separator: "; ")
    }

    /// A full `/run` must not prevent the reboot that would empty it.
    private mutating func note(_ state: State, _ cause: String) {
        (self.state, self.cause) = (state, cause)
        var tree = tree
        tree["time"] = .int(Clock.steady())
        do { try Files.write(tree.serialized(), to: Self.file, mode: 0o644) } catch { printError("warning: \(error)") }
    }
}
