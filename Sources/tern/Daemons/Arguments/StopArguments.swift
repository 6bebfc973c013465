// The flags of `tern master` for masters behind a balancer, with the names and meanings of kube-apiserver.
import ArgumentParser
import MasterSetup
import NIOCore
import Program

struct StopArguments: ParsableArguments {
    @Option(help: "How long a stopping master keeps serving after /readyz has begun to fail; up to 3m.")
    var shutdownDelayDuration: TimeLength = TimeLength(seconds: 0)
    @Flag(help: "While a stopping master finishes its requests, answer new ones with 429 instead of closing the port.")
    var shutdownSendRetryAfter: Bool = false
    @Option(help: "A stopping master ends its watches evenly within this time; up to 1m.")
    var shutdownWatchTerminationGracePeriod: TimeLength = TimeLength(seconds: 0)
    @Option(help: "The chance that a request over HTTP/2 makes its client reconnect; up to 0.02.")
    var goawayChance: Double = 0

    /// With these limits, a stop ends within the time that `tern-master.service` allows.
    func validate() throws {
        guard (0...180_000).contains(shutdownDelayDuration.milliseconds) else {
            throw ValidationError("--shutdown-delay-duration is from 0s to 3m")
        }
        guard (0...60_000).contains(shutdownWatchTerminationGracePeriod.milliseconds) else {
            throw ValidationError("--shutdown-watch-termination-grace-period is from 0s to 1m")
        }
        guard (0...0.02).contains(goawayChance) else { throw ValidationError("--goaway-chance is from 0 to 0.02") }
    }

    var settings: StopSettings {
        var settings = StopSettings()
        settings.delay = .milliseconds(shutdownDelayDuration.milliseconds)
        settings.watchGrace = .milliseconds(shutdownWatchTerminationGracePeriod.milliseconds)
        (settings.sendsRetryAfter, settings.goAwayChance) = (shutdownSendRetryAfter, goawayChance)
        return settings
    }
}
