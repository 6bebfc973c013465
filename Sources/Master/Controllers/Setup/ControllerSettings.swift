// The controllers' settings that operators change by kube-controller-manager's flags. The code that parses the flags
// validates them.
import Polling

/// The defaults are those of Kubernetes.
package struct ControllerSettings: Sendable {
    /// `--controllers`.
    package var choice = ControllerChoice()
    /// `--terminated-pod-gc-threshold`.
    package var finishedPodsMax: Int = 12_500
    /// The opposite of `--disable-force-detach-on-timeout`.
    package var detachesOnTimeout: Bool = true
    /// `--legacy-service-account-token-clean-up-period`.
    package var unusedTokenMilliseconds: Int64 = 365 * 86_400_000
    package var autoscaler = AutoscalerSettings()
    package var earlyReplacement: EarlyReplacement = EarlyReplacement()

    package init() {}
}

/// When a replica of a lost node is replaced before its eviction, which Kubernetes never does.
package struct EarlyReplacement: Sendable {
    /// False if the operator has chosen a time with `--default-unreachable-toleration-seconds`.
    let isOn: Bool
    /// The toleration that admission adds. A pod with another one was given it on purpose, and waits for its eviction.
    let defaultTolerationSeconds: Int64

    package init(isOn: Bool = true, defaultTolerationSeconds: Int64 = FailoverTimes.toleration / 1000) {
        (self.isOn, self.defaultTolerationSeconds) = (isOn, defaultTolerationSeconds)
    }
}

/// The flags that begin with `--horizontal-pod-autoscaler-`.
package struct AutoscalerSettings: Sendable {
    package var periodMilliseconds: Int64 = 15_000
    /// The stabilization window for scaling down, unless an autoscaler has its own.
    package var downWindowSeconds: Int64 = 300
    /// By how much the ratio of a metric to its target may differ from 1, unless an autoscaler has its own tolerance.
    package var tolerance: Double = 0.1
    /// For this long after a pod's start, its CPU use counts only once it is ready.
    package var initializationMilliseconds: Int64 = 300_000
    /// A pod that became unready within this time of its start has never been ready.
    package var firstReadinessMilliseconds: Int64 = 30_000

    package init() {}
}
