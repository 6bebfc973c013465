// One machine's part in an address that the masters share. They elect its holder by beacons, as workers do for load
// balancers. The holder keeps it while it can serve, so that a master's return breaks no connection. Not thread-safe.
// When the address leaves a stalled master, nothing closes that master's connections: a waiting client notices only
// when it sends again or times out, and a command over SPDY can end with status 0 and a part of its output.
import API
import CLinux
import Glibc
import Polling

package final class SharedAddress {
    package struct Problem: Error, CustomStringConvertible {
        package let description: String
    }

    package enum DeviceState: Sendable {
        case usable
        /// The device is switched off or has no carrier.
        case down
        /// The address belongs on another device, or the device has another MAC address, as after a bond's fail-over.
        /// The caller leaves, and makes a new `SharedAddress`.
        case changed
    }

    package let address: IPAddress
    private let ownAddress: IPAddress
    private let device: NetworkDevice
    private let port: LinkPort
    private var group: AddressGroup
    private var nextRefresh: Int64 = 0

    /// Opens the device on the address's subnet. Here and below, `now` is in monotonic milliseconds.
    package init(_ address: IPAddress, now: Int64) throws {
        let place: (device: NetworkDevice, ownAddress: IPAddress) = try Self.place(of: address, try Links())
        (self.address, ownAddress, device) = (address, place.ownAddress, place.device)
        port = try LinkPort(place.device)
        group = AddressGroup(link: place.device.link, now: now)
    }

    private static func place(
        of address: IPAddress, _ links: Links
    ) throws -> (device: NetworkDevice, ownAddress: IPAddress) {
        let subnets: [Links.InterfaceAddress] = try links.interfaceAddresses(address.family).filter {
            !$0.range.isSingleAddress && $0.range.contains(address)
        }
        guard let subnet = subnets.max(by: { $0.range.prefix < $1.range.prefix }),
            let link = try links.linkAddress(of: subnet.device)
        else { throw Problem(description: "\(address) is in no Ethernet network of this machine") }
        guard !subnets.contains(where: { $0.address == address }) else {
            throw Problem(description: "\(address) is this machine's own address")
        }
        return (NetworkDevice(index: subnet.device, link: link), subnet.address)
    }

    /// Reads the device again. Throws if the machine has left the address's network.
    package func inspectDevice() throws -> DeviceState {
        let links: Links = try Links()
        guard try Self.place(of: address, links).device == device else { return .changed }
        let request: NetlinkRequest = Links.linkRequest(Int(RTM_GETLINK), device.index)
        let flags: [UInt32] = try links.socket.dump(request, "read link \(device.index)")
            .filter { $0.payload.count >= MemoryLayout<ifinfomsg>.size }
            .map { $0.payload.withUnsafeBytes { $0.loadUnaligned(as: ifinfomsg.self).ifi_flags } }
        return flags.contains { $0 & UInt32(IFF_RUNNING) != 0 } ? .usable : .down
    }

    package var isHeld: Bool { !group.addresses.isEmpty }

    /// Asks the network for a second who has the address.
    package func findUser() throws -> LinkAddress? {
        try port.hear(address, true)
        let question: NeighbourPacket = NeighbourPacket(
            .request, sender: device.link, ownAddress, target: LinkAddress(value: 0), address)
        var user: LinkAddress?
        for _ in 0..<4 where user == nil {
            port.send(question.frame(to: .broadcast))
            usleep(250_000)
            port.receive { frame in
                if let packet = NeighbourPacket(frame: frame), packet.senderAddress == address { user = packet.sender }
            }
        }
        return user
    }

    /// Does what is due, then waits a moment for frames.
    package func step(canServe: Bool, now: Int64) throws {
        group.set(AddressGroup.Offer(addresses: canServe ? [address] : [], isPreferred: isHeld))
        port.receive { frame in
            if let beacon = Beacon(frame: frame, in: .api), let source = LinkAddress(frame[6..<12]) {
                group.hear(beacon, from: source, now: now)
            } else if let answer = NeighbourPacket(frame: frame).flatMap(group.answer) {
                port.send(answer)
            }
        }
        let ready: AddressGroup.Ready = group.advance(now: now)
        if !ready.taken.isEmpty || (isHeld && now >= nextRefresh) {
            try LocalAddresses.add([address.description], seconds: UInt32(FailoverTimes.Address.lifetime / 1000))
            nextRefresh = now + 1000
        }
        if !ready.released.isEmpty { try LocalAddresses.remove([address.description]) }
        if !(ready.taken + ready.released).isEmpty { try port.hear(address, isHeld) }
        let announcements: [[UInt8]] = ready.announced.flatMap { NeighbourPacket.announcement($0, at: device.link) }
        for frame in ready.beacons.map({ $0.frame(from: device.link, in: .api) }) + announcements {
            if !port.send(frame), errno == ENXIO { throw Problem(description: "the device of \(address) is gone") }
        }
        var waiting: [pollfd] = port.descriptors.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
        poll(&waiting, nfds_t(waiting.count), 50)
    }

    /// Lets another master take the address at once.
    package func leave() throws {
        try LocalAddresses.remove([address.description])
        for beacon in group.shutdownBeacons() { port.send(beacon.frame(from: device.link, in: .api)) }
    }
}
