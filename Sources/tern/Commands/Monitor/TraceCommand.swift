// `tern trace pod`: shows the steps of a pod's creation with their times, and why the pod is stuck. A master assembles
// the trace; this command prints it.
import API
import ArgumentParser
import NetHTTP
import Operations
import Tracing

struct TraceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "trace", abstract: "Show step by step what the cluster did, and how long it took.",
        subcommands: [Pod.self])

    struct Pod: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "pod", abstract: "The creation of a pod: client, API server, store, scheduler, kubelet.",
            discussion: """
                AFTER counts from the first step. A time with ~ is known to the second only: it comes from the pod or \
                its events. When the pod is stuck, the last lines name the cause and a command that helps.
                """)
        enum Format: String, ExpressibleByArgument, CaseIterable { case text, json }
        @Argument(help: "The pod's name.") var name: String
        @Option(name: [.short, .long], help: "Its namespace. [default: the one of the context]")
        var namespace: String?
        @Option(name: [.short, .customLong("output")], help: "text or json.") var output = Format.text
        @OptionGroup var cluster: UserClusterArguments

        func run() async throws {
            let connection = try cluster.open()
            let podPath = [namespace ?? connection.namespace, name].map { percentEncode($0) }.joined(separator: "/")
            // For a development cluster, replaces the systemd command that the master suggests as a remedy.
            let trace = PodTrace.adapted(
                try await connection.read("/dashboard/pods/\(podPath)"), to: try cluster.clusterKind())
            await connection.http.shutdown()
            switch output {
            case .json: printLine(trace.text)
            case .text: for line in PodTraceTable.lines(trace) { printLine(line) }
            }
        }
    }
}

/// The options of masters and workers for an OpenTelemetry collector.
struct TracingArguments: ParsableArguments {
    @Option(help: "An OpenTelemetry collector that gets traces (OTLP over HTTP, protobuf): http://HOST:4318.")
    var tracingEndpoint: String?
    @Option(
        help: "The share of requests that are traced, from 0 to 1; a client's own traceparent header decides first.")
    var tracingSamplingRatio = 1.0

    func settings() throws -> TracerSettings? {
        guard let tracingEndpoint else { return nil }
        do { return try TracerSettings(url: tracingEndpoint, share: tracingSamplingRatio) } catch {
            throw ValidationError("--tracing-...: \(error)")
        }
    }
}
