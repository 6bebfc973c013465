// The kubelet's endpoints for resource usage, used by Prometheus and `kubectl top`. The code in `Stats` collects and
// formats the data.
import API
import CRI
import Logging
import NetHTTP
import NodeHost
import PodStorage
import Pods
import System

extension KubeletService {
    func serveMetrics(_ response: HTTPResponseWriter) async {
        let pods = await stats.podsWithVolumes()
        await claims.measure(pods, stats.meter)
        countVolumes(pods)
        let text = metrics.render() + executor.operationMetrics.registry.render()
        response.text(200, text, contentType: MetricsRegistry.contentType)
    }

    private func countVolumes(_ pods: [ClaimMetrics.Pod]) {
        var (desired, ready): ([String: Int], [String: Int]) = ([:], [:])
        for pod in pods {
            for volume in pod.object["spec", "volumes"]?.elements ?? [] {
                desired[PodVolumes.kind(volume), default: 0] += 1
                if pod.volumes[volume["name"]?.string ?? ""] != nil { ready[PodVolumes.kind(volume), default: 0] += 1 }
            }
        }
        executor.operationMetrics.setVolumeCounts(desired: desired, ready: ready)
    }

    /// Serves `/metrics/slis`. It runs the health check first, so that the result is current.
    func serveHealthMetrics(_ response: HTTPResponseWriter) {
        // The time since the last successful poll of the container runtime.
        let silence = loop.polledAt.map { Clock.steady() &- $0 } ?? 0
        health.record("syncloop", of: "healthz", isGood: silence <= RuntimeHealth.pollSilenceMax)
        response.text(200, health.registry.render(), contentType: MetricsRegistry.contentType)
    }

    func serveResourceMetrics(_ response: HTTPResponseWriter) async {
        let text: String
        do throws(RuntimeError) { text = ResourceMetrics.text(try await stats.collect()) } catch {
            logger.info("failed to get container statistics", metadata: ["error": "\(error)"])
            text = ResourceMetrics.scrapeError(isComplete: false)
        }
        response.text(200, text, contentType: MetricsRegistry.contentType)
    }

    func serveContainerMetrics(_ response: HTTPResponseWriter) async {
        do throws(RuntimeError) {
            let text = ContainerMetrics.text(try await stats.collect())
            response.text(200, text, contentType: MetricsRegistry.contentType)
        } catch {
            response.plain(500, error.message)
        }
    }

    func serveSummary(_ response: HTTPResponseWriter) async {
        do throws(RuntimeError) {
            response.json(
                200, StatsSummary.json(try await stats.collect(), nodeName: executor.configuration.nodeName))
        } catch {
            response.plain(500, error.message)
        }
    }
}
