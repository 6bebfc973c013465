// Resizes a running pod in place. The limits of the pod's cgroup are lifted during the resize, so that the kernel
// rejects no intermediate step. Containers that shrink are updated first, so that their sum never exceeds the
// allocation.
import API
import CRI
import Logging
import NodeHost
import PodStorage
import Pods
import System

extension PodExecutor {
    /// Applies the new resources. `context.pod` already has them; `before` in an update has the old ones, if known.
    func resize(_ updates: [ContainerResize], _ context: PodContext) async -> PodOutcome {
        let group = cgroup(of: context)
        do {
            try records.write(context.spec.uid, PodAllocation(context.pod))
            try checkMemoryUsage(updates, group, limit: Resources.pod(context.pod).memoryLimitBytes)
            if !updates.isEmpty {
                var unlimited = ContainerResources()
                // -1 removes a limit, whereas 0 leaves it unchanged.
                (unlimited.cpuQuota, unlimited.memoryLimitBytes) = (-1, -1)
                try await setCgroupLimits(group, unlimited, context)
            }
            // Set the pod's limits again even if a container's update failed, and only then throw that error.
            let result = await updateContainers(updates)
            try await setCgroupLimits(group, podLimits(context.pod), context)
            try result.get()
        } catch {
            for update in updates { observer.invalidate(update.id) }
            return .resizeFailed(message: (error as? RuntimeError)?.rpcDescription ?? "\(error)")
        }
        await updateSandbox(context)
        var seen: [ObservedContainer] = []
        for update in updates {
            if let container = await self.observeContainer(update.id, context.sandbox?.id ?? "") {
                seen.append(container)
            }
        }
        return .resized(seen)
    }

    /// Reports the pod's new resources to the runtime, for VM runtimes and NRI plugins. An error does not fail the
    /// resize, whose limits are already in place (KEP-1287).
    private func updateSandbox(_ context: PodContext) async {
        guard let id = context.sandbox?.id, let spec = context.pod["spec"] else { return }
        do throws(RuntimeError) {
            try await runtime.updateSandbox(id, resources: Resources.sandbox(spec), overhead: Resources.overhead(spec))
        } catch {
            logger.warning(
                "the runtime refused the new resources of a sandbox",
                metadata: ["pod": "\(context.spec.fullName)", "error": "\(error)"])
        }
    }

    private func updateContainers(_ updates: [ContainerResize]) async -> Result<Void, RuntimeError> {
        do throws(RuntimeError) {
            for update in updates.sorted(by: { Self.memoryGrowth($0) < Self.memoryGrowth($1) }) {
                try await runtime.updateResources(update.id, update.resources)
                observer.invalidate(update.id)
            }
            return .success(())
        } catch { return .failure(error) }
    }

    private func setCgroupLimits(_ group: String, _ resources: ContainerResources, _ context: PodContext) async throws {
        guard configuration.makesPodCgroups else { return }
        logCgroupErrors(try await cgroups.runBlocking(group) { try $0.setLimits(group, resources) }, context)
    }

    /// Returns the limits for the pod's cgroup. An absent limit becomes -1, so that an earlier limit is removed.
    private func podLimits(_ pod: JSON) -> ContainerResources {
        var resources = Resources.pod(pod, hugePages: node.hugePages)
        if resources.cpuQuota == 0 || topology.cpus?.hasExclusiveCPUs(pod.uid) == true { resources.cpuQuota = -1 }
        if resources.memoryLimitBytes == 0 { resources.memoryLimitBytes = -1 }
        return resources
    }

    private static func memoryGrowth(_ update: ContainerResize) -> Int64 {
        update.resources.memoryLimitBytes &- (update.before?.memoryLimitBytes ?? 0)
    }

    /// Throws if a new memory limit is below the current usage, which would make the kernel kill a container. `limit`
    /// is that of the pod's cgroup.
    private func checkMemoryUsage(
        _ updates: [ContainerResize], _ group: String, limit: Int64
    ) throws(ConfigurationError) {
        func measure(_ read: () throws -> Int64?) throws(ConfigurationError) -> Int64? {
            do { return try read() } catch { throw ConfigurationError("the memory usage is unknown: \(error)") }
        }
        var problems: [String] = []
        if configuration.makesPodCgroups, limit > 0, try limit < measure({ try cgroups.memoryLimit(group) }) ?? .max,
            let used = try measure({ try cgroups.usage(group)?.memoryBytes }), used >= limit
        {
            problems.append("attempting to set pod memory limit (\(limit)) below current usage (\(used))")
        }
        for update in updates {
            let limit = update.resources.memoryLimitBytes
            let oldLimit = update.before?.memoryLimitBytes ?? 0
            guard limit > 0, oldLimit <= 0 || limit < oldLimit,
                let used = try measure({ try cgroups.usage(cgroups.group(of: update.id, in: group))?.memoryBytes }),
                used >= limit
            else { continue }
            problems.append(
                "attempting to set container \"\(update.name)\" memory limit (\(limit)) below current usage (\(used))")
        }
        guard !problems.isEmpty else { return }
        let list = problems.count == 1 ? problems[0] : "[\(problems.joined(separator: ", "))]"
        throw ConfigurationError("cannot decrease memory limits: \(list)")
    }
}
