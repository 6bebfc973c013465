// Announces load balancer addresses on the node's networks, with ARP and neighbour discovery, and exchanges beacons
// with the other workers. A dedicated thread owns the sockets and the election state, so that beacons stay on time
// while the worker is busy.
import API
import Glibc
import Logging
import NetHTTP
import Network
import Synchronization

/// The addresses of load balancers, as this node sees them.
package struct AnnouncedAddresses: Hashable, Sendable {
    /// The addresses that any worker announces.
    package var known: Set<IPAddress>
    /// The addresses that this node can serve.
    package var served: Set<IPAddress>
    /// False if other nodes should take over where they can.
    package var isPreferred: Bool

    package init(known: Set<IPAddress> = [], served: Set<IPAddress> = [], isPreferred: Bool = true) {
        (self.known, self.served, self.isPreferred) = (known, served, isPreferred)
    }
}

package final class AddressAnnouncer: Sendable {
    private let mailbox: Mailbox
    private let nodeAddress: IPAddress
    private let logger: Logger
    private let thread = Mutex<pthread_t?>(nil)

    package init(nodeAddress: IPAddress, logger: Logger) throws(WorkerError) {
        mailbox = try Mailbox()
        self.nodeAddress = nodeAddress
        self.logger = logger
    }

    /// Starts the thread, which works in the caller's network namespace.
    package func start() throws(WorkerError) {
        let loop = Unmanaged.passRetained(AnnouncerLoop(mailbox, nodeAddress, logger))
        var thread = pthread_t()
        let code = pthread_create(
            &thread, nil,
            { raw in
                if let raw { Unmanaged<AnnouncerLoop>.fromOpaque(raw).takeRetainedValue().run() }
                return nil
            }, loop.toOpaque())
        guard code != 0 else { return self.thread.withLock { $0 = thread } }
        loop.release()
        throw WorkerError("load balancers: no thread: \(String(cString: strerror(code)))")
    }

    package func set(_ addresses: AnnouncedAddresses) { mailbox.change { $0.addresses = addresses } }

    /// Hands every address over to other workers, and returns once they have been notified.
    package func stop() {
        mailbox.change { $0.isStopped = true }
        let running = thread.withLock { thread in
            defer { thread = nil }
            return thread
        }
        if let running { pthread_join(running, nil) }
    }
}

/// Passes updates to the announcer's thread, and wakes it through a pipe.
private final class Mailbox: Sendable {
    struct Content {
        var addresses = AnnouncedAddresses()
        var isStopped = false
    }
    private let content = Mutex(Content())
    let (reader, writer): (Int32, Int32)

    init() throws(WorkerError) {
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0 else {
            throw WorkerError("load balancers: no pipe: \(String(cString: strerror(errno)))")
        }
        for end in ends {
            _ = fcntl(end, F_SETFD, FD_CLOEXEC)
            _ = fcntl(end, F_SETFL, O_NONBLOCK)
        }
        (reader, writer) = (ends[0], ends[1])
    }

    deinit {
        close(reader)
        close(writer)
    }

    /// Changes the content and wakes the thread. A failed write is harmless: it means that the pipe is full, so the
    /// thread wakes anyway.
    func change(_ body: (inout Content) -> Void) {
        content.withLock { body(&$0) }
        var byte: UInt8 = 0
        _ = write(writer, &byte, 1)
    }

    func take() -> Content {
        var bytes = [UInt8](repeating: 0, count: 64)
        while read(reader, &bytes, bytes.count) > 0 {}
        return content.withLock { $0 }
    }
}

/// The loop of the announcer's thread. No other thread accesses its state.
private final class AnnouncerLoop {
    /// How often the node's devices are listed again, because one may have been recreated with a different address.
    static let lookMilliseconds: Int64 = 5_000
    static let conflictsMax = 100
    /// A conflict is reported only after this long, because a worker's announcement may arrive before its first beacon.
    static let conflictMilliseconds: Int64 = 1_000

    private struct Network {
        let port: LinkPort
        var group: AddressGroup
    }

    private let mailbox: Mailbox
    private let nodeAddress: IPAddress
    private let logger: Logger
    private var networks: [NetworkDevice: Network] = [:]
    private var arranged = AnnouncedAddresses()
    private var nextCheck: Int64 = 0
    private var lastError = ""
    /// The addresses that another machine also uses, each with the time at which that was first seen, or nil once it
    /// has been reported.
    private var conflicts: [IPAddress: Int64?] = [:]

    init(_ mailbox: Mailbox, _ nodeAddress: IPAddress, _ logger: Logger) {
        (self.mailbox, self.nodeAddress, self.logger) = (mailbox, nodeAddress, logger)
    }

    func run() {
        UrgentLoop.preferThread()
        while true {
            let content = mailbox.take()
            if content.isStopped { return leave() }
            let now = Self.milliseconds()
            if content.addresses != arranged || (now >= nextCheck && !arranged.known.isEmpty) {
                arrange(content.addresses, now)
            }
            for device in networks.keys { work(device) }
            wait()
        }
    }

    private static func milliseconds() -> Int64 { Int64(monotonicMilliseconds()) }

    private func wait() {
        let ports = networks.values.flatMap { $0.port.descriptors }
        var waits = ([mailbox.reader] + ports).map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
        let dues = networks.values.compactMap(\.group.due) + (arranged.known.isEmpty ? [] : [nextCheck])
        let pause = dues.min().map { Int32(clamping: max(0, $0 - Self.milliseconds())) } ?? -1
        poll(&waits, nfds_t(waits.count), pause)
    }

    /// Opens and closes the sockets of devices as the addresses require, and passes the addresses that this node can
    /// serve to each device's election.
    private func arrange(_ wanted: AnnouncedAddresses, _ now: Int64) {
        arranged = wanted
        nextCheck = now + Self.lookMilliseconds
        do {
            let places = try NetworkDevices.carrying(wanted.known, nodeAddress: nodeAddress)
            for (device, network) in networks where places[device] == nil {
                Self.send(network.group.farewell(), network)
                networks[device] = nil
            }
            for (device, addresses) in places {
                if networks[device] == nil {
                    networks[device] = Network(
                        port: try LinkPort(device), group: AddressGroup(link: device.link, now: now))
                }
                let served = addresses.intersection(wanted.served)
                networks[device]?.group.set(AddressGroup.Offer(addresses: served, isPreferred: wanted.isPreferred))
            }
            lastError = ""
        } catch {
            if "\(error)" != lastError { logger.error("load balancers: addresses are not announced: \(error)") }
            lastError = "\(error)"
        }
    }

    private func work(_ device: NetworkDevice) {
        guard var network = networks[device] else { return }
        network.port.receive { frame in
            if let beacon = Beacon(frame: frame), let source = LinkAddress(frame[6..<12]) {
                network.group.hear(beacon, from: source, now: Self.milliseconds())
            } else if let packet = NeighbourPacket(frame: frame) {
                if let answer = network.group.answer(to: packet) { network.port.send(answer) }
                if network.group.isConflict(packet) { report(packet) }
            }
        }
        let ready = network.group.advance(now: Self.milliseconds())
        networks[device] = network
        Self.send(ready.beacons, network)
        for address in ready.announced {
            for frame in NeighbourPacket.announcement(address, at: device.link) { network.port.send(frame) }
        }
        for address in ready.taken {
            hear(address, true, network)
            logger.notice("load balancers: this node answers for \(address)")
        }
        for address in ready.released {
            hear(address, false, network)
            logger.notice("load balancers: another node answers for \(address)")
        }
    }

    private func hear(_ address: IPAddress, _ isHeld: Bool, _ network: Network) {
        do { try network.port.hear(address, isHeld) } catch { logger.error("load balancers: \(error)") }
    }

    private static func send(_ beacons: [Beacon], _ network: Network) {
        for beacon in beacons { network.port.send(beacon.frame(from: network.group.link)) }
    }

    private func report(_ packet: NeighbourPacket) {
        let (address, now) = (packet.senderAddress, Self.milliseconds())
        guard let known = conflicts[address] else {
            if conflicts.count < Self.conflictsMax { conflicts[address] = .some(now) }
            return
        }
        guard let since = known, now - since >= Self.conflictMilliseconds else { return }
        conflicts[address] = .some(nil)
        logger.warning("load balancers: \(packet.sender) also uses \(address); take the address out of the pool")
    }

    private func leave() {
        for network in networks.values { Self.send(network.group.farewell(), network) }
    }
}
