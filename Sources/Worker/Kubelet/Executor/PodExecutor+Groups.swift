// Creates and removes pods' cgroups. A cgroup is created before the sandbox, at the path that the runtime's cgroup
// driver expects, and is also removed from the paths of an earlier driver. Calls to systemd are slow, so all of this
// runs on threads that may block.
import API
import CRI
import Logging
import NodeHost
import Pods
import System

extension PodExecutor {
    /// Returns the cgroup layout for a pod: that of `sandbox`, or the current one if the pod has no sandbox yet.
    func groups(of sandbox: Sandbox?) -> PodGroups {
        sandbox.map(groups.places) ?? groups.known ?? PodGroups(root: configuration.cgroupRoot, driver: .cgroupfs)
    }

    func group(of context: PodContext) -> String { groups(of: context.sandbox).path(of: context.pod) }

    /// Creates the pod's cgroup with its limits.
    func makeGroup(_ context: PodContext, _ places: PodGroups) async throws {
        guard configuration.makesPodCgroups else { return }
        var limits = Resources.pod(context.pod, hugePages: node.hugePages)
        if topology.cpus?.hasOwn(context.spec.uid) == true { limits.cpuQuota = 0 }
        limits.processesMax = configuration.podProcessesMax
        let group = places.path(of: context.pod)
        note(try await cgroups.wait(group) { [limits] in try $0.make(group, limits) }, context)
    }

    /// Returns the cgroup layout for a new sandbox. Recreates the pod's cgroup if it was removed, or if its path has
    /// changed since the pod was prepared.
    func placesOfNewSandbox(_ context: PodContext) async throws -> PodGroups {
        let places = try await groups.current()
        if !cgroups.exists(places.path(of: context.pod)) { try await makeGroup(context, places) }
        return places
    }

    /// Removes the pod's cgroup from every path that it could have, under any cgroup driver and QoS class.
    func removeGroups(uid: String) async throws {
        guard configuration.makesPodCgroups else { return }
        for driver in GroupDriver.allCases {
            let places = PodGroups(root: configuration.cgroupRoot, driver: driver)
            for quality in [QualityOfService.guaranteed, .burstable, .bestEffort] {
                let group = places.path(of: quality, uid: uid)
                if let problem = try await cgroups.wait(group, { try $0.remove(group) }).first { throw problem }
            }
        }
    }

    /// Removes the `kubepods` hierarchy of a previously used cgroup driver once its last pod is gone.
    func removeOldGroups() async {
        guard configuration.makesPodCgroups, let known = groups.known else { return }
        for driver in GroupDriver.allCases where driver != known.driver {
            let top = PodGroups(root: configuration.cgroupRoot, driver: driver).top
            guard cgroups.exists(top) else { continue }
            do { try await cgroups.wait(top) { try $0.removeIfUnused(top) } } catch {
                logger.info(
                    "failed to remove the cgroups of the previous cgroup driver", metadata: ["error": "\(error)"])
            }
        }
    }

    /// Sets the CPU weight of the Burstable class as a whole, so that Burstable and BestEffort pods share CPU according
    /// to their requests.
    func shareCPU(burstable milliCPU: Int64) async {
        guard configuration.makesPodCgroups, let places = groups.known,
            !qualityGroups.isShared(burstable: milliCPU, places)
        else { return }
        do {
            let problems = try await cgroups.wait(places.top) { [qualityGroups] _ in
                try qualityGroups.share(burstable: milliCPU, places)
            }
            for problem in problems { logger.debug("a class's cgroup", metadata: ["error": "\(problem)"]) }
        } catch {
            logger.warning("failed to set the CPU shares of the QoS classes", metadata: ["error": "\(error)"])
        }
    }

    func note(_ problems: [FileError], _ context: PodContext) {
        for problem in problems {
            logger.debug("pod cgroup", metadata: ["pod": "\(context.spec.fullName)", "error": "\(problem)"])
        }
    }
}
