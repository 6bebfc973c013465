// The HorizontalPodAutoscaler controller. It reconciles each autoscaler periodically, and when its spec changes.

import API
import Synchronization

struct AutoscalerLoops: ControllerArea {
    private let caches: Caches
    private let autoscalers: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        let served = setup.options.served
        let settings: AutoscalerSettings = setup.options.settings.autoscaler
        self.caches = caches
        let memory = Locked(AutoscalerMemory())
        let seed = { @Sendable () -> [String] in
            // The history of an earlier term lacks what other leaders have recommended since.
            memory.withLock { $0 = AutoscalerMemory() }
            return caches.autoscalers.keys
        }
        autoscalers = Loop("horizontal-pod-autoscaler", setup, seed: seed) { key, leader in
            guard let autoscaler = caches.autoscalers.get(key) else {
                memory.withLock { memory in
                    memory.histories[key] = nil
                    memory.selectors.set(nil, of: key)
                }
                return ReconcileResult()
            }
            let round = AutoscalerRound(
                autoscaler: autoscaler, settings: settings, caches: caches, memory: memory, leader: leader,
                scales: ScaleReader(client: leader.client, served: served))
            var result = await round.run()
            result.requeueAfter = settings.periodMilliseconds
            return result
        }
    }

    /// Enqueues an autoscaler only when its spec changes, so that the loop's own writes do not wake it.
    func registerHandlers() {
        caches.autoscalers.onChange { [autoscalers] key, old, new in
            if old?["spec"] != new?["spec"] { autoscalers.enqueue(key) }
        }
    }
}

/// The state that is kept between two reconciliations of each autoscaler.
struct AutoscalerMemory: Sendable {
    /// The recent recommendations and size changes, for the stabilization windows and scaling policies, by key.
    var histories: [String: ScalingHistory] = [:]
    /// The pod selectors of the targets in the last reconciliation.
    var selectors: AutoscalerSelectors = AutoscalerSelectors()
}

/// One reconciliation of one autoscaler.
private struct AutoscalerRound {
    let autoscaler: JSON
    let settings: AutoscalerSettings
    let caches: Caches
    let memory: Locked<AutoscalerMemory>
    let leader: ActingLeader
    /// Reads the `scale` subresource of the target.
    let scales: ScaleReader

    /// Reads the target and its metrics, decides, scales the target, and writes the status. The plan is a value that
    /// collects conditions and events, so each step continues with the previous step's copy.
    func run() async -> ReconcileResult {
        var initialPlan = AutoscalerPlan(autoscaler, now: leader.now(), settings)
        let target: ScaleTarget
        do throws(StatusError) { target = try await findTarget() } catch {
            rememberSelector(nil)
            return await leader.perform(initialPlan.reportMissingTarget(error.message))
        }
        let metrics = initialPlan.needsMetrics(target) ? await outcomes(target) : .success([])
        let (decided, rescale) = memory.withLock { [initialPlan, key = autoscaler.key] memory in
            var plan = initialPlan
            let rescale = plan.decide(target, metrics, &memory.histories[key, default: ScalingHistory()])
            return (plan, rescale)
        }
        var plan = decided
        // Without a new size, only the status and the events are written.
        guard let rescale else { return await leader.perform(plan.finish(nil)) }
        var result = await leader.perform(plan.scale(rescale))
        let refusal = result.failures.first?.error
        if refusal == nil {
            memory.withLock { [key = autoscaler.key, now = plan.now] in
                $0.histories[key]?.recordScale(from: target.replicas, to: rescale.replicas, now: now)
            }
        }
        result.merge(await leader.perform(plan.finish(rescale, refusal: refusal)))
        return result
    }

    private func rememberSelector(_ selector: LabelSelector?) {
        memory.withLock { [key = autoscaler.key] in $0.selectors.set(selector, of: key) }
    }

    private func findTarget() async throws(StatusError) -> ScaleTarget {
        let reference = autoscaler["spec", "scaleTargetRef"] ?? [:]
        return try await scales.target(
            GroupVersionKind(apiVersion: reference.apiVersion, kind: reference.kind),
            namespace: autoscaler.namespace, name: reference["name"]?.string ?? "")
    }

    /// Measures and evaluates each metric of the spec. The result is a failure only if the target's selector is
    /// missing, invalid or shared with another autoscaler; any other error is part of a metric's outcome.
    private func outcomes(_ target: ScaleTarget) async -> Result<[MetricOutcome], SelectorError> {
        let sources = (autoscaler["spec", "metrics"]?.elements ?? []).compactMap { MetricSource($0) }
        // This evaluator without pods only reports a failed list. It is replaced once the pods are known.
        var evaluator = MetricEvaluator(target, pods: [], behavior: autoscaler["spec", "behavior"], now: leader.now())
        do throws(SelectorError) {
            rememberSelector(try PodSelection.selector(of: target))
            let options = ListOptions(labelSelector: target.selector)
            let pods: [JSON]
            do throws(StatusError) {
                pods = try await leader.client.list(.pods, namespace: autoscaler.namespace, options).items
            } catch {
                let text = "unable to get pods while calculating replica count: \(error.message)"
                return .success(sources.map { evaluator.outcome($0, .failure(MetricEvaluator.Failure(message: text))) })
            }
            try PodSelection.check(pods, of: autoscaler.key, target, others: otherSelectors(pods))
            evaluator = MetricEvaluator(
                target, pods: pods, behavior: autoscaler["spec", "behavior"], now: leader.now(), settings)
        } catch {
            return .failure(error)
        }
        var reader = MetricReader(scales, namespace: autoscaler.namespace, target: target)
        var outcomes: [MetricOutcome] = []
        for source in sources { outcomes.append(evaluator.outcome(source, await reader.measure(source))) }
        return .success(outcomes)
    }

    /// The pod selectors of the other autoscalers that may select one of these pods, by key.
    private func otherSelectors(_ pods: [JSON]) -> [String: LabelSelector] {
        let selectors = memory.withLock { $0.selectors.others(than: autoscaler.key, maybeSelecting: pods) }
        return selectors.filter { caches.autoscalers.get($0.key) != nil }
    }
}
