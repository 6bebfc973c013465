// `/tern/machine` of masters and workers, through which `tern upgrade apply` and `tern drill` act without SSH. The
// server has authorized and audited the request. Each fault ends by a timer of this machine.
import API
import Glibc
import KernelNetwork
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import Program
import ServiceRules
import Synchronization
import System

package struct MachineControl: HTTPService {
    package enum Action: String {
        case restart, kill, freeze
        case cutOff = "cut-off"
    }

    package static let path: String = "/tern/machine"
    package static let secondsMax: Int = 60
    /// Set by the packaged units. Without it nothing may start the program again, so it replaces itself.
    static let isSupervised: Bool = getenv("TERN_SUPERVISED") != nil

    /// Why the last action failed after its answer had left.
    private static let failure: Mutex<String?> = Mutex(nil)

    let allowsDrills: Bool
    let orders: OrderService
    package let logger: Logger
    package let cutOff: @Sendable (_ seconds: Int) throws -> Void
    private var program: String { orders.program }
    private let start: String = String(UInt64.random(in: 0 ... .max), radix: 16)

    package init(
        allowsDrills: Bool, orders: OrderService, logger: Logger,
        cutOff: @escaping @Sendable (_ seconds: Int) throws -> Void
    ) {
        self.allowsDrills = allowsDrills
        self.orders = orders
        self.logger = logger
        self.cutOff = cutOff
    }

    package func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        NIOThreadPool.singleton.submit { _ in
            var (code, body): (Int, JSON)
            do { (code, body) = (200, try serve(request, response)) } catch {
                let refusal: StatusError = error as? StatusError ?? Status.internalError("\(error)")
                (code, body) = (refusal.code, refusal.status)
            }
            response.send(
                status: code, headers: [("content-type", "application/json")],
                body: ByteBuffer(bytes: body.serialized()))
        }
    }

    private func serve(_ request: HTTPRequest, _ response: HTTPResponseWriter) throws -> JSON {
        if request.method == "GET", request.path == Self.path { return try facts(request) }
        if request.method == "POST", request.path == MachineOrder.path {
            let order: MachineOrder = try MachineOrder.verified(
                Array(request.body.readableBytesView), start: start,
                authorityPEM: try SavedText.read(orders.authorityFile))
            if ![.compareConfig, .keepPods].contains(order.kind) { logger.info("on order: \(order.kind.rawValue)") }
            let answer: JSON = try orders.perform(order)
            if order.kind == .tryConfig { schedule(.restart, 1, after: response) }
            return answer
        }
        guard request.method == "POST",
            let action = Action(rawValue: String(request.path.trimmingPrefix(Self.path + "/")))
        else {
            throw Status.methodNotAllowed()
        }
        guard allowsDrills || action == .restart else {
            throw Status.failure("Forbidden", "this machine runs with --no-drills", code: 403)
        }
        guard let seconds = Int(request.query("seconds") ?? "1"), (1...Self.secondsMax).contains(seconds) else {
            throw Status.badRequest("seconds must be from 1 to \(Self.secondsMax)")
        }
        guard action != .freeze || getpid() != 1 else {
            throw Status.badRequest("the first process of a container cannot freeze itself")
        }
        schedule(action, seconds, after: response)
        return [:]
    }

    private func schedule(_ action: Action, _ seconds: Int, after response: HTTPResponseWriter) {
        Self.failure.withLock { $0 = nil }
        logger.warning("on request: \(action.rawValue)")
        // The answer and its audit event leave first.
        response.onSent {
            MultiThreadedEventLoopGroup.singleton.next().scheduleTask(in: .milliseconds(200)) {
                do { try perform(action, seconds) } catch {
                    logger.error("\(action.rawValue) failed: \(error)")
                    Self.failure.withLock { $0 = "\(error)" }
                }
            }
        }
    }

    private func facts(_ request: HTTPRequest) throws -> JSON {
        let libraries: [String] = ["/lib", "/lib64", "/usr/lib", "/usr/lib64"].filter(Files.exists)
        var facts: JSON = [
            "start": .string(start), "drills": .bool(allowsDrills), "program": .string(program),
            "libraries": .array(libraries.map { .string($0) }), "orders": true
        ]
        facts["build"] = JSON(ProgramBuild.metricLabels(of: .current))
        facts["reboot"] = try RebootSwitch.facts(as: orders.role)
        facts["failure"] = Self.failure.withLock { $0 }.map { .string($0) }
        if request.query("installed") != nil {
            facts["running"] = .string(ProgramBuild.version + (ProgramBuild.current.map { " (\($0.summary))" } ?? ""))
            facts["installed"] = .string(
                try Subprocess.run([program, "version"], timeoutSeconds: 20).filter { !$0.isNewline })
        }
        return facts
    }

    private func perform(_ action: Action, _ seconds: Int) throws {
        switch action {
        case .restart: if Self.isSupervised { kill(getpid(), SIGTERM) } else { ProgramRestart.request() }
        case .kill: if Self.isSupervised { kill(getpid(), SIGKILL) } else { ProgramRestart.execAtOnce() }
        case .freeze: try Self.freeze(seconds)
        case .cutOff: try cutOff(seconds)
        }
    }

    /// The kernel's timer wakes the process. It repeats, in case that it first fires before the stop.
    private static func freeze(_ seconds: Int) throws {
        signal(SIGCONT) { _ in }
        var event: sigevent = sigevent()
        (event.sigev_notify, event.sigev_signo) = (Int32(SIGEV_SIGNAL), SIGCONT)
        var timer: timer_t?
        guard timer_create(CLOCK_MONOTONIC, &event, &timer) == 0 else { throw FileError("create", "a timer") }
        defer { timer_delete(timer) }
        var times: itimerspec = itimerspec(
            it_interval: timespec(tv_sec: 1, tv_nsec: 0), it_value: timespec(tv_sec: seconds, tv_nsec: 0))
        guard timer_settime(timer, 0, &times, nil) == 0 else { throw FileError("set", "a timer") }
        raise(SIGSTOP)
    }

    /// Drops every frame of the device that has the address, for as long as the kernel keeps an element of a set.
    package static func unplug(_ address: IPAddress, seconds: Int, _ logger: Logger) throws {
        guard let device = try LocalAddresses.device(with: address) else {
            throw CommandFailure("no device has the address \(address)")
        }
        let removal: String = "table netdev tern-drill {}\ndelete table netdev tern-drill\n"
        try NFTables().run(
            removal + """
                table netdev tern-drill {
                  set cut { type ifname; flags timeout; elements = { "\(device)" timeout \(seconds)s }; }
                  chain arriving { type filter hook ingress device "\(device)" priority 0; meta iifname @cut drop; }
                  chain leaving { type filter hook egress device "\(device)" priority 0; meta oifname @cut drop; }
                }

                """, device: device)
        MultiThreadedEventLoopGroup.singleton.next().scheduleTask(in: .seconds(Int64(seconds))) {
            do { try NFTables().run(removal) } catch { logger.warning("the drill's idle table stays: \(error)") }
        }
    }
}
