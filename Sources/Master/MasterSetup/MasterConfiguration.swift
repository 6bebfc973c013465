// The validated configuration of one master: its name, data directory, the other members, and the cluster's address
// ranges.
import API
import Admission
import Controllers
import Identity
import KVReplica
import NetHTTP
import NetPKI
import Operations
import ProcessLog
import Raft
import Scheduler
import Tracing

/// Settings of a master.
package struct MasterConfiguration: Sendable {
    package var name: String
    package var dataDirectory: String
    /// The cluster's identity, see `ClusterIdentity`.
    package var identityDirectory: String
    /// The address by which others reach this master.
    package var advertiseAddress: String
    /// The commit that this program reports; nil if it is unknown.
    package var build: ProgramBuild?
    package var listenHost = "0.0.0.0"
    package var apiPort = 6443
    package var peerPort = 2380
    /// The port of the store's etcd v3 interface, which requires mutual TLS with the store's CA; 0 disables it.
    package var etcdPort = 2379
    /// The monitoring ports of kube-controller-manager and kube-scheduler; 0 disables a port.
    package var controllerManagerPort = 0
    package var schedulerPort = 0
    /// The port that serves the store's metrics without TLS and credentials; 0 disables it.
    package var storeMetricsPort: Int = 0
    /// Whether the master runs nothing that acts on stored objects, and lets etcd's clients change them.
    package var isInSafeMode: Bool = false
    package var stop: StopSettings = StopSettings()
    /// Set if the master replaces the kube-apiserver of a test suite.
    package var standIn: StandIn?
    package var machine: MachineHooks = MachineHooks()
    package var initialCluster: [InitialMember]
    /// `--initial-cluster-token`, from which the IDs of the cluster and its first members are derived.
    package var clusterToken = "tern"
    /// The Service CIDR, which contains `serviceAddress` and `dnsAddress`. A dual-stack cluster has two, separated by a
    /// comma, the primary one first. The same applies to `dnsAddress` and `podNetwork`.
    package var serviceNetwork = "10.96.0.0/16"
    /// Whether this master must join an existing cluster and never bootstrap a new one.
    package var joins = false
    /// The cluster IP of the `kubernetes` Service.
    package var serviceAddress = "10.96.0.1"
    /// The cluster IP of the DNS Service.
    package var dnsAddress = "10.96.0.10"
    package var clusterDomain = "cluster.local"
    package var podNetwork = "10.244.0.0/16"
    /// The prefix length of a node's IPv4 pod CIDR; `nodePrefixV6` is that for IPv6.
    package var nodePrefix = 24
    package var nodePrefixV6 = 64
    /// Passed to joining workers: how pod traffic travels between nodes (`vxlan`, `host-gw` or `none`).
    package var overlay = "vxlan"
    /// Passed to joining workers: whether they enforce NetworkPolicies and run the service proxy.
    package var enforcesNetworkPolicies = true
    package var hasProxy = true
    /// Passed to joining workers: whether they encrypt the pods' traffic.
    package var encryptsPodTraffic: Bool = false
    /// Passed to joining workers: whether they drop packets that other machines route to the pods.
    package var shieldsPods: Bool = false
    /// Whether containers get the runtime's seccomp profile unless they name one. Passed to workers that join.
    package var hasSeccompDefault = false
    /// The limit on the processes of one pod; -1 for no limit. Passed to workers that join.
    package var podProcessesMax: Int64 = -1
    package var nodePorts: ClosedRange<Int64> = 30000...32767
    /// How long Events are kept.
    package var eventSeconds: Int64 = 3600
    /// The longest validity of a certificate that is issued for a CertificateSigningRequest.
    package var signingSecondsMax: Int64 = 365 * 86_400
    /// For how many days after the end of its certificate a node returns without an approval; nil for no limit.
    package var nodeReturnDays: UInt16?
    package var nodeLifecycle = NodeLifecycleOptions()
    package var controllers = ControllerSettings()
    package var scheduler = SchedulerConfiguration()
    /// The default `tolerationSeconds` of pods for the `not-ready` and `unreachable` taints. With nil it is 300, and
    /// replicas get a replacement before their eviction.
    package var notReadyTolerationSeconds: Int64?
    package var unreachableTolerationSeconds: Int64?
    /// The store's timings in milliseconds; nil for the defaults.
    package var heartbeatMilliseconds: Int?
    package var electionMilliseconds: Int?
    /// The size of the objects above which the store refuses to grow; nil derives it from the memory.
    package var quotaBytes: Int64?
    /// Defaults and exemptions of Pod Security.
    package var podSecurity = PodSecurityConfiguration()
    /// Authentication, audit, priority and fairness.
    package var access = AccessSettings()
    /// Tokens of service accounts.
    package var serviceAccounts = ServiceAccountSettings()
    /// Stops this process gracefully and starts it again. If nil, the operator has to restart the master.
    package var restart: (@Sendable () -> Void)?
    /// Replaces the process without waiting for anything, because a loop has stalled.
    package var restartAtOnce: (@Sendable () -> Void)?
    /// How long a loop may stand still before that; 0 for no limit.
    package var stallSeconds: Int = 0
    /// Encryption at rest.
    package var encryption = EncryptionSettings()
    /// The TLS versions and cipher suites of all ports of this master.
    package var tlsRules = TLSRules()
    /// The settings for tracing requests; nil disables it.
    package var tracing: TracerSettings?
    /// The last lines of this process's log.
    package var log = LogBuffer()
    /// The static provider's addresses for load balancers; nil if there is no cloud provider.
    package var cloudAddresses: [String]?

    package init(
        name: String, dataDirectory: String, identityDirectory: String, advertiseAddress: String,
        initialCluster: [InitialMember]
    ) {
        self.name = name
        self.dataDirectory = dataDirectory
        self.identityDirectory = identityDirectory
        self.advertiseAddress = advertiseAddress
        self.initialCluster = initialCluster
    }

    /// Copies the validated ranges and addresses into this configuration.
    package mutating func use(_ network: ClusterNetwork) {
        serviceNetwork = network.services.map(\.description).joined(separator: ",")
        serviceAddress = network.serviceAddress
        dnsAddress = network.dnsAddresses.joined(separator: ",")
        podNetwork = network.pods.map(\.range.description).joined(separator: ",")
        for pods in network.pods {
            if pods.family == .v4 { nodePrefix = pods.nodePrefix } else { nodePrefixV6 = pods.nodePrefix }
        }
    }

    package var storeDirectory: String { "\(dataDirectory)/store" }

    /// The settings that joining machines are given; the caller adds the masters.
    package var clusterSettings: ClusterSettings {
        var settings = ClusterSettings()
        settings.clusterToken = clusterToken
        settings.serviceNetwork = serviceNetwork
        settings.serviceAddress = serviceAddress
        settings.dnsAddress = dnsAddress
        settings.clusterDomain = clusterDomain
        settings.podNetwork = podNetwork
        switch podRanges.map(\.family) {
        case [.v4]: settings.nodePrefix = "\(nodePrefix)"
        case [.v6]: settings.nodePrefixV6 = "\(nodePrefixV6)"
        default: (settings.nodePrefixV4, settings.nodePrefixV6) = ("\(nodePrefix)", "\(nodePrefixV6)")
        }
        settings.overlay = overlay
        settings.failover = nodeLifecycle.times
        if etcdPort != 0 { settings.storePort = "\(etcdPort)" }
        settings.networkPolicy = "\(enforcesNetworkPolicies)"
        settings.encryptsPodTraffic = "\(encryptsPodTraffic)"
        settings.shieldsPods = "\(shieldsPods)"
        settings.proxy = "\(hasProxy)"
        settings.seccompDefault = "\(hasSeccompDefault)"
        settings.podProcessesMax = "\(podProcessesMax)"
        if let cloudAddresses {
            (settings.cloudProvider, settings.loadBalancerAddresses) = ("static", cloudAddresses.joined(separator: ","))
        }
        serviceAccounts.export(&settings)
        return settings
    }

    /// The cluster CIDRs from which the nodes' pod CIDRs are allocated, the primary one first.
    package var podRanges: [PodRange] {
        podNetwork.split(separator: ",").map(String.init).compactMap {
            PodRange($0, nodePrefix: $0.contains(":") ? nodePrefixV6 : nodePrefix)
        }
    }

    /// The cluster ID that is derived from the cluster token. A joining master sends it to identify its cluster.
    package var configuredClusterID: UInt64 { fnv64(clusterToken) }

    /// The members of `initialCluster`, with their IDs.
    package var peers: [PeerAddress] {
        initialCluster.map { PeerAddress(id: $0.id(token: clusterToken), name: $0.name, host: $0.host, port: $0.port) }
    }
}
