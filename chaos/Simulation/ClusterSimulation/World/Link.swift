// The client that a simulated part holds. It names the part as the author of its writes, reports them to the laws,
// applies the planted mistake, and passes requests and watches to a route: inside a master, or over the network.
import API

/// The state of the way that a watch's events take.
enum Passage {
    case open, held, broken
    /// The watch ends with 410 Gone, and its client lists again.
    case expired
}

protocol Route: Sendable {
    func send(_ request: Request) async -> Reply
    func watch(_ request: Request) async throws(StatusError) -> WatchStream
    /// `wasHeld`: the event has waited already.
    func passage(of resource: GroupVersionResource, wasHeld: Bool) -> Passage
    func delivered(_ resource: GroupVersionResource, revision: String)
}

struct Link: RequestClient {
    let world: World
    let writer: Writer
    let route: any Route

    func send(_ request: Request) async -> Reply {
        // The tasks of a killed master run on for a while, without any effect.
        if (route as? InnerRoute)?.master.store.isStopped != true { world.laws.sent(request, by: writer) }
        return await Writer.$current.withValue(writer) {
            guard let mistake = world.mistake, mistake.role == writer.role else { return await route.send(request) }
            return await mistake.send(request, through: route, in: world)
        }
    }

    func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> WatchStream {
        let source = try await route.watch(
            Request(verb: .list, resource: resource, namespace: namespace, listing: options))
        let (stream, sink) = WatchStream.makeStream()
        let task = Task {
            do {
                try await forward(source, of: resource, to: sink)
                sink.finish()
            } catch {
                sink.finish(throwing: error)
            }
        }
        sink.onTermination = { _ in task.cancel() }
        return stream
    }

    private func forward(
        _ source: WatchStream, of resource: GroupVersionResource, to sink: WatchStream.Continuation
    ) async throws {
        for try await event in source {
            var passage = route.passage(of: resource, wasHeld: false)
            while passage == .held {
                await pause(50)
                passage = route.passage(of: resource, wasHeld: true)
            }
            if passage == .broken { return }
            if passage == .expired { throw Status.expired("the watch is too old") }
            route.delivered(resource, revision: event.resourceVersion)
            guard let mistake = world.mistake, mistake.role == writer.role else {
                sink.yield(event)
                continue
            }
            if let shown = mistake.shown(event, of: resource) { sink.yield(shown) }
        }
    }
}
