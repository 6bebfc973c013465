// The flags with which masters and workers send traces.
import ArgumentParser
import Tracing

/// The options of masters and workers for an OpenTelemetry collector.
struct TracingArguments: ParsableArguments {
    @Option(help: "An OpenTelemetry collector that gets traces (OTLP over HTTP, protobuf): http://HOST:4318.")
    var tracingEndpoint: String?
    @Option(
        help: "The share of requests that are traced, from 0 to 1. A request's traceparent header overrides it.")
    var tracingSamplingRatio = 1.0

    func settings() throws -> TracerSettings? {
        guard let tracingEndpoint else { return nil }
        do { return try TracerSettings(url: tracingEndpoint, share: tracingSamplingRatio) } catch {
            throw ValidationError("--tracing-...: \(error)")
        }
    }
}
