// The objects of a drill in the cluster: a pod on each worker that answers a Service and keeps asking it. A Job without
// pods owns them all. Its name admits one drill at a time, and its deadline removes them if the drill dies.
import API
import APIClient
import NIOCore
import NetHTTP
import Polling

package struct DrillError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

package struct Canary: Sendable {
    /// No registry is needed, because a pod runs its worker's own program.
    package struct Place: Sendable {
        let node: String
        let program: String
        let libraries: [String]

        package init(node: String, program: String, libraries: [String]) {
            (self.node, self.program, self.libraries) = (node, program, libraries)
        }
    }

    /// Requests to the Service.
    package struct Count: Sendable {
        package var answered: Int = 0
        package var failed: Int = 0

        package init() {}

        package var line: String { "answered \(answered) failed \(failed)" }

        /// The requests after an earlier count. A pod that has started again counts from zero.
        func since(_ earlier: Count) -> Count {
            guard answered >= earlier.answered, failed >= earlier.failed else { return self }
            var news = Count()
            (news.answered, news.failed) = (answered - earlier.answered, failed - earlier.failed)
            return news
        }
    }

    package static let name: String = "tern-drill"
    package static let port: Int = 8080
    static let namespace: String = "kube-system"
    /// The objects outlive the drill's last sign by so long.
    private static let lifeSeconds: Int = 120

    private let client: RESTClient
    private let uid: String
    private var pods: [String] = []

    init(claimingWith client: RESTClient) async throws {
        self.client = client
        let template: JSON = ["spec": ["restartPolicy": "Never", "containers": [["name": "none", "image": "none"]]]]
        let job: JSON = [
            "apiVersion": "batch/v1", "kind": "Job", "metadata": ["name": .string(Self.name)],
            "spec": [
                "parallelism": 0, "completions": 1, "activeDeadlineSeconds": .int(Int64(Self.lifeSeconds)),
                "ttlSecondsAfterFinished": 0, "template": template
            ]
        ]
        do { uid = try await Self.create(.jobs, job, with: client).uid } catch let error as StatusError {
            guard error.isAlreadyExists else { throw error }
            throw DrillError("another drill runs, or died less than \(Self.lifeSeconds) s ago")
        }
    }

    /// Repeats a creation whose answer is lost. A random mark tells this object from another drill's of the same name.
    private static func create(
        _ resource: GroupVersionResource, _ object: JSON, with client: RESTClient
    ) async throws -> JSON {
        let mark: JSON = .string(String(UInt64.random(in: 0 ... .max), radix: 16))
        var marked: JSON = object
        marked["metadata", "annotations"] = [name: mark]
        return try await Wait.forAnswer {
            do throws(StatusError) {
                return try await client.create(resource, namespace: namespace, marked)
            } catch {
                guard error.isAlreadyExists else { throw error }
                let found: JSON = try await client.get(resource, namespace: namespace, name: object.name)
                guard found["metadata", "annotations", name] == mark else { throw error }
                return found
            }
        }
    }

    var owner: JSON {
        [
            "apiVersion": "batch/v1", "kind": "Job", "name": .string(Self.name), "uid": .string(uid),
            "blockOwnerDeletion": true
        ]
    }

    /// Returns when every pod has had an answer.
    mutating func start(at places: [Place], image: String) async throws {
        if places.isEmpty { return }
        let spec: JSON = ["selector": [Self.name: .string(uid)], "ports": [["port": .int(Int64(Self.port))]]]
        _ = try await Self.create(.services, object("Service", Self.name, spec), with: client)
        for (number, place) in places.enumerated() {
            let pod: JSON = object("Pod", "\(Self.name)-\(number)", Self.podSpec(place, image))
            pods.append(try await Self.create(.pods, pod, with: client).name)
        }
        let deadline: ContinuousClock.Instant = .now + .seconds(90)
        for (pod, place) in zip(pods, places) {
            let wait = Wait(deadline - .now, every: .milliseconds(300))
            do { _ = try await wait.insist { try await count(of: pod) } } catch  where !(error is CancellationError) {
                throw DrillError("the canary on \(place.node) does not work: \(error)")
            }
        }
    }

    func prolong(after elapsedSeconds: Int) async throws {
        let patch: JSON = [
            "metadata": ["uid": .string(uid)],
            "spec": ["activeDeadlineSeconds": .int(Int64(elapsedSeconds + Self.lifeSeconds))]
        ]
        _ = try await client.patch(
            .jobs, namespace: Self.namespace, name: Self.name, subresource: nil, type: .merge, patch)
    }

    /// One for each pod.
    func counts() async throws -> [Count] {
        var counts: [Count] = []
        for pod in pods { counts.append(try await count(of: pod)) }
        return counts
    }

    /// Returns when all objects are gone.
    func remove() async throws {
        let options: DeleteOptions = DeleteOptions(propagationPolicy: "Foreground", uid: uid)
        do {
            try await client.delete(.jobs, namespace: Self.namespace, name: Self.name, options)
            for _ in 0..<150 where await pause(200) {
                _ = try await client.get(.jobs, namespace: Self.namespace, name: Self.name)
            }
        } catch {
            if error.isNotFound { return }
            throw error
        }
        throw DrillError("its pods have not ended yet")
    }

    private func count(of pod: String) async throws -> Count {
        let path: String = GroupVersionResource.pods.path(namespace: Self.namespace, name: pod)
        let line: String = String(buffer: try await client.raw("GET", "\(path)/log?tailLines=1").body)
        let words: [Substring] = line.split(whereSeparator: \.isWhitespace)
        guard words.count == 4, let answered = Int32(words[1]), let failed = Int32(words[3]) else {
            throw DrillError("the log of \(pod): \(line.prefix(500))")
        }
        var count: Count = Count()
        (count.answered, count.failed) = (Int(answered), Int(failed))
        return count
    }

    private func object(_ kind: String, _ name: String, _ spec: JSON) -> JSON {
        let metadata: JSON = ["name": .string(name), "labels": [Self.name: .string(uid)], "ownerReferences": [owner]]
        return ["apiVersion": "v1", "kind": .string(kind), "metadata": metadata, "spec": spec]
    }

    private static func podSpec(_ place: Place, _ image: String) -> JSON {
        let files: [(host: String, inside: String)] = [(place.program, "/tern")] + place.libraries.map { ($0, $0) }
        let mounts: [JSON] = files.enumerated().map {
            ["name": .string("v\($0)"), "mountPath": .string($1.inside), "readOnly": true]
        }
        let volumes: [JSON] = files.enumerated().map {
            ["name": .string("v\($0)"), "hostPath": ["path": .string($1.host)]]
        }
        let container: JSON = [
            "name": "canary", "image": .string(image), "command": ["/tern", "canary"], "volumeMounts": .array(mounts),
            "readinessProbe": ["tcpSocket": ["port": .int(Int64(port))], "periodSeconds": 1],
            "securityContext": [
                "runAsUser": 65534, "allowPrivilegeEscalation": false, "capabilities": ["drop": ["ALL"]]
            ]
        ]
        return [
            "nodeName": .string(place.node), "containers": [container], "volumes": .array(volumes),
            "tolerations": [["operator": "Exists"]], "automountServiceAccountToken": false,
            "terminationGracePeriodSeconds": 1
        ]
    }
}
