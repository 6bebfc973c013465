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
        let memory = Locked<[String: AutoscalerMemory]>([:])
        let seed = { @Sendable () -> [String] in
            // The history of an earlier term lacks what other leaders have recommended since.
            memory.withLock { $0 = [:] }
            return caches.autoscalers.keys
        }
        autoscalers = Loop("horizontal-pod-autoscaler", setup, seed: seed) { key, leader in
            guard let autoscaler = caches.autoscalers.get(key) else {
                memory.withLock { $0[key] = nil }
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

/// The state that is kept between two reconciliations of an autoscaler.
struct AutoscalerMemory: Sendable {
    /// The recent recommendations and size changes, for the stabilization windows and scaling policies.
    var history = ScalingHistory()
    /// The pod selector of the autoscaler's target in the last reconciliation.
    var selector = LabelSelector.nothing
}

/// One reconciliation of one autoscaler.
private struct AutoscalerRound {
    let autoscaler: JSON
    let settings: AutoscalerSettings
    let caches: Caches
    let memory: Locked<[String: AutoscalerMemory]>
    let leader: ActingLeader
    /// Reads the `scale` subresource of the target.
    let scales: ScaleReader

    /// Reads the target and its metrics, decides, scales the target, and writes the status. The plan is a value that
    /// collects conditions and events, so each step continues with the previous step's copy.
    func run() async -> ReconcileResult {
        var initialPlan = AutoscalerPlan(autoscaler, now: leader.now(), settings)
        let target: ScaleTarget
        do throws(StatusError) { target = try await findTarget() } catch {
            rememberSelector(.nothing)
            return await leader.perform(initialPlan.reportMissingTarget(error.message))
        }
        let metrics = initialPlan.needsMetrics(target) ? await outcomes(target) : .success([])
        let (decided, rescale) = memory.withLock { [initialPlan, key = autoscaler.key] memory in
            var plan = initialPlan
            let rescale = plan.decide(target, metrics, &memory[key, default: AutoscalerMemory()].history)
            return (plan, rescale)
        }
        var plan = decided
        // Without a new size, only the status and the events are written.
        guard let rescale else { return await leader.perform(plan.finish(nil)) }
        var result = await leader.perform(plan.scale(rescale))
        let refusal = result.failures.first?.error
        if refusal == nil {
            memory.withLock { [key = autoscaler.key, now = plan.now] in
                $0[key]?.history.recordScale(from: target.replicas, to: rescale.replicas, now: now)
            }
        }
        result.merge(await leader.perform(plan.finish(rescale, refusal: refusal)))
        return result
    }

    private func rememberSelector(_ selector: LabelSelector) {
        memory.withLock { [key = autoscaler.key] in $0[key, default: AutoscalerMemory()].selector = selector }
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
            try PodSelection.check(pods, of: autoscaler.key, target, others: otherSelectors)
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

    /// The pod selectors of the other autoscalers in the namespace, by key.
    private var otherSelectors: [String: LabelSelector] {
        let (ownKey, prefix) = (autoscaler.key, autoscaler.namespace + "/")
        let selectors = memory.withLock { memory in
            memory.filter { $0.key != ownKey && $0.key.hasPrefix(prefix) }.mapValues(\.selector)
        }
        return selectors.filter { caches.autoscalers.get($0.key) != nil }
    }
}
