// The kubelet's `/containerLogs` endpoint: finds the requested container attempt and streams its log file. The errors
// for containers without a log match Kubernetes', because kubectl shows them. The file is closed when the client
// disconnects.
import API
import CRI
import NetHTTP
import NodeHost
import Pods
import ProcessLog
import System

extension KubeletService {
    func serveLogs(
        _ request: HTTPRequest, _ response: HTTPResponseWriter, _ namespace: String, _ pod: String, _ container: String
    ) async {
        // Tern's built-in components appear as pods but have no containers. Their logs are the worker's own.
        if let componentLogs = executor.configuration.ownLogs, let component = componentLogs.component(of: request.path)
        {
            return await componentLogs.serve(component, request, response)
        }
        guard let life = await podState(namespace, pod) else {
            return response.plain(404, "pod \"\(pod)\" does not exist")
        }
        guard let containerState = life.containers.first(where: { $0.spec.name == container }) else {
            return response.plain(404, "container \"\(container)\" not found in pod \"\(pod)\"")
        }
        let options: LogOptions
        do throws(LogOptionsError) { options = try LogOptions(request, now: Clock.now()) } catch {
            return response.plain(400, error.message)
        }
        let attempt = options.previous ? life.lastAttempt(of: containerState) : containerState.current?.status
        guard let status = attempt, !status.logPath.isEmpty, status.state != .created else {
            if options.previous {
                return response.plain(400, "previous terminated container \"\(container)\" in pod \"\(pod)\" not found")
            }
            let reason = life.waitingReason(containerState)
            return response.plain(400, "container \"\(container)\" in pod \"\(pod)\" is waiting to start: \(reason)")
        }
        let id = status.id
        // The closure says whether this attempt still runs, which decides when following ends. A kubelet that stops
        // does not know that, so it follows on until its server cuts the stream, which the client sees as an error.
        let streamer = LogStreamer(path: status.logPath, of: id, options: options) { [loop] in
            await loop.query { pods in
                pods.uids.contains { uid in
                    pods.life(uid)?.containers.contains { $0.current?.status.id == id && $0.isRunning } ?? false
                }
            } ?? true
        }
        await streamer.run(response)
    }
}

extension PodLife {
    /// Returns why a container has not started, as the error for a log request words it.
    func waitingReason(_ life: ContainerLife) -> String {
        // The nil is the previously written status, which is not needed here.
        let waiting = containerStatus(life, nil)["state", "waiting"]
        guard let reason = waiting?["reason"]?.string else { return "ContainerCreating" }
        let isPullFailing = reason == "ErrImagePull" || reason == "ImagePullBackOff"
        return isPullFailing ? "trying and failing to pull image" : reason
    }
}
