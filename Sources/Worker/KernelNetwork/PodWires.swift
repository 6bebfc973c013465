// Restores the node's end of its pods' links: the device is up, has the gateway's address and a route to the pod. The
// CNI plugin sets these once, and a network manager may remove them. The runtime's saved CNI results tell what they were.
import API
import System

/// Blocks, and is not thread-safe.
package final class PodWires {
    private struct Wire: Equatable {
        var device: String
        var address: IPAddress
        var gateway: IPAddress
        /// As kubectl takes it: `-n NAMESPACE NAME`.
        var pod: String
        /// The file of the pod's network namespace. A result outlives a reboot, and this file does not.
        var sandbox: String
    }

    private static let resultBytesMax: Int = 1 << 20
    private let results: String
    private let losses: LinkLossMonitor
    /// By the name of the result's file.
    private var wires: [String: [Wire]] = [:]
    /// The devices at the last comparison; nil if that has failed.
    private var devices: Set<UInt32>?
    private var calls: Int = 0
    /// The pods whose device was gone at the last comparison, as `-n NAMESPACE NAME`. Only a new sandbox gets another
    /// device, which would end the containers.
    package private(set) var severedPods: Set<String> = []

    package init(results: String = "/var/lib/cni/results") throws(NetlinkError) {
        self.results = results
        losses = try LinkLossMonitor()
    }

    /// Returns whether something was missing. It reads the kernel's tables after a loss or a change of the pods, and
    /// at every third call, because a route that is replaced gives no sign of a loss.
    package func repair() throws(NetlinkError) -> Bool {
        let before: [String: [Wire]] = wires
        wires = [:]
        for name in Files.names(in: results) where name.hasPrefix("tern-") { wires[name] = before[name] ?? read(name) }
        calls = (calls + 1) % 3
        guard losses.hasLoss(on: devices ?? []) || devices == nil || wires != before || calls == 0 else { return false }
        devices = nil
        let links = try Links()
        let routed: [IPAddress: UInt32] = Dictionary(try links.hostRoutes(.v4) + links.hostRoutes(.v6)) { first, _ in
            first
        }
        let addresses = Dictionary(grouping: try links.interfaceAddresses(), by: \.device)
        var (found, wasDamaged): (Set<UInt32>, Bool) = ([], false)
        severedPods = []
        for wire in wires.values.joined() {
            guard let index = links.index(of: wire.device) else {
                if routed[wire.address] == nil, Files.exists(wire.sandbox) { severedPods.insert(wire.pod) }
                continue
            }
            found.insert(index)
            let hasGateway: Bool = addresses[index]?.contains { $0.address == wire.gateway } == true
            do throws(NetlinkError) {
                if hasGateway, routed[wire.address] == index, try links.isUp(index) { continue }
                try links.setUp(index)
                try links.addAddress(wire.gateway, to: index)
                try links.setRoute(to: wire.address, device: index)
                wasDamaged = true
            } catch {
                // The pod may have ended meanwhile.
                if links.index(of: wire.device) != nil { throw error }
            }
        }
        devices = found
        return wasDamaged
    }

    /// nil while the runtime writes or removes the file.
    private func read(_ name: String) -> [Wire]? {
        let saved: JSON
        do { saved = try JSON.parse(try Files.read("\(results)/\(name)", limit: Self.resultBytesMax)) } catch {
            return nil
        }
        guard saved["networkName"] == "tern", let device = saved["result", "interfaces"]?[0]?["name"]?.string,
            device.hasPrefix("veth")
        else { return [] }
        func argument(_ key: JSON) -> String { saved["cniArgs"]?.elements.first { $0[0] == key }?[1]?.string ?? "" }
        let pod: String = "-n \(argument("K8S_POD_NAMESPACE")) \(argument("K8S_POD_NAME"))"
        let sandbox: String = saved["result", "interfaces"]?[1]?["sandbox"]?.string ?? ""
        return (saved["result", "ips"]?.elements ?? []).compactMap { entry -> Wire? in
            guard let text = entry["address"]?.string, let address = IPAddress(String(text.prefix { $0 != "/" })),
                let gateway = IPAddress(entry["gateway"]?.string ?? "")
            else { return nil }
            return Wire(device: device, address: address, gateway: gateway, pod: pod, sandbox: sandbox)
        }
    }
}
