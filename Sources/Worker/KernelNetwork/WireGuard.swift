// The WireGuard device that carries the overlay's VXLAN packets. It has no routes: a forwarding entry of the VXLAN
// device names it, so nothing else enters it, and the kernel drops those packets while it is missing. The program `wg`
// configures the kernel's module and `wireguard-go` alike.
import API
import CLinux
import Glibc
import System

package struct WireGuardError: Error, Hashable, CustomStringConvertible {
    package let description: String
}

/// Blocks.
package struct WireGuard: Sendable {
    /// A peer as the device has it.
    package struct Peer: Equatable, Sendable {
        package var hasAnswered: Bool
        package var receivedBytes: UInt64
        var hasEndpoint: Bool
        var sources: Set<String>
    }

    package static let device: String = "tern.wg"
    /// Beside VXLAN's, because an operator's own VPN often has 51820.
    package static let port: UInt16 = 8473
    /// With a keepalive, a new device or peer begins its handshake at once.
    private static let keepaliveSeconds: Int = 25
    private static let (peersPerCallMax, callSecondsMax): (Int, Int) = (200, 20)
    /// 169.254.84.73. IPv4's check of the reverse path drops all that arrives on a device without an address.
    private static let placeholder: IPAddress = IPAddress(v4: 0xa9fe_5449)
    private static let standIn: String = "wireguard-go"

    package let name: String
    package let key: TunnelKey
    private let keyFile: String
    private let address: IPAddress

    /// Creates the private key unless `keyFile` exists. `address` is the node's end of the overlay.
    package init(keyFile: String, address: IPAddress, name: String = device) throws {
        try Self.requireProgram()
        if !Files.exists(keyFile) {
            try Files.write(try Self.run(["genkey"]), to: keyFile, mode: 0o600, isDurable: true)
        }
        let printed: SubprocessResult = try Self.attempt(["pubkey"], keyFile: keyFile)
        guard let key = TunnelKey(String(printed.output.dropLast())) else {
            throw WireGuardError(description: "\(keyFile) has no key of WireGuard; delete it to get a new one")
        }
        (self.name, self.key, self.keyFile, self.address) = (name, key, keyFile, address)
    }

    /// Throws unless this machine can make the device and give it a key.
    package static func requireSupport() throws {
        try requireProgram()
        guard Subprocess.find(standIn) == nil else { return }
        try EmptyNetwork.run {
            try create(device)
            let script: String = "wg genkey | wg set \(device) private-key /dev/stdin"
            try Subprocess.run(["sh", "-c", script], timeoutSeconds: callSecondsMax)
        }
    }

    private static func requireProgram() throws(WireGuardError) {
        guard Subprocess.find("wg") == nil else { return }
        throw WireGuardError(description: "--encrypt-pod-traffic needs the program wg: install wireguard-tools")
    }

    /// The index of the device; nil if there is none.
    package static func index(of name: String = device) -> UInt32? {
        let index: UInt32 = if_nametoindex(name)
        return index == 0 ? nil : index
    }

    /// `wireguard-go` ends with its device.
    package static func remove(_ name: String = device) throws(NetlinkError) {
        if let index = index(of: name) { try Links().delete(link: index) }
    }

    /// The size of the largest packet that fits into one of the uplink. WireGuard pads to 16 bytes.
    static func payloadBytes(uplinkMTU: UInt32, _ family: IPFamily) -> UInt32 {
        (uplinkMTU - min(uplinkMTU, family == .v4 ? 60 : 80)) & ~15
    }

    /// Creates or repairs the device, and returns its peers.
    package func prepare(uplinkMTU: UInt32) throws -> [TunnelKey: Peer] {
        if Self.index(of: name) == nil { try Self.create(name) }
        // `wireguard-go` sets an MTU of its own until it answers.
        let lines: [[Substring]] = try Self.run(["show", name, "dump"]).split(separator: "\n").map {
            $0.split(separator: "\t")
        }
        try activate(uplinkMTU: uplinkMTU)
        if lines.first?.dropFirst().prefix(2).map(String.init) != ["\(key)", "\(Self.port)"] {
            try Self.run(["set", name, "private-key", "/dev/stdin", "listen-port", "\(Self.port)"], keyFile: keyFile)
        }
        var peers: [TunnelKey: Peer] = [:]
        for line in lines.dropFirst() {
            guard line.count >= 6, let key = TunnelKey(line[0]), let received = UInt64(line[5]) else {
                throw WireGuardError(description: "wg lists the peers of \(name) in an unknown form")
            }
            peers[key] = Peer(
                hasAnswered: line[4] != "0", receivedBytes: received, hasEndpoint: line[2] != "(none)",
                sources: Set(line[3].split(separator: ",").map(String.init)))
        }
        return peers
    }

    /// Changes only the peers that differ, and adds those of `renewals` anew. `wanted` has the nodes' addresses.
    package func update(
        _ present: [TunnelKey: Peer], to wanted: [TunnelKey: IPAddress], renewals: Set<TunnelKey>
    ) throws {
        let kept: [TunnelKey: Peer] = present.filter { wanted[$0.key] != nil && !renewals.contains($0.key) }
        var changes: [[String]] = present.keys.filter { kept[$0] == nil }.map { ["peer", "\($0)", "remove"] }
        for (key, address) in wanted {
            let sources: Set<String> = Set([address, key.innerAddress(of: address)].map { "\($0)/\($0.family.bits)" })
            if let peer = kept[key], peer.hasEndpoint, peer.sources == sources { continue }
            changes.append([
                "peer", "\(key)", "endpoint", "\(address.host):\(Self.port)", "allowed-ips",
                sources.sorted().joined(separator: ","), "persistent-keepalive", "\(Self.keepaliveSeconds)"
            ])
        }
        for start in stride(from: 0, to: changes.count, by: Self.peersPerCallMax) {
            try Self.run(["set", name] + changes[start...].prefix(Self.peersPerCallMax).joined())
        }
    }

    /// How the overlay reaches a node through the device `index`.
    package static func way(to node: IPAddress, _ key: TunnelKey?, through index: UInt32?) -> OverlayPeer.Way {
        guard let key, let index else { return .blocked }
        return .encrypted(device: index, address: key.innerAddress(of: node))
    }

    private func activate(uplinkMTU: UInt32) throws {
        let links = try Links()
        guard let index = links.index(of: name) else { throw NetlinkError(request: "find \(name)", errno: ENODEV) }
        // Pods from before the switch send packets that are too large. IPv4 splits them inside the tunnel, where no
        // network can drop the fragments. IPv6 would drop them, so there WireGuard splits its own packets.
        let isV4: Bool = address.family == .v4
        let mtu: UInt32 = isV4 ? Self.payloadBytes(uplinkMTU: uplinkMTU, .v4) : max(uplinkMTU, 1350)
        if try links.mtu(of: index) != mtu { try links.setMTU(mtu, of: index) }
        if try !links.isUp(index) { try links.setUp(index) }
        let own: IPAddress = isV4 ? Self.placeholder : key.innerAddress(of: address)
        if try !links.interfaceAddresses(own.family).contains(where: { $0.device == index && $0.address == own }) {
            try links.addAddress(own, to: index, isLocal: true)
        }
        guard isV4 else { return try links.addLinkLocalRoute(on: index) }
        // The route back to a node leads through the uplink, which only the loose check permits.
        let check: String = "/proc/sys/net/ipv4/conf/\(name)/rp_filter"
        if try Files.text(check) != "2\n" { try Files.set(check, "2\n") }
    }

    private static func create(_ name: String) throws {
        do throws(NetlinkError) { try Links().add(name, kind: "wireguard") } catch {
            guard error.errno == EOPNOTSUPP else { throw error }
            guard Subprocess.find(standIn) != nil else {
                throw WireGuardError(
                    description: "--encrypt-pod-traffic needs the kernel's module wireguard, which this kernel lacks: "
                        + "boot one that has it, or install the slower \(standIn)")
            }
            // With `LOG_LEVEL` in its environment, the daemon would keep this call's output open.
            try Subprocess.run([standIn, name], environment: [:], timeoutSeconds: callSecondsMax)
        }
    }

    /// `wg` gets the content of `keyFile` through a pipe, because AppArmor lets it open only files in `/etc/wireguard`.
    private static func attempt(_ words: [String], keyFile: String?) throws -> SubprocessResult {
        // An unreadable file must not become an empty input, which would remove the device's key.
        let script: String = #"key=$(cat -- "$1") && shift && printf '%s\n' "$key" | wg "$@""#
        let program: [String] = keyFile.map { ["sh", "-c", script, "sh", $0] } ?? ["wg"]
        return try Subprocess.attempt(program + words, timeoutSeconds: callSecondsMax)
    }

    @discardableResult private static func run(_ words: [String], keyFile: String? = nil) throws -> String {
        let result: SubprocessResult = try attempt(words, keyFile: keyFile)
        guard result.status != 0 else { return result.output }
        throw WireGuardError(description: "wg \(words.prefix(6).joined(separator: " ")): \(result.output)")
    }
}
