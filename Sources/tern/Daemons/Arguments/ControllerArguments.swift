// The flags of `tern master` for its controllers and its scheduler, with the names that kube-controller-manager and
// kube-scheduler have for them.
import ArgumentParser
import Controllers
import Logging
import Machine
import MasterSetup
import Polling
import Program
import Scheduler

struct ControllerArguments: ParsableArguments {
    @Option(
        parsing: .unconditional,
        help: "The controllers to run, comma-separated: NAME runs one, -NAME does not, and * runs all others.")
    var controllers: String = "*"
    @Option(
        name: [.long, .customLong("config")],
        help: "A KubeSchedulerConfiguration: profiles with bin packing, default spreading and weights.")
    var schedulerConfig: String?
    @Option(help: "How many finished pods are kept; 0 keeps all.")
    var terminatedPodGcThreshold: Int = 12_500
    @Option(help: "The longest validity of a certificate for a CertificateSigningRequest, at least 10m.")
    var clusterSigningDuration = TimeLength(seconds: 365 * 86_400)
    @Option(help: "Whether a lost node keeps its volumes until it is marked out of service: true or false.")
    var disableForceDetachOnTimeout: Bool = false
    @Option(
        help: "A generated token Secret becomes invalid when unused for this long, and is deleted after as long again.")
    var legacyServiceAccountTokenCleanUpPeriod = TimeLength(seconds: 365 * 86_400)
    @OptionGroup var nodes: NodeLifecycleArguments
    @OptionGroup var autoscaler: AutoscalerArguments

    func validate() throws {
        _ = try choice()
        guard clusterSigningDuration.seconds >= 600 else {
            throw ValidationError("--cluster-signing-duration must be at least 10m")
        }
        guard legacyServiceAccountTokenCleanUpPeriod.milliseconds >= 1000 else {
            throw ValidationError("--legacy-service-account-token-clean-up-period must be at least 1s")
        }
    }

    private var controllerWords: [String] { controllers.split { $0 == "," || $0 == " " }.map(String.init) }

    private func choice() throws -> ControllerChoice {
        do { return try ControllerChoice(controllerWords) } catch { throw ValidationError("--controllers: \(error)") }
    }

    func apply(to configuration: inout MasterConfiguration, _ logger: Logger) throws {
        configuration.signingSecondsMax = Int64(clusterSigningDuration.seconds)
        configuration.nodeLifecycle = nodes.options
        configuration.controllers.choice = try choice()
        configuration.controllers.finishedPodsMax = terminatedPodGcThreshold > 0 ? terminatedPodGcThreshold : .max
        configuration.controllers.detachesOnTimeout = !disableForceDetachOnTimeout
        configuration.controllers.unusedTokenMilliseconds = legacyServiceAccountTokenCleanUpPeriod.milliseconds
        configuration.controllers.autoscaler = autoscaler.settings
        for name in configuration.controllers.choice.missing { logger.warning("--controllers: Tern has no \(name)") }
        if !controllerWords.contains("*") { logger.warning("--controllers has no *, so only the named ones run") }
        guard let path = schedulerConfig else { return }
        do { configuration.scheduler = try SchedulerConfiguration(file: try ConfigurationFile.read(path)) } catch {
            throw ValidationError("--scheduler-config \(path): \(error)")
        }
        for key in configuration.scheduler.ignoredKeys { logger.warning("\(path): \(key) has no effect in Tern") }
    }
}

struct NodeLifecycleArguments: ParsableArguments {
    @Option(help: "How often the nodes are checked: 5s, or seconds.")
    var nodeMonitorPeriod = TimeLength(seconds: Int32(FailoverTimes.Heartbeat.monitorPeriod / 1000))
    @Option(help: "How long a node may send no heartbeat before it is NotReady: 40s, or seconds.")
    var nodeMonitorGracePeriod = TimeLength(seconds: Int32(FailoverTimes().gracePeriod / 1000))
    @Option(help: "The grace period for a node that has never sent a heartbeat.")
    var nodeStartupGracePeriod = TimeLength(seconds: Int32(FailoverTimes.Heartbeat.startupGracePeriod / 1000))
    @Option(help: "The number of failed nodes per second and zone on which eviction starts.")
    var nodeEvictionRate: Double = 0.1
    @Option(help: "The eviction rate in a large unhealthy zone. In a small unhealthy zone, eviction stops.")
    var secondaryNodeEvictionRate: Double = 0.01
    @Option(help: "A zone is unhealthy when this fraction of its nodes, and at least 3 nodes, have failed.")
    var unhealthyZoneThreshold: Double = 0.55
    @Option(help: "A zone with more nodes than this is large.")
    var largeClusterSizeThreshold: Int = 50

    func validate() throws {
        guard nodeEvictionRate >= 0, secondaryNodeEvictionRate >= 0 else {
            throw ValidationError("--node-eviction-rate and --secondary-node-eviction-rate must be 0 or more")
        }
        guard (0...1).contains(unhealthyZoneThreshold) else {
            throw ValidationError("--unhealthy-zone-threshold must be from 0 to 1")
        }
    }

    var options: NodeLifecycleOptions {
        var options = NodeLifecycleOptions()
        options.monitorPeriodMilliseconds = nodeMonitorPeriod.milliseconds
        options.gracePeriodMilliseconds = nodeMonitorGracePeriod.milliseconds
        options.startupGracePeriodMilliseconds = nodeStartupGracePeriod.milliseconds
        options.evictionsPerSecond = nodeEvictionRate
        options.secondaryEvictionsPerSecond = secondaryNodeEvictionRate
        options.unhealthyZoneThreshold = unhealthyZoneThreshold
        options.largeClusterNodes = largeClusterSizeThreshold
        return options
    }
}

struct AutoscalerArguments: ParsableArguments {
    @Option(help: "How often each HorizontalPodAutoscaler decides, at least 1s.")
    var horizontalPodAutoscalerSyncPeriod = TimeLength(seconds: 15)
    @Option(help: "For how long a higher recommendation prevents scaling down, at most 1h.")
    var horizontalPodAutoscalerDownscaleStabilization = TimeLength(seconds: 300)
    @Option(help: "The fraction by which a metric may miss its target without causing scaling.")
    var horizontalPodAutoscalerTolerance: Double = 0.1
    @Option(help: "For this long after a pod starts, its CPU use counts only if it is ready.")
    var horizontalPodAutoscalerCpuInitializationPeriod = TimeLength(seconds: 300)
    @Option(help: "A pod that became unready within this time of its start counts as never ready.")
    var horizontalPodAutoscalerInitialReadinessDelay = TimeLength(seconds: 30)

    func validate() throws {
        let (flag, settings) = ("--horizontal-pod-autoscaler", settings)
        guard settings.periodMilliseconds >= 1000 else {
            throw ValidationError("\(flag)-sync-period must be at least 1s")
        }
        guard (0...3600).contains(settings.downWindowSeconds) else {
            throw ValidationError("\(flag)-downscale-stabilization must be from 0 to 1h")
        }
        guard settings.tolerance >= 0 else { throw ValidationError("\(flag)-tolerance must be 0 or more") }
    }

    var settings: AutoscalerSettings {
        var settings = AutoscalerSettings()
        settings.periodMilliseconds = horizontalPodAutoscalerSyncPeriod.milliseconds
        settings.downWindowSeconds = Int64(horizontalPodAutoscalerDownscaleStabilization.seconds)
        settings.tolerance = horizontalPodAutoscalerTolerance
        settings.initializationMilliseconds = horizontalPodAutoscalerCpuInitializationPeriod.milliseconds
        settings.firstReadinessMilliseconds = horizontalPodAutoscalerInitialReadinessDelay.milliseconds
        return settings
    }
}
