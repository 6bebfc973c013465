// The network sysctls that a node needs, as kube-proxy and other overlay networks set them.
import API
import Glibc
import KernelNetwork
import Logging
import System

/// An integer sysctl, named by its path below `/proc/sys`.
package struct KernelSetting {
    package var path: String
    package init(_ name: String, in folder: String = "/proc/sys") { path = "\(folder)/\(name)" }

    /// The current value; nil if the kernel has no such setting or it cannot be read.
    package var value: Int? {
        do {
            return Int(try Files.text(path).split(whereSeparator: \.isWhitespace).first ?? "")
        } catch {
            return nil
        }
    }

    /// Sets the value. The file is written in place, because kernel files cannot be replaced.
    package func set(_ number: Int) throws(FileError) {
        if value == number { return }
        // Linux 6.1 reports a short write when it has changed IPv6's forwarding, so the value decides.
        do throws(FileError) { try Files.set(path, "\(number)\n") } catch { if value != number { throw error } }
    }
}

package enum NetworkSettings {
    /// Enables forwarding, and sets the conntrack timeouts: a day for established and an hour for half-closed
    /// connections.
    private static let commonSettings = [
        ("net/ipv4/ip_forward", 1), ("net/netfilter/nf_conntrack_tcp_timeout_established", 86_400),
        ("net/netfilter/nf_conntrack_tcp_timeout_close_wait", 3_600)
    ]
    /// Enables IPv6 forwarding, and disables duplicate address detection on new interfaces, which would delay each new
    /// pod's link by 1 to 2 s.
    private static let ipv6Settings = [("net/ipv6/conf/default/accept_dad", 0), ("net/ipv6/conf/all/forwarding", 1)]

    /// Loads the module `nf_conntrack` if needed, because its sysctls exist only once it is loaded. On a freshly booted
    /// machine without a firewall, the worker's own rules would load it too late. Only tests pass `folder` and `run`.
    package static func loadConntrackModule(
        in folder: String = "/proc/sys", _ logger: Logger, run: ([String]) throws -> Void = { try Subprocess.run($0) }
    ) {
        guard KernelSetting("net/netfilter/nf_conntrack_max", in: folder).value == nil else { return }
        do { try run(["modprobe", "nf_conntrack"]) } catch {
            logger.warning("kernel setting: cannot load nf_conntrack, so its sysctls keep their defaults: \(error)")
        }
    }

    /// Applies the settings. Failures, for example in an unprivileged container, are only logged. `addresses` are the
    /// node's own addresses.
    package static func apply(_ families: [IPFamily], _ addresses: [IPAddress], _ logger: Logger) {
        var settings = commonSettings
        if families.contains(.v6) { settings += routerAdvertisementSettings(addresses, logger) + ipv6Settings }
        for (name, number) in settings {
            do { try KernelSetting(name).set(number) } catch { logger.warning("kernel setting: \(error)") }
        }
    }

    /// The settings that another program has changed since `apply`. Those that this kernel lacks are left out.
    package static func differences(
        _ families: [IPFamily], _ addresses: [IPAddress], _ logger: Logger
    ) -> [SettingDifference] {
        func differing(_ settings: [(String, Int)]) -> [SettingDifference] {
            settings.filter { name, wanted in KernelSetting(name).value.map { $0 != wanted } ?? false }
                .map { name, wanted in SettingDifference(name: name, wanted: wanted) }
        }
        let ipv6 = families.contains(.v6) ? differing(ipv6Settings) : []
        return differing(commonSettings + deviceForwardingSettings(addresses, logger))
            + (ipv6.isEmpty ? [] : differing(routerAdvertisementSettings(addresses, logger)))
            + ipv6
    }

    /// Whether a pod of Tern's own network has a device here.
    package static var hasPodDevices: Bool { deviceNames.contains { $0.hasPrefix("veth") && $0 != TrialPod.device } }

    private static var deviceNames: [String] { Files.names(in: "/proc/sys/net/ipv4/conf") }

    /// IPv4's forwarding can be off on one device while `ip_forward` says 1. Devices that pods do not need stay as they are.
    private static func deviceForwardingSettings(_ addresses: [IPAddress], _ logger: Logger) -> [(String, Int)] {
        func setting(_ device: String) -> String { "net/ipv4/conf/\(device)/forwarding" }
        let closed: [String] = deviceNames.filter { KernelSetting(setting($0)).value == 0 }
        guard !closed.isEmpty, !closed.contains("all") else { return [] }
        var needed: [String] = ["default", Overlay.device]
        do { needed += try LocalAddresses.devicesWithRouters(addresses) } catch {
            logger.warning("kernel setting: cannot list the node's interfaces: \(error)")
        }
        return closed.filter { needed.contains($0) || $0.hasPrefix("veth") }.map { (setting($0), 1) }
    }

    /// Returns the `accept_ra=2` settings that keep routes from router advertisements. Without them, enabling IPv6
    /// forwarding removes those routes, including the default route. They cover the interfaces that have such routes or
    /// one of the node's addresses, but never those of pods.
    private static func routerAdvertisementSettings(_ addresses: [IPAddress], _ logger: Logger) -> [(String, Int)] {
        do {
            return try LocalAddresses.devicesWithRouters(addresses).map { "net/ipv6/conf/\($0)/accept_ra" }
                .filter { KernelSetting($0).value == 1 }.map { ($0, 2) }
        } catch {
            logger.warning("kernel setting: cannot list the interfaces that use router advertisements: \(error)")
            return []
        }
    }
}
