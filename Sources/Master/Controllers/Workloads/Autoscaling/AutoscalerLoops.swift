// The HorizontalPodAutoscaler controller. It reconciles each autoscaler every 15 seconds, and when its spec changes.

import API
import Synchronization

struct AutoscalerLoops: ControllerArea {
    private static let periodMilliseconds: Int64 = 15_000
    private let caches: Caches
    private let autoscalers: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        let served = setup.options.served
        self.caches = caches
        let memory = Shared<[String: AutoscalerMemory]>([:])
        autoscalers = Loop("horizontal-pod-autoscaler", setup, seed: { caches.autoscalers.keys }) { key, leader in
            guard let autoscaler = caches.autoscalers.get(key) else {
                memory.withLock { $0[key] = nil }
                return Performed()
            }
            let round = AutoscalerRound(
                autoscaler: autoscaler, caches: caches, memory: memory, leader: leader,
                scales: ScaleReader(client: leader.client, served: served))
            var performed = await round.run()
            performed.again = Self.periodMilliseconds
            return performed
        }
    }

    /// Enqueues an autoscaler only when its spec changes, so that the loop's own writes do not wake it.
    func connect() {
        caches.autoscalers.onChange { [autoscalers] key, old, new in
            if old?["spec"] != new?["spec"] { autoscalers.enqueue(key) }
        }
    }
}

/// The state that is kept between two reconciliations of an autoscaler.
struct AutoscalerMemory: Sendable {
    var pace = ScalingPace()
    /// The pod selector of the autoscaler's target in the last reconciliation.
    var selector = LabelSelector.nothing
}

/// One reconciliation of one autoscaler.
private struct AutoscalerRound {
    let autoscaler: JSON
    let caches: Caches
    let memory: Shared<[String: AutoscalerMemory]>
    let leader: ActingLeader
    let scales: ScaleReader

    func run() async -> Performed {
        var first = AutoscalerPlan(autoscaler, now: leader.now())
        let target: ScaleTarget
        do throws(StatusError) { target = try await findTarget() } catch {
            remember(.nothing)
            return await leader.perform(first.withoutTarget(error.message))
        }
        let metrics = first.needsMetrics(target) ? await outcomes(target) : .success([])
        let (decided, rescale) = memory.withLock { [first, key = autoscaler.key] memory in
            var plan = first
            let rescale = plan.decide(target, metrics, &memory[key, default: AutoscalerMemory()].pace)
            return (plan, rescale)
        }
        var plan = decided
        guard let rescale else { return await leader.perform(plan.finish(nil)) }
        var performed = await leader.perform(plan.scale(rescale))
        let refusal = performed.failures.first?.error
        if refusal == nil {
            memory.withLock { [key = autoscaler.key, now = plan.now] in
                $0[key]?.pace.scaled(from: target.replicas, to: rescale.replicas, now: now)
            }
        }
        performed.merge(await leader.perform(plan.finish(rescale, refusal: refusal)))
        return performed
    }

    private func remember(_ selector: LabelSelector) {
        memory.withLock { [key = autoscaler.key] in $0[key, default: AutoscalerMemory()].selector = selector }
    }

    private func findTarget() async throws(StatusError) -> ScaleTarget {
        let reference = autoscaler["spec", "scaleTargetRef"] ?? [:]
        return try await scales.target(
            GroupVersionKind(apiVersion: reference.apiVersion, kind: reference.kind),
            namespace: autoscaler.namespace, name: reference["name"]?.string ?? "")
    }

    private func outcomes(_ target: ScaleTarget) async -> Result<[MetricOutcome], SelectionFault> {
        let sources = (autoscaler["spec", "metrics"]?.elements ?? []).compactMap { MetricSource($0) }
        var judge = MetricEvaluator(target, pods: [], behavior: autoscaler["spec", "behavior"], now: leader.now())
        do throws(SelectionFault) {
            remember(try PodSelection.selector(of: target))
            let options = ListOptions(labelSelector: target.selector)
            let pods: [JSON]
            do throws(StatusError) {
                pods = try await leader.client.list(.pods, namespace: autoscaler.namespace, options).items
            } catch {
                let text = "unable to get pods while calculating replica count: \(error.message)"
                return .success(sources.map { judge.outcome($0, .failure(MetricEvaluator.Failure(message: text))) })
            }
            try PodSelection.check(pods, of: autoscaler.key, target, others: otherSelectors)
            judge = MetricEvaluator(target, pods: pods, behavior: autoscaler["spec", "behavior"], now: leader.now())
        } catch {
            return .failure(error)
        }
        var reader = MetricReader(scales, namespace: autoscaler.namespace, target: target)
        var outcomes: [MetricOutcome] = []
        for source in sources { outcomes.append(judge.outcome(source, await reader.measure(source))) }
        return .success(outcomes)
    }

    /// The pod selectors of the other autoscalers in the namespace, by key.
    private var otherSelectors: [String: LabelSelector] {
        let (own, prefix) = (autoscaler.key, autoscaler.namespace + "/")
        let known = memory.withLock { memory in
            memory.filter { $0.key != own && $0.key.hasPrefix(prefix) }.mapValues(\.selector)
        }
        return known.filter { caches.autoscalers.get($0.key) != nil }
    }
}
