// A worker that starts while no master answers begins with the objects that it last knew.
import API
import Logging
import NetworkAgents
import NodeSetup
import System
import TestSupport
import Testing

struct LastKnownTests {
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    private func service(_ name: String, _ address: String = "10.96.0.50") -> JSON { Sample.service(name, ip: address) }

    @Test(.timeLimit(.minutes(3)))
    func `an informer starts with the saved objects, and has the masters' once they answer`() async throws {
        try await inScratch { folder in
            let client = MemoryClient()
            for name in ["a", "b"] { client.put(.services, service(name)) }
            let known = LastKnown(folder: "\(folder)/known", logger: logger)
            let first = Informer<JSON>(RecallingClient(client, known), InformerScope(.services))
            await first.startAndSync()
            #expect(known.save())
            client.remove(.services, "default", "a")
            client.put(.services, service("c"))
            try await eventually("the changes arrive") { first.keys == ["default/b", "default/c"] }
            first.stop()
            #expect(known.save())

            client.remove(.services, "default", "b")
            client.setAway(true)
            let recalling = RecallingClient(client, LastKnown(folder: "\(folder)/known", logger: logger))
            let second = Informer<JSON>(recalling, InformerScope(.services))
            await second.startAndSync()
            defer { second.stop() }
            #expect(second.keys == ["default/b", "default/c"] && !recalling.isCurrent)
            client.setAway(false)
            try await eventually("the masters' list arrives") { recalling.isCurrent }
            #expect(second.keys == ["default/c"])
        }
    }

    @Test func `a node without pods does not recall its own endpoints`() async throws {
        try await inScratch { folder in
            let (client, known) = (MemoryClient(), LastKnown(folder: "\(folder)/known", logger: logger))
            client.put(
                .endpointSlices, ["metadata": ["name": "a"], "endpoints": [["nodeName": "w1"], ["nodeName": "w2"]]])
            _ = try await RecallingClient(client, known).list(.endpointSlices, namespace: nil, ListOptions())
            #expect(known.save())
            client.setAway(true)
            let rebooted = RecallingClient(client, known, emptyNode: "w1")
            let slices = try await rebooted.list(.endpointSlices, namespace: nil, ListOptions()).items
            #expect(slices.first?["endpoints"] == [["nodeName": "w2"]])
        }
    }

    @Test func `a torn file yields its whole lines, and an empty one is not taken for an empty list`() async throws {
        try await inScratch { folder in
            let collection = KnownCollection(path: "\(folder)/services")
            collection.record(page: [service("a")], isFirst: true, isLast: false)
            try collection.save()
            #expect(try collection.recall()?.count == .none)
            collection.record(page: [service("b")], isFirst: false, isLast: true)
            try collection.save()
            let text = try Files.text("\(folder)/services")
            var touched = service("a")
            touched["metadata", "resourceVersion"] = "9"
            collection.record(touched, isDeleted: false)
            try collection.save()
            #expect(try Files.text("\(folder)/services") == text)
            for tail in ["default/a", "default/c {\"meta", "default/c {\0\0\0}\ndefault/b\n"] {
                try Files.write(text + tail, to: "\(folder)/services")
                #expect(try collection.recall()?.map(\.name) == ["a", "b"])
            }
            try Files.write("", to: "\(folder)/services")
            #expect(throws: WorkerError.self) { try collection.recall() }
        }
    }

    @Test func `the file stays bounded while objects come and go`() async throws {
        try await inScratch { folder in
            let collection = KnownCollection(path: "\(folder)/services")
            collection.record(page: [service("stays")], isFirst: true, isLast: true)
            for number in 0..<100 {
                let large = service("s\(number)", String(repeating: "1", count: 30_000))
                for isDeleted in [false, true] {
                    collection.record(large, isDeleted: isDeleted)
                    try collection.save()
                }
            }
            #expect(try Files.read("\(folder)/services").count < 1_200_000)
            #expect(try collection.recall()?.map(\.name) == ["stays"])
        }
    }
}
