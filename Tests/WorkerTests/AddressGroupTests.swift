// Which worker answers for which address of a load balancer, on a network without kernel: several groups that exchange
// their beacons, with lost frames, dead and deaf workers.
import API
import KernelNetwork
import Polling
import Testing

/// Workers on one network, driven in steps of ten milliseconds.
private struct Lab {
    static let stepMilliseconds: Int64 = 10
    var now: Int64 = 0
    var groups: [LinkAddress: AddressGroup] = [:]
    /// Workers that neither send nor receive.
    var cut: Set<LinkAddress> = []
    /// Workers that receive nothing.
    var deaf: Set<LinkAddress> = []
    /// The worker that announced an address last.
    var announcers: [IPAddress: LinkAddress] = [:]

    static func link(_ number: Int) -> LinkAddress { LinkAddress(value: 0x02_0000_0000 + UInt64(number)) }

    static func addresses(_ count: UInt32) -> Set<IPAddress> {
        Set((0..<count).map { IPAddress(v4: 0x0a59_0000 + $0) })
    }

    mutating func start(_ number: Int, _ addresses: Set<IPAddress>) {
        var group = AddressGroup(link: Self.link(number), now: now)
        group.set(AddressGroup.Offer(addresses: addresses))
        groups[group.link] = group
    }

    mutating func run(_ milliseconds: Int64) throws {
        for _ in 0..<(milliseconds / Self.stepMilliseconds) {
            now += Self.stepMilliseconds
            for link in groups.keys.sorted() {
                guard let ready = groups[link]?.advance(now: now), !cut.contains(link) else { continue }
                try deliver(ready.beacons, from: link)
                for address in ready.announced { announcers[address] = link }
            }
        }
    }

    mutating func deliver(_ beacons: [Beacon], from link: LinkAddress) throws {
        for frame in beacons.map({ $0.frame(from: link) }) {
            let beacon = try #require(Beacon(frame: frame))
            for other in groups.keys where other != link && !cut.contains(other) && !deaf.contains(other) {
                groups[other]?.hear(beacon, from: link, now: now)
            }
        }
    }

    /// The workers that answer for each address.
    func holders(_ addresses: Set<IPAddress>) -> [IPAddress: [LinkAddress]] {
        Dictionary(
            uniqueKeysWithValues: addresses.map { address in
                (address, groups.keys.filter { groups[$0]?.addresses.contains(address) == true }.sorted())
            })
    }
}

@Suite struct AddressGroupTests {
    private let addresses = Lab.addresses(400)

    private func lab(_ workers: Int) throws -> Lab {
        var lab = Lab()
        for number in 0..<workers { lab.start(number, addresses) }
        try lab.run(2000)
        return lab
    }

    @Test(arguments: [true, false])
    func `an impaired worker leaves its addresses to a better one, cordoned or not, until that one dies`(
        isOtherPreferred: Bool
    ) throws {
        let addresses = Lab.addresses(10)
        var lab = Lab()
        for number in 0..<2 { lab.start(number, addresses) }
        try lab.run(2000)
        lab.groups[Lab.link(0)]?.set(AddressGroup.Offer(addresses: addresses, impairment: 6))
        lab.groups[Lab.link(1)]?.set(
            AddressGroup.Offer(addresses: addresses, isPreferred: isOtherPreferred, impairment: 4))
        try lab.run(FailoverTimes.Address.stepAside + 500)
        #expect(lab.holders(addresses).values.allSatisfy { $0 == [Lab.link(1)] })
        lab.groups[Lab.link(1)] = nil
        try lab.run(FailoverTimes.Address.peerTimeout + 50)
        #expect(lab.holders(addresses).values.allSatisfy { $0 == [Lab.link(0)] })
    }

    @Test func `no address moves when all workers lose the masters and find them again, seconds apart`() throws {
        let addresses = Lab.addresses(10)
        var lab = Lab()
        for number in 0..<2 { lab.start(number, addresses) }
        try lab.run(2000)
        let before = lab.holders(addresses)
        let steps: [(worker: Int, impairment: UInt8)] = [(0, 2), (1, 2), (0, 0), (1, 0)]
        for step in steps {
            lab.groups[Lab.link(step.worker)]?.set(
                AddressGroup.Offer(addresses: addresses, impairment: step.impairment))
            try lab.run(3000)
            #expect(lab.holders(addresses) == before)
        }
    }

    @Test func `a worker with only terminating pods answers while no worker with ready pods does`() throws {
        let addresses = Lab.addresses(10)
        var lab = Lab()
        for number in 0..<3 { lab.start(number, addresses) }
        try lab.run(2000)
        for number in 0..<2 { lab.groups[Lab.link(number)]?.set(.init(addresses: addresses, draining: addresses)) }
        lab.groups[Lab.link(2)]?.set(.init(addresses: addresses, isPreferred: false))
        try lab.run(50)
        #expect(lab.holders(addresses).values.allSatisfy { $0 == [Lab.link(2)] })
        lab.groups[Lab.link(2)] = nil
        try lab.run(FailoverTimes.Address.peerTimeout + 50)
        let shared = lab.holders(addresses)
        #expect(shared.values.allSatisfy { $0.count == 1 })
        try lab.run(2000)
        #expect(lab.holders(addresses) == shared)
        lab.groups[Lab.link(0)]?.set(.init(addresses: addresses))
        try lab.run(50)
        lab.groups[Lab.link(1)]?.set(.init(addresses: addresses))
        try lab.run(50)
        #expect(lab.holders(addresses) == shared)
    }

    @Test func `a draining worker and an impaired one never both leave an address`() throws {
        let addresses = Lab.addresses(10)
        var lab = Lab()
        for number in 0..<2 { lab.start(number, addresses) }
        lab.groups[Lab.link(0)]?.set(.init(addresses: addresses, draining: addresses))
        lab.groups[Lab.link(1)]?.set(.init(addresses: addresses, impairment: 2))
        try lab.run(FailoverTimes.Address.stepAside + 2000)
        for _ in 0..<50 {
            try lab.run(Lab.stepMilliseconds)
            #expect(lab.holders(addresses).values.allSatisfy { $0 == [Lab.link(0)] })
        }
    }

    @Test func `every address has one worker, and each worker about its share`() throws {
        let lab = try lab(4)
        #expect(lab.holders(addresses).values.allSatisfy { $0.count == 1 })
        for group in lab.groups.values { #expect((60...140).contains(group.addresses.count)) }
    }

    @Test func `a dead worker's addresses go to others in less than a second, and no other address moves`() throws {
        var lab = try lab(4)
        let before = lab.holders(addresses)
        let dead = Lab.link(2)
        lab.groups[dead] = nil
        try lab.run(FailoverTimes.Address.peerTimeout + 50)
        let after = lab.holders(addresses)
        #expect(after.values.allSatisfy { $0.count == 1 })
        for (address, holders) in before where holders != [dead] { #expect(after[address] == holders) }
    }

    @Test func `a worker that stops or is drained gives its addresses away at once`() throws {
        var lab = try lab(3)
        let gone = Lab.link(0)
        try lab.deliver(lab.groups[gone]?.shutdownBeacons() ?? [], from: gone)
        lab.groups[gone] = nil
        let drained = Lab.link(1)
        lab.groups[drained]?.set(AddressGroup.Offer(addresses: addresses, isPreferred: false))
        try lab.run(30)
        #expect(lab.holders(addresses).values.allSatisfy { $0 == [Lab.link(2)] })
        // The last one keeps them, drained or not.
        lab.groups[Lab.link(2)] = nil
        try lab.run(1000)
        #expect(lab.holders(addresses).values.allSatisfy { $0 == [drained] })
    }

    @Test func `a worker that was cut off and comes back leaves one holder for each address`() throws {
        var lab = try lab(3)
        let before = lab.holders(addresses)
        lab.cut = [Lab.link(0)]
        try lab.run(3000)
        // It cannot know: on its side of the cut it is alone.
        #expect(lab.groups[Lab.link(0)]?.addresses.count == addresses.count)
        lab.cut = []
        try lab.run(2 * FailoverTimes.Address.beaconInterval)
        #expect(lab.holders(addresses) == before)
        #expect(before.allSatisfy { lab.announcers[$0.key] == $0.value.first })
    }

    @Test func `a worker that hears nobody keeps what it holds, and the others leave that to it`() throws {
        var lab = try lab(3)
        lab.deaf = [Lab.link(1)]
        try lab.run(FailoverTimes.Address.peerTimeout + FailoverTimes.Address.contestTimeout + 500)
        #expect(lab.holders(addresses).values.allSatisfy { $0 == [Lab.link(1)] })
        lab.deaf = []
        try lab.run(500)
        #expect(lab.holders(addresses).values.allSatisfy { $0.count == 1 })
        #expect((lab.groups[Lab.link(1)]?.addresses.count ?? 0) < addresses.count)
    }

    @Test func `only workers that can serve an address answer for it`() throws {
        var lab = try lab(3)
        let one = try #require(addresses.min())
        for number in [0, 1] {
            lab.groups[Lab.link(number)]?.set(AddressGroup.Offer(addresses: addresses.subtracting([one])))
        }
        try lab.run(20)
        #expect(lab.holders([one]) == [one: [Lab.link(2)]])
        lab.groups[Lab.link(2)]?.set(AddressGroup.Offer())
        try lab.run(20)
        #expect(lab.holders([one]) == [one: []])
    }

    @Test func `a new worker listens before it takes addresses`() throws {
        var lab = try lab(2)
        lab.start(7, addresses)
        try lab.run(FailoverTimes.Address.peerTimeout - 20)
        #expect(lab.groups[Lab.link(7)]?.addresses == [])
        try lab.run(200)
        #expect(lab.holders(addresses).values.allSatisfy { $0.count == 1 })
        #expect(lab.groups[Lab.link(7)]?.addresses.isEmpty == false)
    }

    @Test func `a request for a held address is answered, others are not`() throws {
        let lab = try lab(1)
        let group = try #require(lab.groups[Lab.link(0)])
        let client = LinkAddress(value: 77)
        let held = try #require(addresses.min())
        func request(_ address: IPAddress) -> NeighbourPacket {
            NeighbourPacket(.request, sender: client, IPAddress(v4: 9), target: LinkAddress(value: 0), address)
        }
        let frame = try #require(group.answer(to: request(held)))
        let answer = try #require(NeighbourPacket(frame: frame))
        #expect(answer == NeighbourPacket(.reply, sender: group.link, held, target: client, IPAddress(v4: 9)))
        #expect(group.answer(to: request(IPAddress(v4: 1))) == nil)
        #expect(NeighbourPacket(frame: Array(frame.prefix(41))) == nil)
    }

    @Test func `an IPv6 address is asked for and answered by neighbour discovery`() throws {
        let address = try #require(IPAddress("fd89::1:2:3"))
        let (client, asker) = (LinkAddress(value: 77), try #require(IPAddress("fe80::9")))
        var group = AddressGroup(link: Lab.link(0), now: 0)
        group.set(AddressGroup.Offer(addresses: [address]))
        let ready = group.advance(now: 1000)
        #expect(ready.taken == [address] && ready.beacons.allSatisfy { $0.range.contains(address) })
        let question = NeighbourPacket(.request, sender: client, asker, target: LinkAddress(value: 0), address)
        let frame = question.frame(to: .broadcast)
        // To the group ff02::1:ff02:3.
        #expect(Array(frame[..<6]) == [0x33, 0x33, 0xff, 2, 0, 3])
        let received = try #require(NeighbourPacket(frame: frame))
        let answer = try #require(group.answer(to: received))
        let read = try #require(NeighbourPacket(frame: answer))
        #expect(read.operation == .reply && read.sender == group.link && read.senderAddress == address)
        #expect(Array(answer[..<6]) == client.bytes && !group.isConflict(read))
        let other = NeighbourPacket(.reply, sender: client, address, target: .broadcast, asker)
        #expect(group.isConflict(try #require(NeighbourPacket(frame: other.frame(to: .broadcast)))))
        for at in frame.indices where at >= 14 && at < 78 {
            var damaged = frame
            damaged[at] ^= 0x10
            // Class, flow label and the option's padding change nothing else.
            if let read = NeighbourPacket(frame: damaged) { #expect((14..<18).contains(at), "byte \(at): \(read)") }
        }
    }

    @Test func `beacons of both families together say everything`() throws {
        let six = (0..<150).compactMap { IPAddress("fd89::\(String($0, radix: 16))") }
        let entries = (Lab.addresses(10).sorted() + six).map { Beacon.Entry($0, isHeld: true) }
        let beacons = IPFamily.allCases.flatMap { Beacon.all(entries, of: $0, isPreferred: true) }
        #expect(beacons.count == 4 && beacons.flatMap(\.entries) == entries)
        for beacon in beacons {
            let frame = beacon.frame(from: Lab.link(1))
            #expect(frame.count < 1280 && Beacon(frame: frame) == beacon)
            for length in 0..<frame.count { _ = Beacon(frame: Array(frame.prefix(length))) }
        }
    }

    @Test func `frames with wrong lengths, counts and ranges are no beacons`() throws {
        let entries = Lab.addresses(450).sorted().map { Beacon.Entry($0, isHeld: ($0.v4 ?? 0) % 2 == 0) }
        let beacons = Beacon.all(entries, isPreferred: true)
        #expect(beacons.count == 3 && beacons.flatMap(\.entries) == entries)
        let frame = beacons[1].frame(from: Lab.link(1))
        #expect(frame.count < 1280 && Beacon(frame: frame) == beacons[1])
        for length in 0..<frame.count { #expect(Beacon(frame: Array(frame.prefix(length))) == nil) }
        var random = SystemRandomNumberGenerator()
        for _ in 0..<2000 {
            var damaged = frame
            for _ in 0..<3 { damaged[Int.random(in: 12..<60, using: &random)] = .random(in: 0...255, using: &random) }
            if let read = Beacon(frame: damaged) { #expect(read.entries.count <= Beacon.entriesMax) }
        }
    }
}
