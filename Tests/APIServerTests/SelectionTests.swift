// Lists and watches by label and by node: the same objects as when every object is read and judged.
import API
import APIServer
import TestSupport
import Testing

@Suite(.serialized) struct SelectionTests {
    private static let nodes = ["w1", "w10", "w1.example.com"]
    private static let values = ["web", "we", "", "1", "a.b_c-d"]

    /// Some pods have a wanted text in a wrong place: it must not count there.
    private static func pod(_ number: Int) -> JSON {
        var labels: JSON = ["number": .string("\(number % 7)")]
        if number % 3 != 0 { labels["app"] = .string(values[number % values.count]) }
        if number % 4 == 0 { labels["example.com/app"] = "web" }
        var pod: JSON = [
            "apiVersion": "v1", "kind": "Pod",
            "metadata": [
                "name": .string("p\(number)"), "labels": labels,
                "annotations": ["node": "w1", "text": "\"app\":\"web\""]
            ],
            "spec": ["containers": [["name": "c", "image": "i", "env": [["name": "app", "value": "web"]]]]]
        ]
        if number % 5 != 0 { pod["spec", "nodeName"] = .string(nodes[number % nodes.count]) }
        return pod
    }

    private func fill(_ server: TestServer, _ numbers: Range<Int>) async throws {
        let account: JSON = ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "default"]]
        _ = try await server.client.create(.serviceAccounts, namespace: "default", account)
        for number in numbers { _ = try await server.client.create(.pods, namespace: "default", Self.pod(number)) }
    }

    @Test func `a list by labels and fields holds what a look at every object finds`() async throws {
        let server = try await TestServer()
        try await fill(server, 0..<60)
        let all = try await server.client.list(.pods, namespace: nil, ListOptions()).items
        #expect(all.count == 60)
        let selectors = [
            "app=web", "app==we", "app=", "app", "!app", "app!=web", "app in (web)", "app in (web,1)", "app notin (we)",
            "example.com/app=web,app=1", "number>3", "number=2,app=a.b_c-d", "none=web",
            "app,app=web,app!=we,number,number>0,number<9,number!=4"
        ]
        for text in selectors {
            let selector = try LabelSelector(text)
            let wanted = all.filter { selector.matches($0["metadata", "labels"]) }.map(\.name)
            let found = try await server.client.list(.pods, namespace: nil, ListOptions(labelSelector: text)).items
            #expect(found.map(\.name) == wanted, "\(text)")
            #expect(!wanted.isEmpty || text == "none=web", "\(text)")
        }
        for node in Self.nodes + ["", "w"] {
            let wanted = all.filter { ($0["spec", "nodeName"]?.string ?? "") == node }.map(\.name)
            let options = ListOptions(fieldSelector: "spec.nodeName=\(node)")
            #expect(try await server.client.list(.pods, namespace: nil, options).items.map(\.name) == wanted, "\(node)")
            #expect(wanted.isEmpty == (node == "w"))
        }
        await server.stop()
    }

    @Test func `lists by label, node and involved object follow the changes between them`() async throws {
        let server = try await TestServer()
        try await fill(server, 0..<40)
        func names(_ resource: GroupVersionResource, labels: String = "", fields: String = "") async throws -> [String]
        {
            let options = ListOptions(labelSelector: labels, fieldSelector: fields)
            return try await server.client.list(resource, namespace: nil, options).items.map(\.name)
        }
        #expect(try await names(.pods, labels: "late=yes").isEmpty)
        #expect(try await names(.pods, fields: "spec.nodeName=w9").isEmpty)
        let mark: JSON = ["metadata": ["labels": ["late": "yes"]]]
        _ = try await server.client.patch(.pods, namespace: "default", name: "p5", subresource: nil, type: .merge, mark)
        let binding: JSON = [
            "apiVersion": "v1", "kind": "Binding", "metadata": ["name": "p5"], "target": ["kind": "Node", "name": "w9"]
        ]
        _ = try await server.client.create(.pods, namespace: "default", name: "p5", subresource: "binding", binding)
        #expect(try await names(.pods, labels: "late=yes", fields: "spec.nodeName=w9") == ["p5"])
        #expect(try await names(.pods, fields: "spec.nodeName=w9,spec.nodeName=w1").isEmpty)
        #expect(try await names(.pods, fields: "spec.nodeName=w9,status.phase=Running").isEmpty)
        for name in ["p5", "p6"] {
            let event: JSON = [
                "apiVersion": "v1", "kind": "Event", "metadata": ["name": .string("about-\(name)")],
                "involvedObject": ["kind": "Pod", "namespace": "default", "name": .string(name), "uid": .string(name)]
            ]
            _ = try await server.client.create(.events, namespace: "default", event)
        }
        #expect(try await names(.events, fields: "involvedObject.name=p5,involvedObject.uid=p5") == ["about-p5"])
        let newer = GroupVersionResource("events.k8s.io", "v1", "events")
        #expect(try await names(newer, fields: "regarding.name=p6,regarding.uid=p6") == ["about-p6"])
        await server.stop()
    }

    @Test func `a burst of 3,000 events about different objects is written whole`() async throws {
        let server = try await TestServer()
        let recorder = EventRecorder(component: "test") { 0 }
        for number in 0..<3000 {
            let about = ObjectReference(
                apiVersion: "v1", kind: "Pod", namespace: "default", name: "p\(number)", uid: "", resourceVersion: "")
            recorder.record(about, reason: "Scheduled", message: "m", through: server.client)
        }
        try await eventually("all events are written") {
            try server.json("GET", "/api/v1/events?limit=1").body["metadata", "remainingItemCount"] == 2999
        }
        withExtendedLifetime(recorder) {}
        await server.stop()
    }

    @Test func `a watch of one node's pods sees a pod come, change and go, and no other`() async throws {
        let server = try await TestServer()
        try await fill(server, 0..<1)
        let start = try server.json("GET", "/api/v1/pods?limit=1").body["metadata", "resourceVersion"]?.string ?? ""
        let path = "/api/v1/pods?watch=1&resourceVersion=\(start)&fieldSelector=spec.nodeName%3D"
        let (first, second) = (try server.watch(path + "w1"), try server.watch(path + "w2"))
        func bind(_ name: String, _ node: String) async throws {
            var pod = Self.pod(0)
            pod["metadata", "name"] = .string(name)
            pod["spec", "nodeName"] = nil
            _ = try await server.client.create(.pods, namespace: "default", pod)
            let binding: JSON = [
                "apiVersion": "v1", "kind": "Binding", "metadata": ["name": .string(name)],
                "target": ["kind": "Node", "name": .string(node)]
            ]
            _ = try await server.client.create(
                .pods, namespace: "default", name: name, subresource: "binding", binding)
        }
        try await bind("a", "w1")
        try await bind("b", "w2")
        for name in ["a", "b"] {
            let mark: JSON = ["metadata": ["labels": ["seen": "yes"]]]
            _ = try await server.client.patch(
                .pods, namespace: "default", name: name, subresource: nil, type: .merge, mark)
            try await server.client.delete(
                .pods, namespace: "default", name: name, DeleteOptions(gracePeriodSeconds: 0))
        }
        for (watch, name) in [(first, "a"), (second, "b")] {
            let events = try await watch.events { $0.contains { $0["type"] == "DELETED" } }
            watch.end()
            #expect(events.first?["type"] == "ADDED" && events.contains { $0["type"] == "MODIFIED" })
            #expect(events.allSatisfy { $0["object"]?.name == name })
        }
        await server.stop()
    }
}
