// Carries out the actions of a script as a person with kubectl would: through any master, and again after an error of
// the server or the network. A refusal is final, as when the app of an action does not exist.
import API
import CRI
import Pods

struct User: Sendable {
    private let world: World
    private let client: Link

    init(_ world: World) {
        self.world = world
        client = Link(world: world, writer: Writer(role: .user, machine: ""), route: NetworkRoute(world))
    }

    func perform(_ action: Action) async {
        switch action {
        case .deploy(let app): await deploy(app)
        case .scale(let app, let size):
            var change: JSON = [:]
            if let field = app.sizeField { change["spec", field] = .int(size) }
            await patch(app.resource, app.name, change)
        case .roll(let app, let image): await roll(app, to: image)
        case .delete(let app, let policy):
            await delete(app.resource, app.name, DeleteOptions(propagationPolicy: policy))
            await delete(.services, app.name)
        case .deletePod(let app, let pod): if let name = name(pod, of: app) { await delete(.pods, name) }
        case .forceDelete(let app, let pod):
            if let name = name(pod, of: app) { await delete(.pods, name, DeleteOptions(gracePeriodSeconds: 0)) }
        case .relabel(let app, let pod):
            // A StatefulSet could not replace the pod, because its name stays taken.
            guard app.resource != .statefulSets, let name = name(pod, of: app) else { return }
            await patch(.pods, name, ["metadata": ["labels": ["app": .null]]])
        case .hold(let app, let pod):
            guard let name = name(pod, of: app) else { return }
            await patch(.pods, name, ["metadata": ["finalizers": [.string(App.finalizer)]]], type: .strategic)
            await delete(.pods, name)
        case .crashContainer(let app, let pod): crash(name(pod, of: app))
        case .evict(let app): await evict(world.truth.pods(of: app))
        case .drain(let node): await drain(nodeName(node))
        case .deleteNode(let node): await send(Request(verb: .delete, resource: .nodes, name: nodeName(node)))
        case .deleteNamespace: await send(Request(verb: .delete, resource: .namespaces, name: App.namespace))
        case .claimAddress: await claimAddress()
        case .install(let workload): await install(workload)
        case .resize(let workload, let size):
            world.laws.data.changed.insert(workload.name)
            await patch(workload.resource, workload.name, ["spec": ["replicas": .int(size)]])
        case .renew(let workload):
            world.laws.data.changed.insert(workload.name)
            await setImage("server:\(timeline.now)", of: workload.resource, workload.name)
        case .cordon(let node, let isOn): await patch(.nodes, nodeName(node), ["spec": ["unschedulable": .bool(isOn)]])
        case .replaceAndDrain(let node): await replaceAndDrain(nodeName(node))
        }
    }

    /// Takes back what keeps the cluster from settling: cordons, finalizers, broken images, paused Jobs, schedules.
    func tidyUp() async {
        let truth = world.truth
        if !truth.all(.webhooks).isEmpty { await removeWebhook() }
        for node in truth.all(.nodes) where node["spec", "unschedulable"] == true {
            await patch(.nodes, node.name, ["spec": ["unschedulable": false]])
        }
        for pod in truth.all(.pods) where pod.finalizers.contains(App.finalizer) {
            let removal: JSON = ["metadata": ["$deleteFromPrimitiveList/finalizers": [.string(App.finalizer)]]]
            await patch(.pods, pod.name, removal, type: .strategic)
        }
        if truth.get(.deployments, App.web.name)?["spec", "template"]?.image == .broken {
            await roll(.web, to: .server)
        }
        for job in truth.all(.jobs) where job["spec", "parallelism"] == 0 {
            await patch(.jobs, job.name, ["spec": ["parallelism": 2]])
        }
        for cron in truth.all(.cronJobs) { await patch(.cronJobs, cron.name, ["spec": ["suspend": true]]) }
    }

    func removeWebhook() async { await delete(.webhooks, "hook") }

    // MARK: requests

    /// nil: the server refused, or did not answer six times.
    @discardableResult
    func send(_ request: Request) async -> JSON? {
        for _ in 0..<6 {
            switch await client.send(request) {
            case .success(let answer): return answer.object
            case .failure(let error):
                precondition(error.code != 400, "a user's request is malformed: \(request.text): \(error)")
                world.story.tell("the user's request fails: \(request.text): \(error)", about: request.name)
                guard error.code >= 500 else { return nil }
                await pause(50...1000)
            }
        }
        return nil
    }

    @discardableResult
    private func create(_ resource: GroupVersionResource, _ object: JSON) async -> JSON? {
        await send(Request(verb: .create, resource: resource, namespace: App.namespace, body: object))
    }

    private func patch(_ resource: GroupVersionResource, _ name: String, _ body: JSON, type: PatchType = .merge) async {
        await send(
            Request(verb: .patch, resource: resource, namespace: App.namespace, name: name, body: body, patchType: type)
        )
    }

    private func delete(
        _ resource: GroupVersionResource, _ name: String, _ options: DeleteOptions = DeleteOptions()
    ) async {
        await send(Request(verb: .delete, resource: resource, namespace: App.namespace, name: name, deletion: options))
    }

    // MARK: actions

    private func name(_ number: Int, of app: App) -> String? {
        let pods = world.truth.pods(of: app)
        return pods.isEmpty ? nil : pods[number % pods.count].name
    }

    /// The workload owns a ConfigMap, which only the garbage collector deletes.
    private func deploy(_ app: App) async {
        await create(.namespaces, .manifest(.namespaces, "Namespace", App.namespace))
        for (resource, object) in app.companions { await create(resource, object) }
        guard let made = await create(app.resource, app.workload) else { return }
        var note = JSON.manifest(.configMaps, "ConfigMap", "\(app.name)-\(made.resourceVersion)")
        var owner: JSON = ["apiVersion": .string(made.apiVersion), "kind": .string(made.kind)]
        (owner["name"], owner["uid"]) = (.string(made.name), .string(made.uid))
        note["metadata", "ownerReferences"] = [owner]
        await create(.configMaps, note)
    }

    private func roll(_ app: App, to image: ImageKind) async {
        guard app.canRoll else { return }
        await setImage("\(image.rawValue):\(timeline.chance.number(0...3))", of: app.resource, app.name)
    }

    private func setImage(_ image: String, of resource: GroupVersionResource, _ name: String) async {
        let container: JSON = ["name": "main", "image": .string(image)]
        await patch(resource, name, ["spec": ["template": ["spec": ["containers": [container]]]]], type: .strategic)
    }

    private func install(_ workload: Workload) async {
        world.laws.data.workloads[workload.name] = workload
        await create(.namespaces, .manifest(.namespaces, "Namespace", App.namespace))
        for (resource, object) in workload.companions { await create(resource, object) }
        for var object in workload.objects {
            if workload.owner == .foreign {
                guard let owner = await create(.configMaps, .manifest(.configMaps, "ConfigMap", workload.name)) else {
                    return
                }
                var reference: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "controller": true]
                (reference["name"], reference["uid"]) = (.string(owner.name), .string(owner.uid))
                object["metadata", "ownerReferences"] = [reference]
            }
            // A new namespace refuses pods until it has its service account.
            if workload.owner == .nobody { await pause(1000) }
            await create(workload.resource, object)
        }
    }

    private func replaceAndDrain(_ node: String) async {
        await patch(.nodes, node, ["spec": ["unschedulable": true]])
        for _ in 0..<15 {
            for pod in world.truth.all(.pods) where pod.nodeName == node && pod.ownerUID != nil && pod.isActive {
                let mayWait: Bool = Replacement.applies(to: pod) && pod.isReady
                if mayWait, Replacement(of: pod) == nil {
                    do { try await client.askForReplacement(of: pod) } catch {
                        world.story.tell("the request for a replacement fails: \(error)", about: pod.name)
                    }
                } else if !mayWait || Replacement(of: pod) == .ready {
                    await evict([pod])
                }
            }
            await pause(1000)
        }
        await patch(.nodes, node, ["spec": ["unschedulable": false]])
    }

    private func crash(_ pod: String?) {
        for worker in world.workers {
            for container in worker.runtime.running where container.pod.name == pod {
                worker.machine.run { worker.runtime.end(container.seen.status.id, code: 1) }
            }
        }
    }

    private func evict(_ pods: [JSON]) async {
        for pod in pods {
            var eviction = JSON.manifest(.podDisruptionBudgets, "Eviction", pod.name)
            eviction["deleteOptions", "preconditions", "uid"] = .string(pod.uid)
            await send(
                Request(
                    verb: .create, resource: .pods, namespace: App.namespace, name: pod.name, subresource: "eviction",
                    body: eviction))
            await pause(0...200)
        }
    }

    private func drain(_ node: String) async {
        await patch(.nodes, node, ["spec": ["unschedulable": true]])
        for _ in 0..<5 {
            await evict(world.truth.all(.pods).filter { $0.nodeName == node && $0.ownerKind != "DaemonSet" })
            await pause(2000)
        }
    }

    private func claimAddress() async {
        var spec: JSON = ["clusterIP": "10.96.7.7", "ports": [["port": 80]]]
        if timeline.chance.happens(percent: 50) {
            spec = ["type": "NodePort", "ports": [["port": 80, "nodePort": 30777]]]
        }
        await withTaskGroup(of: Void.self) { [spec] group in
            for name in ["first", "second"] {
                let service = JSON.manifest(.services, "Service", name, spec: spec)
                group.addTask { _ = await User(world).create(.services, service) }
            }
        }
        await pause(0...3000)
        for name in ["first", "second"] { await delete(.services, name) }
    }
}
