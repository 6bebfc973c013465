// `tern master`: runs one master of a cluster in the foreground. It translates the flags into a `MasterConfiguration`,
// starts the `MasterNode`, and stops it on SIGTERM or SIGINT.
import API
import Access
import Admin
import Admission
import ArgumentParser
import CLinux
import Glibc
import Identity
import KVReplica
import KernelNetwork
import LocalHosts
import Logging
import Machine
import Master
import MasterSetup
import Monitoring
import NIOCore
import NIOPosix
import NetHTTP
import NodeSetup
import Operations
import Program
import System

package struct MasterCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "master", abstract: "Run a master: replicated store, API server, scheduler, controllers.")
    @Option(help: "This master's name, as in --initial-cluster.")
    var name: String
    @Option(help: "The data directory.")
    var dataDir: String
    @Option(
        help:
            """
            The cluster's identity: certificate authorities and the service-account key. Generated if the directory is \
            empty. [default: <data-dir>/pki]
            """
    )
    var pkiDir: String?
    @Option(help: "The address by which others reach this master.")
    var advertiseAddress: String
    @Option(help: "Members for bootstrapping: m1=https://10.0.0.1:2380,m2=...")
    var initialCluster: String
    @Option(help: "new: create a cluster from --initial-cluster. existing: only join a cluster, never create one.")
    var initialClusterState = "new"
    @Option(help: "A name that distinguishes this cluster from others; the same on every member.")
    var initialClusterToken = "tern"
    @Option(help: "The address to listen on. [default: all]")
    var bindAddress: String?
    @Option(help: "The API's port.")
    var securePort = 6443
    @Option(help: "The port of the store's etcd interface, the same on every master.")
    var storePort: Int = 2379
    @Option(help: "The port that serves the controllers' metrics; 0: none.")
    var controllerManagerPort = 10257
    @Option(help: "The port that serves the scheduler's metrics; 0: none.")
    var schedulerPort = 10259
    @Option(help: "A port that serves the store's metrics without TLS and credentials, as etcd's 2381 does; 0: none.")
    var storeMetricsPort: UInt16 = 0
    @Flag(help: "For repairs: run no controllers, scheduler, webhooks or policies, and let etcdctl delete objects.")
    var safeMode: Bool = false
    @Option(help: "How long a controller or the scheduler may hang before the master restarts; 0: no limit.")
    var stallTimeout: TimeLength = TimeLength(seconds: 60)
    @OptionGroup(title: "Network") var ranges: ClusterNetworkArguments
    @OptionGroup(title: "Network") var podNetwork: NetworkArguments
    @OptionGroup(title: "Pods") var podLimits: PodLimitArguments
    @Option(help: "How long Events are kept: 24h, or seconds.")
    var eventTtl = TimeLength(seconds: 3600)
    @OptionGroup(title: "Controller") var controllers: ControllerArguments
    @Option(
        help: "Seconds that pods tolerate a node that is not ready, unless they say otherwise. [default: 300]")
    var defaultNotReadyTolerationSeconds: Int64?
    @Option(
        help: """
            Seconds that pods tolerate a node that cannot be reached, unless they say otherwise. Setting this flag \
            stops Tern from replacing pods before their eviction. [default: 300]
            """)
    var defaultUnreachableTolerationSeconds: Int64?
    @Option(
        help: """
            A worker whose certificate expired more than this many days ago needs an administrator's approval to \
            rejoin. [default: no limit; 'tern init' writes 30]
            """)
    var nodeReturnDays: UInt16?
    @Option(help: "Milliseconds between the leader's heartbeats; the same on every master. [default: 50]")
    var heartbeatInterval: Int?
    @Option(help: "Milliseconds without a heartbeat before an election; the same on every master. [default: 150]")
    var electionTimeout: Int?
    @Option(
        help: """
            Refuse all writes but deletions when the objects exceed this many bytes; the smallest value of all masters \
            counts. [default: a quarter of the memory beyond 64 MiB, at most a tenth of the disk beyond 256 MiB, from \
            16 MiB to 2 GiB]
            """)
    var quotaBackendBytes: Int64?
    @Option(help: "An AdmissionConfiguration as kube-apiserver reads it, for Pod Security and EventRateLimit.")
    var admissionControlConfigFile: String?
    @Flag(
        help: """
            Also run a worker on this machine, as a separate process. For masters started by hand; if systemd runs the \
            master, use 'tern init --worker' instead.
            """
    )
    var worker = false
    @Option(parsing: .unconditional, help: "With --worker: flags of 'tern worker', space-separated.")
    var workerOptions = ""
    @Flag(
        inversion: .prefixedNo, exclusivity: .chooseLast, help: "Allow 'tern drill' to inject faults on this machine.")
    var drills: Bool = true

    @OptionGroup(title: "Balancer") var stop: StopArguments
    @OptionGroup(title: "Admission") var admission: AdmissionArguments
    @OptionGroup(title: "Access") var access: AccessArguments
    @OptionGroup(title: "Audit") var audit: AuditArguments
    @OptionGroup(title: "Service account") var serviceAccounts: ServiceAccountArguments
    @OptionGroup(title: "Encryption") var encryption: EncryptionArguments
    @OptionGroup(title: "TLS") var tls: TLSArguments
    @OptionGroup(title: "TLS") var certificates: CertificateArguments
    @OptionGroup(title: "Log and trace") var tracing: TracingArguments
    @OptionGroup(title: "Log and trace") var log: LogArguments

    /// Refuses the flags of Kubernetes' programs that Tern does not have, each with what to do instead.
    package static func refuseKubernetesFlags(_ arguments: [String]) throws {
        let advice: [String] = KubernetesFlags.advice(for: arguments)
        guard advice.isEmpty else { throw CommandFailure(advice.joined(separator: "\n")) }
    }

    package func validate() throws {
        guard (1...Int(Int32.max)).contains(eventTtl.seconds) else {
            throw ValidationError("--event-ttl must be from 1s to 68 years")
        }
        guard ranges.cloudProvider != .static || !ranges.loadBalancerAddresses.isEmpty else {
            throw ValidationError("--cloud-provider static needs --load-balancer-addresses")
        }
        guard quotaBackendBytes ?? .max >= 1 << 20 else {
            throw ValidationError("--quota-backend-bytes must be at least 1048576")
        }
        _ = try network()
        guard ["new", "existing"].contains(initialClusterState) else {
            throw ValidationError("--initial-cluster-state is new or existing")
        }
        guard [securePort, controllerManagerPort, schedulerPort].allSatisfy((0...65535).contains) else {
            throw ValidationError("--secure-port, --controller-manager-port and --scheduler-port are at most 65535")
        }
        guard (1...65535).contains(storePort), storePort != securePort else {
            throw ValidationError("--store-port is from 1 to 65535, and differs from --secure-port")
        }
    }

    private func network() throws -> ClusterNetwork {
        do {
            let network = try ClusterNetwork(
                services: ranges.serviceClusterIpRange, pods: ranges.clusterCidr,
                prefixes: .init(
                    any: ranges.nodeCidrMaskSize, v4: ranges.nodeCidrMaskSizeV4, v6: ranges.nodeCidrMaskSizeV6),
                serviceAddress: ranges.serviceAddress, dnsAddresses: ranges.clusterDns)
            try network.check(advertised: advertiseAddress)
            return network
        } catch { throw ValidationError("\(error)") }
    }

    private func podSecurity() throws -> PodSecurityConfiguration {
        guard let path = admissionControlConfigFile else { return PodSecurityConfiguration() }
        do {
            return try PodSecurityConfiguration(file: try ConfigurationFile.read(path))
        } catch {
            throw ValidationError("--admission-control-config-file \(path): \(error)")
        }
    }

    /// The worker process that `--worker` runs on this master's machine.
    private func colocatedWorker(
        _ configuration: MasterConfiguration, _ members: [InitialMember], _ pki: String, _ logger: Logger
    ) throws -> MasterWorker {
        var cluster = configuration.clusterSettings
        cluster.masters = members.map { "\($0.host.bracketed):\(securePort)" }
        let directory = "\(dataDir)/worker"
        let baseFlags = WorkerService.flags(
            name: try NodeName.normalized(name), address: advertiseAddress, directory: directory, cluster: cluster)
        let extraFlags = workerOptions.split(separator: " ").map(String.init)
        return try MasterWorker(
            directory: directory, flags: baseFlags + ["--identity-dir", pki] + extraFlags, logger: logger)
    }

    /// Logs warnings about settings that will not work as the operator expects.
    private func logWarnings(_ logger: Logger) throws {
        for warning in audit.warnings { logger.warning("\(warning)") }
        if let problem = OutboundProxy.fromEnvironment.problem { logger.warning("\(problem)") }
        if let (trouble, remedy) = try MachineAddress.problem(ofMaster: advertiseAddress) {
            logger.warning("\(trouble): \(remedy)")
        }
    }

    /// The number of threads that serve connections: half of the CPUs, since the store and write planning have threads
    /// of their own.
    private static var threadCount: Int {
        let cpuCount = sysconf(Int32(_SC_NPROCESSORS_ONLN))
        return min(max(2, cpuCount / 2), 16)
    }

    /// Creates the event loops that serve connections. Their priority is between that of the store and that of the
    /// threads which plan writes and build lists. So under overload, health checks and Leases still get through.
    private static func makeEventLoops() -> MultiThreadedEventLoopGroup {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: threadCount)
        for loop in group.makeIterator() { loop.execute { UrgentLoop.raiseThreadPriority(toNiceness: -5) } }
        return group
    }

    private func initialMembers() throws -> (all: [InitialMember], own: InitialMember) {
        guard let members = InitialMember.parse(initialCluster) else {
            throw ValidationError("--initial-cluster is malformed: \(initialCluster)")
        }
        guard let own = members.first(where: { $0.name == name }) else {
            throw ValidationError("--initial-cluster does not name \(name)")
        }
        return (members, own)
    }

    var issuers: [String] { serviceAccounts.ownIssuers(domain: ranges.clusterDomain) }

    /// Applies the flags that describe the cluster, and reads the files that they name.
    private func applySettings(to configuration: inout MasterConfiguration, _ logger: Logger) throws {
        let network = try network()
        configuration.use(network)
        // With IPv6, listens on `::`, which accepts IPv4 connections too.
        configuration.listenHost = bindAddress ?? (network.hasIPv6 ? "::" : "0.0.0.0")
        configuration.clusterDomain = ranges.clusterDomain
        configuration.nodePorts = ranges.serviceNodePortRange.ports
        configuration.eventSeconds = Int64(eventTtl.seconds)
        podNetwork.apply(to: &configuration)
        configuration.hasSeccompDefault = podLimits.seccompDefault
        configuration.podProcessesMax = podLimits.podMaxPids
        try controllers.apply(to: &configuration, logger)
        configuration.notReadyTolerationSeconds = defaultNotReadyTolerationSeconds
        configuration.unreachableTolerationSeconds = defaultUnreachableTolerationSeconds
        (configuration.heartbeatMilliseconds, configuration.electionMilliseconds) = (heartbeatInterval, electionTimeout)
        configuration.nodeReturnDays = nodeReturnDays
        configuration.quotaBytes = quotaBackendBytes
        configuration.stop = stop.settings
        configuration.podSecurity = try podSecurity()
        configuration.tracing = try tracing.settings()
        configuration.serviceAccounts = try serviceAccounts.settings()
        configuration.restart = { ProgramRestart.request() }
        configuration.restartAtOnce = { ProgramRestart.execAtOnce() }
        configuration.stallSeconds = stallTimeout.seconds
        configuration.encryption = encryption.settings
        configuration.access = try access.settings(issuers: issuers)
        configuration.access.audit = try audit.settings()
        try admission.apply(to: &configuration.access, file: admissionControlConfigFile)
        try certificates.apply(to: &configuration.access)
        configuration.tlsRules = try tls.rules()
        if ranges.cloudProvider == .static {
            configuration.cloudAddresses = ranges.loadBalancerAddresses.split(separator: ",").map(String.init)
        }
    }

    private func attachMachine(to configuration: inout MasterConfiguration, _ logger: Logger) throws {
        let orders: OrderService = OrderService(
            role: .master, name: name, dataDirectory: dataDir,
            authorityFile: "\(configuration.identityDirectory)/ca.crt")
        configuration.machine.control = MachineControl(allowsDrills: drills, orders: orders, logger: logger) {
            [cut = configuration.machine.cut] in cut.begin(seconds: $0)
        }
        configuration.machine.flags = try MachineConfig(arguments: RunningConfig.arguments)
        configuration.machine.ownFlags = try MachineConfig(arguments: RunningConfig.ownArguments)
        configuration.machine.isDevelopmentHost = getenv("TERN_DEVELOPMENT") != nil
        configuration.machine.runtimeDirectory = getenv("RUNTIME_DIRECTORY").map { String(cString: $0) }
        configuration.machine.hasAddress = { address in
            do { return try LocalAddresses.all().contains(address) } catch { return nil }
        }
        let own: [String] = [
            "--data-dir", Files.realPath(dataDir) ?? dataDir, "--pki-dir", configuration.identityDirectory,
            "--endpoint", "https://\(advertiseAddress.bracketed):\(storePort)", "--server",
            "\(advertiseAddress.bracketed):\(securePort)"
        ]
        configuration.machine.offsiteTrialCommand =
            [executablePath(), "offsite", "try", "--name=\(configuration.name)"] + own
        configuration.machine.offsiteCommand = [executablePath(), "offsite", "run"] + own
        if configuration.machine.runtimeDirectory != nil, MachineServices.hasSystemd {
            configuration.machine.dailyBackupResult = "/var/lib/tern/last-backup"
        }
        if configuration.machine.runtimeDirectory != nil, KubeadmMachine.isAdopted {
            configuration.machine.wayBackCommand = [executablePath(), "adopt", "check", "--data-dir", own[1]]
        }
    }

    /// `MasterNode.enter` first joins the existing cluster if the store is empty, and calls its closure when an attempt
    /// fails. systemd is then told that the service is ready, so that waiting for other masters does not block the boot.
    private static func start(
        _ configuration: MasterConfiguration, _ group: MultiThreadedEventLoopGroup, _ logger: Logger
    ) async throws -> MasterNode {
        do {
            let master = try await MasterNode.enter(configuration, group: group, logger: logger) {
                SystemdNotifier.ready("waits for the other masters")
            }
            try await master.start()
            return master
        } catch {
            // The kernel's error names no port.
            let taken = try [
                (configuration.apiPort, "--secure-port"), (configuration.etcdPort, "--store-port"),
                (configuration.peerPort, "--initial-cluster")
            ].compactMap { port, flag -> String? in
                guard let holder = try PortHolder(host: configuration.listenHost, port: port), !holder.isOwn else {
                    return nil
                }
                return "\n\(holder.trouble): stop it, or choose another port with \(flag)"
            }
            if taken.isEmpty { throw error }
            throw CommandFailure("\(error)" + taken.joined())
        }
    }

    /// Reads the flags and their files as a start does.
    func check() throws { _ = try settings() }

    /// The configuration without the ports and without access to the machine.
    func settings() throws -> MasterConfiguration {
        var configuration: MasterConfiguration = MasterConfiguration(
            name: name, dataDirectory: dataDir, identityDirectory: pkiDir ?? "\(dataDir)/pki",
            advertiseAddress: advertiseAddress, initialCluster: try initialMembers().all)
        try applySettings(to: &configuration, try log.logger("tern.master"))
        return configuration
    }

    package init() {}

    /// Runs the master until a signal arrives.
    package func run() async throws {
        Signals.installHandlers(exitsImmediately: true)
        SystemdNotifier.prepare()
        tern_tune_allocator()
        try SpareThreads.keep()
        // These threads would start with the first long list, for which no process ID may be left.
        _ = BulkWork.threads
        CrashDelay.install()
        let (members, ownMember) = try initialMembers()
        let pki = pkiDir ?? "\(dataDir)/pki"
        guard initialClusterState == "new" || Files.exists("\(pki)/\(ClusterIdentity.completionMarkerFile)") else {
            throw CommandFailure(
                "\(pki) has no identity, and the cluster exists: run 'tern join --replace ...' with a new command of "
                    + "'tern init' on another master, or copy the directory from there. Without one: "
                    + "tern restore BACKUP"
            )
        }
        for folder in [dataDir, "\(dataDir)/store", pki] { try Files.makeDirectory(folder, mode: 0o700) }
        var configuration = MasterConfiguration(
            name: name, dataDirectory: dataDir, identityDirectory: pki, advertiseAddress: advertiseAddress,
            initialCluster: members)
        configuration.build = ProgramBuild.current
        configuration.clusterToken = initialClusterToken
        configuration.joins = initialClusterState == "existing"
        configuration.apiPort = securePort
        configuration.etcdPort = storePort
        configuration.peerPort = ownMember.port
        configuration.controllerManagerPort = controllerManagerPort
        configuration.schedulerPort = schedulerPort
        configuration.storeMetricsPort = Int(storeMetricsPort)
        configuration.isInSafeMode = safeMode
        let logger = try log.logger("tern.master", buffer: configuration.log)
        try applySettings(to: &configuration, logger)
        try logWarnings(logger)
        try attachMachine(to: &configuration, logger)
        let group = Self.makeEventLoops()
        let master = try await Self.start(configuration, group, logger)
        // From here on, SIGTERM and SIGINT stop the master gracefully instead of ending the process at once.
        Signals.installHandlers()
        SystemdNotifier.ready("takes requests")
        access.watchConfigFiles(master, issuers: issuers, logger)
        try certificates.watchFiles(master, logger)
        let localWorker = worker ? try colocatedWorker(configuration, members, pki, logger) : nil
        let supervision = Task { await localWorker?.keepRunning() }
        ProcessMemory.startPeriodicTrimming(freeBytesMin: 8 << 20)
        await Signals.wait()
        ProgramRestart.notifyStopping()
        logger.info("stopping")
        supervision.cancel()
        async let workerStopped: Void? = localWorker?.stop()
        await master.finishRequests()
        await workerStopped
        await ProgramEnd.after { await master.close() }
    }
}
