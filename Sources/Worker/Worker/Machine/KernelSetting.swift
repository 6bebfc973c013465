// The network sysctls that a node needs, as kube-proxy and other overlay networks set them.
import API
import Glibc
import Logging
import Network

/// A number below `/proc/sys`.
struct KernelSetting {
    var path: String
    init(_ name: String, in folder: String = "/proc/sys") { path = "\(folder)/\(name)" }

    var value: Int? {
        do {
            return Int(try Files.text(path).split(whereSeparator: \.isWhitespace).first ?? "")
        } catch {
            return nil
        }
    }

    /// Sets the value. The file is written in place, because kernel files cannot be replaced.
    func set(_ number: Int) throws(FileError) {
        if value == number { return }
        try Files.set(path, "\(number)\n")
    }
}

package enum NetworkSettings {
    /// A node forwards packets; connections that one side has closed are tracked for an hour, open ones for a day.
    private static let wanted = [
        ("net/ipv4/ip_forward", 1), ("net/netfilter/nf_conntrack_tcp_timeout_established", 86_400),
        ("net/netfilter/nf_conntrack_tcp_timeout_close_wait", 3_600)
    ]
    /// The links to pods are new interfaces. Their addresses must answer at once, and not after the 1 to 2 s in which
    /// the kernel asks whether another machine has them.
    private static let wantedV6 = [("net/ipv6/conf/default/accept_dad", 0), ("net/ipv6/conf/all/forwarding", 1)]

    /// The settings of connection tracking exist only once its module is loaded. On a machine that has just started and
    /// has no firewall, the worker's own rules would load it, after the settings were due. Tests name another folder.
    package static func loadTracking(
        in folder: String = "/proc/sys", _ logger: Logger, run: ([String]) throws -> Void = { try Subprocess.run($0) }
    ) {
        guard KernelSetting("net/netfilter/nf_conntrack_max", in: folder).value == nil else { return }
        do { try run(["modprobe", "nf_conntrack"]) } catch {
            logger.warning("kernel setting: connection tracking is not loaded, and keeps its defaults: \(error)")
        }
    }

    /// A setting that cannot be made (a container without the right) is reported, and the worker continues.
    /// `addresses`: the node's own.
    package static func apply(_ families: [IPFamily], _ addresses: [IPAddress], _ logger: Logger) {
        var settings = wanted
        if families.contains(.v6) { settings += keptRoutes(addresses, logger) + wantedV6 }
        for (name, number) in settings {
            do { try KernelSetting(name).set(number) } catch { logger.warning("kernel setting: \(error)") }
        }
    }

    /// Preserves routes from router advertisements. A machine that enables IPv6 forwarding drops them, including its
    /// default route, unless the interface has `accept_ra` 2. The node's interface gets that setting even before any
    /// advertisement; pods' interfaces never do.
    private static func keptRoutes(_ addresses: [IPAddress], _ logger: Logger) -> [(String, Int)] {
        do {
            return try LocalAddresses.devicesWithRouters(addresses).map { "net/ipv6/conf/\($0)/accept_ra" }
                .filter { KernelSetting($0).value == 1 }.map { ($0, 2) }
        } catch {
            logger.warning("kernel setting: the machine's routers are not known: \(error)")
            return []
        }
    }
}
