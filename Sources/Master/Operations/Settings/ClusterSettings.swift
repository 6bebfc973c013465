// The settings that all machines of a cluster share: address ranges, addresses of Services, the masters. A master sends
// them to machines that join, and to workers, which thereby learn about new and removed masters. No I/O.
import API
import Polling

package struct ClusterSettings: Hashable, Sendable {
    /// The path at which masters serve these settings to nodes and administrators.
    package static let path = "/tern/settings"
    /// `host:port` of each master's API.
    package var masters: [String] = []
    package var clusterToken = "tern"
    package var serviceNetwork = "10.96.0.0/16"
    package var serviceAddress = "10.96.0.1"
    package var dnsAddress = "10.96.0.10"
    package var clusterDomain = "cluster.local"
    package var podNetwork = "10.244.0.0/16"
    /// The prefix length of a node's pod range in an IPv4-only cluster. Other clusters use the next two fields.
    package var nodePrefix = "24"
    package var nodePrefixV4 = "24"
    package var nodePrefixV6 = "64"
    /// How packets travel between workers.
    package var overlay = "vxlan"
    /// Either `true` or `false`, like `proxy` and `seccompDefault`. On the command line these three are switches
    /// without a value.
    package var networkPolicy = "true"
    package var proxy = "true"
    package var seccompDefault = "false"
    /// A switch too.
    package var encryptsPodTraffic: String = "false"
    /// A switch too.
    package var shieldsPods: String = "false"
    package var podProcessesMax = "-1"
    /// The service account settings: comma-separated lists and a URL. Empty values select the defaults.
    package var serviceAccountIssuer = ""
    package var apiAudiences = ""
    package var jwksURI = ""
    /// Whether pod tokens get an extended lifetime: `true` or `false`.
    package var extendsTokens = "true"
    /// The cloud provider. All masters need the same setting, because any of them may become the leader and run the
    /// load balancer controller.
    package var cloudProvider = "none"
    package var loadBalancerAddresses = ""
    /// The port on which every master serves etcd's client API.
    package var storePort: String = "2379"
    /// Workers derive times of their own from these.
    package var failover: FailoverTimes = FailoverTimes()
    /// The other flags of the answering master's own command line that all masters should share. Nodes do not get them.
    package private(set) var furtherFlags: MachineConfig = MachineConfig()

    package init() {}

    /// Each flag's name, with the field that holds its value.
    private static let flagFields: [(String, any WritableKeyPath<Self, String> & Sendable)] = [
        ("initial-cluster-token", \.clusterToken), ("service-cluster-ip-range", \.serviceNetwork),
        ("service-address", \.serviceAddress), ("cluster-dns", \.dnsAddress), ("cluster-domain", \.clusterDomain),
        ("cluster-cidr", \.podNetwork), ("node-cidr-mask-size", \.nodePrefix),
        ("node-cidr-mask-size-ipv4", \.nodePrefixV4), ("node-cidr-mask-size-ipv6", \.nodePrefixV6),
        ("overlay", \.overlay), ("network-policy", \.networkPolicy), ("proxy", \.proxy),
        ("seccomp-default", \.seccompDefault), ("pod-max-pids", \.podProcessesMax),
        ("service-account-issuer", \.serviceAccountIssuer), ("api-audiences", \.apiAudiences),
        ("service-account-jwks-uri", \.jwksURI), ("service-account-extend-token-expiration", \.extendsTokens),
        ("cloud-provider", \.cloudProvider), ("load-balancer-addresses", \.loadBalancerAddresses),
        ("store-port", \.storePort), (MachineConfig.encryptionFlag, \.encryptsPodTraffic),
        ("shield-pods", \.shieldsPods)
    ]
    private static let workerFlagNames: Set<String> = [
        "service-address", "cluster-dns", "cluster-domain", "cluster-cidr", "overlay", "network-policy", "proxy",
        "seccomp-default", "pod-max-pids", MachineConfig.encryptionFlag, "shield-pods"
    ]

    /// The flags without a value: `--name` or `--no-name`.
    private static let switches: Set<String> = [
        "network-policy", "proxy", "seccomp-default", MachineConfig.encryptionFlag, "shield-pods"
    ]
    /// The flags that need not be the same on all workers.
    private static let overridableFlagNames: Set<String> = ["seccomp-default", "pod-max-pids"]

    /// The flags in which masters may differ.
    private static let ownMasterFlagNames: Set<String> = [
        "name", "data-dir", "pki-dir", "advertise-address", "bind-address", "initial-cluster", "initial-cluster-state",
        "log-level", "worker", "worker-options", "safe-mode", "drills", "quota-backend-bytes",
        "accept-unreadable-values",
        "tracing-endpoint", "tracing-sampling-ratio"
    ]

    /// Those of a master's flags that all masters should share, and that no field holds. An empty value is the default.
    private static func further(among given: MachineConfig) -> [MachineConfig.Flag] {
        let known = ownMasterFlagNames.union(flagFields.map(\.0))
        return given.flags.filter { !known.contains($0.name) && $0.value?.isEmpty != true }
    }

    /// Offers a master's own flags to the masters that join.
    package mutating func share(_ own: MachineConfig) { furtherFlags.flags = Self.further(among: own) }

    /// The further flags for a joining master, without those of which `given` has its own value.
    package func furtherFlags(beside given: [String]) -> [String] {
        let names = Set(given.filter { $0.hasPrefix("--") }.map(MachineConfig.name))
        return furtherFlags.flags.filter { !names.contains($0.name) }.map(\.argument)
    }

    /// The flags that all masters should share, each with its value. These settings replace the flags that they come
    /// from, because a joining master spells out their defaults. A path may differ, so only its presence counts.
    package func sharedFlags(beside given: MachineConfig) -> [String: String] {
        var flags: [String: String] = [:]
        for flag in Self.further(among: given) {
            flags["--\(flag.name)", default: ""] += flag.value?.hasPrefix("/") == true ? "/" : flag.argument
        }
        for (name, path) in Self.flagFields where self[keyPath: path] != ClusterSettings()[keyPath: path] {
            flags["--\(name)"] = self[keyPath: path]
        }
        return flags
    }

    /// Parses a master's settings. Fields that a master of another version does not send get their defaults.
    package init(_ tree: JSON) {
        masters = tree["masters"]?.elements.compactMap(\.string) ?? []
        for (name, path) in Self.flagFields { if let text = tree["flags", name]?.string { self[keyPath: path] = text } }
        failover = FailoverTimes(announced: tree[FailoverTimes.settingsKey]?.int)
        furtherFlags.flags = (tree["args"]?.elements ?? []).map {
            MachineConfig.Flag(spelling: $0["name"]?.string ?? "", value: $0["value"]?.string)
        }
    }

    package var tree: JSON {
        let flags = Self.flagFields.map { JSONObject.Member(key: $0, value: .string(self[keyPath: $1])) }
        var tree: JSON = [
            "masters": .array(masters.map { .string($0) }), "flags": .object(JSONObject(uniqueMembers: flags))
        ]
        tree[FailoverTimes.settingsKey] = .int(failover.gracePeriod)
        if !furtherFlags.flags.isEmpty { tree["args"] = furtherFlags.tree["items"] }
        return tree
    }

    /// Flags of `tern master` that differ from the defaults.
    package var masterFlags: [String] { flags { _ in true } }
    /// Flags of `tern worker` that differ from the defaults.
    package var workerFlags: [String] { workerFlags(without: []) }

    /// The flags for a worker. `operatorFlags` names the flags that its operator set, which override the cluster's
    /// recommendations.
    package func workerFlags(without operatorFlags: Set<String>) -> [String] {
        let overridden = Self.overridableFlagNames.intersection(operatorFlags)
        return flags { Self.workerFlagNames.contains($0) && !overridden.contains($0) }
    }

    /// The command-line arguments for the included settings that differ from their defaults.
    private func flags(_ isIncluded: (String) -> Bool) -> [String] {
        let defaults = Self()
        return Self.flagFields
            .filter { name, path in isIncluded(name) && self[keyPath: path] != defaults[keyPath: path] }
            .flatMap { name, path in
                let value = self[keyPath: path]
                guard Self.switches.contains(name) else { return ["--\(name)", value] }
                return [value == "true" ? "--\(name)" : "--no-\(name)"]
            }
    }
}
