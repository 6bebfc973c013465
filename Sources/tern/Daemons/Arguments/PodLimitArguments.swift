// The flags `--seccomp-default` and `--pod-max-pids`. New clusters have both on, and workers of existing clusters keep
// their settings. `tern master` accepts them too, and passes them on to joining workers.
import ArgumentParser

struct PodLimitArguments: ParsableArguments {
    @Flag(
        inversion: .prefixedNo, exclusivity: .chooseLast,
        help: "Containers that name no seccomp profile get RuntimeDefault. Workers that join get the masters' value.")
    var seccompDefault = false
    @Option(
        parsing: .unconditional,
        help: "Maximum processes and threads per pod; -1: unlimited. Workers that join get the masters' value.")
    var podMaxPids: Int64 = -1
}
