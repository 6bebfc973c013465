// Fetches an autoscaler's metrics from `metrics.k8s.io` and from the adapters' APIs (`custom.metrics.k8s.io`,
// `external.metrics.k8s.io`). If one API is unavailable, only the metrics that need it fail.

import System
import API

struct MetricReader: Sendable {
    typealias Failure = ReplicaCalculator.Failure
    private static let podMetricsResource = GroupVersionResource("metrics.k8s.io", "v1beta1", "pods")
    private static let customGroup = "custom.metrics.k8s.io"
    /// The supported versions of the custom metrics API, newest first.
    private static let customVersions = ["v1beta2", "v1beta1"]

    /// Supplies the API client, and maps kinds to resources.
    let scales: ScaleReader
    let namespace: String
    let target: ScaleTarget
    /// The cached PodMetrics, which are read once for all resource metrics of an autoscaler.
    private var cachedPodMetrics: Result<[JSON], Failure>?
    /// The served version of the custom metrics API; nil until it is first needed.
    private var customVersion: Result<String, Failure>?

    init(_ scales: ScaleReader, namespace: String, target: ScaleTarget) {
        self.scales = scales
        self.namespace = namespace
        self.target = target
    }

    private var client: any ObjectClient { scales.client }

    mutating func measure(_ source: MetricSource) async -> Result<Measurement, Failure> {
        do throws(Failure) {
            switch source.kind {
            case .resource, .containerResource: return .success(.pods(try await resourceUsage(source)))
            case .pods: return .success(.pods(try await podMetricValues(source)))
            case .object: return .success(.total(try await objectMetricValue(source)))
            case .external: return .success(.total(try await externalMetricValue(source)))
            }
        } catch {
            return .failure(error)
        }
    }

    private mutating func resourceUsage(_ source: MetricSource) async throws(Failure) -> [String: PodUsage] {
        let fetched = if let cachedPodMetrics { cachedPodMetrics } else { await listPodMetrics() }
        cachedPodMetrics = fetched
        do throws(Failure) { return Self.usage(try fetched.get(), source.name, source.container) } catch {
            throw Failure(message: "unable to get metrics for resource \(source.name): \(error.message)")
        }
    }

    private func listPodMetrics() async -> Result<[JSON], Failure> {
        do throws(StatusError) {
            let options = ListOptions(labelSelector: target.selector)
            let items = try await client.list(Self.podMetricsResource, namespace: namespace, options).items
            return items.isEmpty
                ? .failure(Failure(message: "no metrics returned from resource metrics API")) : .success(items)
        } catch {
            let text = "unable to fetch metrics from resource metrics API: \(error.message) (get pods.metrics.k8s.io)"
            return .failure(Failure(message: text))
        }
    }

    /// The usage of each pod. A pod with a container that is not measured is left out.
    /// `measured` are PodMetrics objects. If `container` is "", all containers count.
    static func usage(_ measured: [JSON], _ resource: String, _ container: String) -> [String: PodUsage] {
        var usage: [String: PodUsage] = [:]
        for pod in measured {
            let all = pod["containers"]?.elements ?? []
            let counted = container.isEmpty ? all : all.filter { $0["name"]?.string == container }
            let amounts = counted.compactMap { Quantity($0["usage", resource]) }
            guard !amounts.isEmpty, amounts.count == counted.count else { continue }
            usage[pod.name] = PodUsage(
                amount: amounts.reduce(Quantity.zero, +).milliValue,
                time: Timestamp.milliseconds(pod["timestamp"]?.string ?? "") ?? 0,
                windowMilliseconds: GoDuration.milliseconds(pod["window"]?.string ?? "") ?? 0)
        }
        return usage
    }
}

// Metrics from adapters.
extension MetricReader {
    private mutating func podMetricValues(_ source: MetricSource) async throws(Failure) -> [String: PodUsage] {
        do throws(Failure) {
            // In the custom metrics API, the name `*` stands for all objects that the selector matches.
            let items = try await fetchCustomMetric("pods", "*", source, ["labelSelector": target.selector])
            if items.isEmpty { throw Failure(message: "no metrics returned from custom metrics API") }
            var values: [String: PodUsage] = [:]
            for item in items {
                let name = item["describedObject", "name"]?.string ?? ""
                // The time and window are needed only for CPU samples.
                values[name] = PodUsage(amount: try Self.amount(item), time: 0, windowMilliseconds: 0)
            }
            return values
        } catch {
            throw Failure(message: "unable to get metric \(source.name): \(error.message)")
        }
    }

    private mutating func objectMetricValue(_ source: MetricSource) async throws(Failure) -> Int64 {
        let object = source.source["describedObject"] ?? [:]
        let (kind, name) = (object.kind, object["name"]?.string ?? "")
        do throws(Failure) {
            let items: [JSON]
            if kind == "Namespace" && !object.apiVersion.contains("/") {
                // Ignore the given name, because an autoscaler may read only the metrics of its own namespace.
                items = try await fetchCustomMetric("metrics", source.name, source, [:], isNamespace: true)
            } else {
                let wanted = GroupVersionKind(apiVersion: object.apiVersion, kind: kind)
                guard let resource = scales.resources(of: wanted).first else {
                    throw Failure(
                        message: "unable to fetch metrics from custom metrics API: unable to map kind \(kind) to "
                            + "resource: no matches for kind \(Go.quote(kind)) in group \(Go.quote(wanted.group))")
                }
                items = try await fetchCustomMetric(resource.groupResource, name, source, [:])
            }
            guard let item = items.first, items.count == 1 else {
                throw Failure(
                    message: "unable to fetch metrics from custom metrics API: the custom metrics API server returned "
                        + "\(items.count) results when we asked for exactly one")
            }
            return try Self.amount(item)
        } catch {
            throw Failure(
                message: "unable to get metric \(source.name): \(error.message) on \(kind) \(namespace)/\(name)")
        }
    }

    /// Returns the sum of all series that match the metric's selector.
    private func externalMetricValue(_ source: MetricSource) async throws(Failure) -> Int64 {
        do throws(Failure) {
            let resource = GroupVersionResource("external.metrics.k8s.io", "v1beta1", source.name)
            let options = ListOptions(labelSelector: try Self.selector(source))
            let items: [JSON]
            do throws(StatusError) {
                items = try await client.list(resource, namespace: namespace, options).items
            } catch {
                throw Failure(
                    message: "unable to fetch metrics from external metrics API: \(error.message) "
                        + "(get \(resource.groupResource))")
            }
            if items.isEmpty { throw Failure(message: "no metrics returned from external metrics API") }
            var total: Int128 = 0
            for item in items { total += Int128(try Self.amount(item)) }
            return Int64(clamping: total)
        } catch {
            let metric = "\(namespace)/\(source.name)/\(source.selectorText)"
            throw Failure(message: "unable to get external metric \(metric): \(error.message)")
        }
    }

    /// The values of a metric for one object, or for all that `parameters` select.
    /// With `isNamespace`, `name` is the name of a metric of the namespace itself.
    private mutating func fetchCustomMetric(
        _ resource: String, _ name: String, _ source: MetricSource, _ parameters: [String: String],
        isNamespace: Bool = false
    ) async throws(Failure) -> [JSON] {
        let fetched = if let customVersion { customVersion } else { await findCustomVersion() }
        customVersion = fetched
        let version = try fetched.get()
        var parameters = parameters
        let selector = try Self.selector(source)
        if !selector.isEmpty { parameters["metricLabelSelector"] = selector }
        do throws(StatusError) {
            let list = try await client.get(
                GroupVersionResource(Self.customGroup, version, resource), namespace: namespace, name: name,
                subresource: isNamespace ? nil : source.name, parameters: parameters)
            return list["items"]?.elements ?? []
        } catch {
            throw Failure(message: "unable to fetch metrics from custom metrics API: \(error.message)")
        }
    }

    private func findCustomVersion() async -> Result<String, Failure> {
        var errorMessage = "no custom metrics API (\(Self.customGroup)) registered"
        for version in Self.customVersions {
            do throws(StatusError) {
                _ = try await client.get(.apiServices, namespace: nil, name: "\(version).\(Self.customGroup)")
                return .success(version)
            } catch {
                if !error.isNotFound { errorMessage = error.message }
            }
        }
        return .failure(Failure(message: "unable to fetch metrics from custom metrics API: \(errorMessage)"))
    }

    private static func selector(_ source: MetricSource) throws(Failure) -> String {
        do throws(StatusError) { return try LabelSelector(object: source.source["metric", "selector"]).text } catch {
            throw Failure(message: error.message)
        }
    }

    /// The item's value in thousandths.
    private static func amount(_ item: JSON) throws(Failure) -> Int64 {
        guard let value = Quantity(item["value"]) else {
            throw Failure(message: "the metrics API returned a value that is no quantity: \(item["value"]?.text ?? "")")
        }
        return value.milliValue
    }
}
