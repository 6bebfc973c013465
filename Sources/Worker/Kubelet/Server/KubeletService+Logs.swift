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
        if let own = executor.configuration.ownLogs, let component = own.component(of: request.path) {
            return await own.serve(component, request, response)
        }
        guard let life = await life(namespace, pod) else {
            return response.plain(404, "pod \"\(pod)\" does not exist")
        }
        guard let found = life.containers.first(where: { $0.spec.name == container }) else {
            return response.plain(404, "container \"\(container)\" not found in pod \"\(pod)\"")
        }
        let options: LogOptions
        do throws(LogOptionsError) { options = try LogOptions(request, now: Clock.now()) } catch {
            return response.plain(400, error.message)
        }
        let attempt = options.previous ? life.lastAttempt(of: found) : found.current?.status
        guard let status = attempt, !status.logPath.isEmpty, status.state != .created else {
            if options.previous {
                return response.plain(400, "previous terminated container \"\(container)\" in pod \"\(pod)\" not found")
            }
            let why = life.waitingReason(found)
            return response.plain(400, "container \"\(container)\" in pod \"\(pod)\" is waiting to start: \(why)")
        }
        let id = status.id
        let streamer = LogStreamer(path: status.logPath, of: id, options: options) { [loop] in
            await loop.ask { pods in
                pods.uids.contains { uid in
                    pods.life(uid)?.containers.contains { $0.current?.status.id == id && $0.isRunning } ?? false
                }
            } ?? false
        }
        await streamer.run(response)
    }
}

extension PodLife {
    func waitingReason(_ life: ContainerLife) -> String {
        let waiting = containerStatus(life, nil)["state", "waiting"]
        guard let reason = waiting?["reason"]?.string else { return "ContainerCreating" }
        guard reason != "ContainerCreating" && reason != "PodInitializing" else { return reason }
        return ["trying and failing to pull image": ["ErrImagePull", "ImagePullBackOff"]].first {
            $0.value.contains(reason)
        }?.key ?? reason
    }
}
