// `POST /checkpoint/{namespace}/{pod}/{container}`: the runtime writes the state of a running container to an archive
// on this node. Many runtimes cannot; their answer is passed on.
import API
import CRI
import NetHTTP
import NodeHost
import Pods
import System

extension KubeletService {
    func serveCheckpoint(
        _ request: HTTPRequest, _ response: HTTPResponseWriter, _ namespace: String, _ pod: String, _ container: String
    ) async {
        guard request.method == "POST" else { return response.plain(405, "405: Method Not Allowed") }
        guard let life = await podState(namespace, pod) else { return response.plain(404, "pod does not exist") }
        guard let containerState = life.containers.first(where: { $0.spec.name == container }) else {
            return response.plain(404, "container \(container) does not exist")
        }
        // Without the parameter, `seconds` is 0, which selects the runtime's default. `?? 0` covers only that case:
        // text that is not a number fails the guard.
        let timeoutText = request.queryAll("timeout").last
        guard let seconds = timeoutText.map({ Int64($0) }) ?? 0 else {
            return response.plain(404, "cannot parse value of timeout parameter")
        }
        func failed(_ reason: String) {
            response.plain(500, "checkpointing of \(namespace)/\(pod)/\(container) failed (\(reason))")
        }
        guard containerState.isRunning, let id = containerState.current?.status.id else {
            return failed("container \(container) not found")
        }
        let folder = executor.configuration.rootDirectory + "/checkpoints"
        let time = TimeText.text(Clock.now())
        let location = "\(folder)/checkpoint-\(pod)_\(namespace)-\(container)-\(time).tar"
        do {
            try Files.makeDirectory(folder, mode: 0o700)
            try await executor.runtime.checkpoint(id, to: location, timeoutSeconds: seconds)
            response.json(200, ["items": [.string(location)]])
        } catch {
            failed((error as? RuntimeError)?.rpcDescription ?? "\(error)")
        }
    }
}
