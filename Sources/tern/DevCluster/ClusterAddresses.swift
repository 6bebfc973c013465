// The addresses of a development cluster, for one or both families. The families are chosen at the first start and kept
// in a file, so that every command finds the same ones.
import API
import Program
import System

/// The address families of a cluster, the primary one first, and its ranges.
package struct ClusterAddresses: Hashable {
    var families: [IPFamily]

    /// Reads `IPv4`, `IPv6`, `IPv4,IPv6` or `IPv6,IPv4`.
    init?(_ text: String) {
        let names = text.split(separator: ",", omittingEmptySubsequences: false)
        let parsed = names.compactMap { name in
            IPFamily.allCases.first { $0.rawValue.lowercased() == name.lowercased() }
        }
        guard parsed.count == names.count, Set(parsed).count == parsed.count else { return nil }
        families = parsed
    }

    private init(families: [IPFamily]) { self.families = families }

    /// The IP families that this file records; only IPv4 if there is no such file.
    package static func saved(in file: String) -> ClusterAddresses {
        let text = Result(catching: { try Files.text(file) }).success ?? ""
        return ClusterAddresses(String(text.prefix { $0 != "\n" })) ?? ClusterAddresses(families: [.v4])
    }

    package var text: String { families.map(\.rawValue).joined(separator: ",") }

    /// Picks the text for each of the cluster's IP families, and joins the texts with commas.
    private func perFamily(_ v4: String, _ v6: String) -> String {
        families.map { $0 == .v4 ? v4 : v6 }.joined(separator: ",")
    }

    /// The addresses of a host on the switch's network, one per IP family. `number` is the last part of each address.
    func hostAddresses(_ number: Int) -> [String] {
        families.map { $0 == .v4 ? "10.89.0.\(number)" : "fd00:10:89::\(number)" }
    }

    /// The prefix length of the switch's network.
    static func prefixLength(of address: String) -> Int { address.contains(":") ? 64 : 24 }

    /// The addresses for Services of type LoadBalancer; the workers' proxies answer for them.
    var loadBalancers: String { perFamily("10.89.0.100-10.89.0.199", "fd00:10:89::100-fd00:10:89::199") }
    private var serviceRanges: String { perFamily("10.96.0.0/16", "fd00:10:96::/112") }
    private var podRanges: String { perFamily("10.244.0.0/16", "fd00:10:244::/56") }
    private var dnsAddresses: String { perFamily("10.96.0.10", "fd00:10:96::a") }
    private var apiAddress: String { families[0] == .v4 ? "10.96.0.1" : "fd00:10:96::1" }

    /// Flags that differ from the defaults, which are those of a cluster with IPv4 alone.
    package var masterFlags: [String] {
        families == [.v4]
            ? []
            : ["--cluster-cidr", podRanges, "--service-cluster-ip-range", serviceRanges, "--cluster-dns", dnsAddresses]
    }

    var workerFlags: [String] {
        families == [.v4]
            ? [] : ["--cluster-cidr", podRanges, "--service-address", apiAddress, "--cluster-dns", dnsAddresses]
    }

    /// The value of `NO_PROXY`: the ranges that containerd's pulls reach without the gateway's proxy.
    var noProxy: String {
        families.map {
            $0 == .v4
                ? "127.0.0.0/8,localhost,10.89.0.0/24,10.96.0.0/16,10.244.0.0/16"
                : "::1/128,localhost,fd00:10:89::/64,fd00:10:96::/112,fd00:10:244::/56"
        }.joined(separator: ",") + ",.svc,.cluster.local"
    }
}
