// Requests to a Service by its name, from a pod on each worker. Traffic between pods needs no master: while only
// masters are faulted, no request may fail. The pods write to their logs, whose lines have times; these are read from
// the workers' disks, since a worker that is down cannot be asked.
import Drill
import API
import APIClient
import ChaosCore
import Synchronization
import System

final class Requests: Workload {
    static let name = "requests"
    private static let requestsPerLine = 20
    private let site: WorkSite
    private let client: RESTClient
    /// `read`: the bytes of each log that are counted.
    private let state = Mutex((checker: RequestChecker(), read: [String: Int]()))
    private var namespace: String { WorkSite.namespace }

    init(_ site: WorkSite) throws {
        self.site = site
        client = try site.cluster.client()
    }

    private static func podName(_ worker: String) -> String { "traffic-\(worker)" }

    func prepare() async throws {
        try await Deployments.prepareWeb(client)
        for worker in site.cluster.workers {
            try await client.deleteIfThere(.pods, namespace: namespace, name: Self.podName(worker))
            _ = try await client.create(.pods, namespace: namespace, pod(on: worker))
        }
        for worker in site.cluster.workers { try await waitForPod(worker) }
    }

    private func waitForPod(_ worker: String) async throws {
        for _ in 0..<600 {
            let pod = try await client.get(.pods, namespace: namespace, name: Self.podName(worker))
            if pod["status", "phase"]?.string == "Running" { return }
            try await Task.sleep(for: .milliseconds(100))
        }
        throw ChaosError("the pod \(Self.podName(worker)) does not run")
    }

    func run() async {}

    /// Reads what is new: the logs of containers that ended go when later ones end.
    func settle() async {
        let strikes = site.journal.strikes
        for worker in site.cluster.workers {
            let pods = "\(site.cluster.folder)/.tern/\(worker)/pods"
            for pod in Files.names(in: pods) where pod.hasPrefix("\(namespace)_\(Self.podName(worker))_") {
                let folder = "\(pods)/\(pod)/traffic"
                for file in Files.names(in: folder) where file.hasSuffix(".log") {
                    read("\(folder)/\(file)", of: worker, strikes)
                }
            }
        }
    }

    func check() async throws -> [Check] {
        await settle()
        let now = site.journal.now
        return state.withLock { state in
            state.checker.end(at: now)
            return [
                Check(
                    name: "requests",
                    summary: "\(state.checker.requests) requests to a service, "
                        + "\(state.checker.excused) failed with their worker", findings: state.checker.findings)
            ]
        }
    }

    /// Lines as the runtime writes them: time, stream, mark, text. The last one may not be whole yet.
    private func read(_ path: String, of worker: String, _ strikes: [Strike]) {
        // A log may go while it is looked for; what it had was read after the last fault.
        guard case .success(let bytes) = Result(catching: { try Files.read(path) }) else { return }
        state.withLock { state in
            let new = bytes.dropFirst(state.read[path] ?? 0)
            guard let end = new.lastIndex(of: UInt8(ascii: "\n")) else { return }
            state.read[path] = end + 1
            for line in new[..<end].split(separator: UInt8(ascii: "\n")) {
                let words = String(decoding: line, as: UTF8.self).split(separator: " ", maxSplits: 4)
                guard words.count >= 4, let time = Timestamp.parse(String(words[0])) else { continue }
                let moment = site.journal.moment(time)
                // Logs of pods from earlier runs may still be there.
                guard moment >= 0 else { continue }
                if words[3] == "ok" { state.checker.add(requests: Self.requestsPerLine) }
                if words[3] == "bad" {
                    let reason = words.count > 4 ? String(words[4].prefix(200)) : "no reason"
                    state.checker.fail("client on \(worker)", reason, strikes, at: moment)
                }
            }
        }
    }

    private func pod(on worker: String) -> JSON {
        let script = """
            n=0
            while :; do
              n=$((n+1)); e=$(wget -q -T 3 -O - http://web/ 2>&1 >/dev/null) || echo bad status $? $e
              [ $((n % \(Self.requestsPerLine))) = 0 ] && echo ok
              sleep 0.03
            done
            """
        return [
            "apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string(Self.podName(worker))],
            "spec": [
                "nodeName": .string(worker), "terminationGracePeriodSeconds": 0,
                "tolerations": [["operator": "Exists"]],
                "containers": [
                    [
                        "name": "traffic", "image": "tern.local/tools:1",
                        "command": ["sh", "-c", .string(script)]
                    ]
                ]
            ]
        ]
    }
}
