// Priority and fairness on a server: classification by the objects in the store, and a flood.
import API
import APIServer
import Foundation
import KVReplica
import NIOPosix
import NetHTTP
import NetPKI
import Objects
import Synchronization
import TestSupport
import Testing

/// A number that several tasks share.
private final class Count: Sendable {
    private let value = Atomic<Int>(0)
    var now: Int { value.load(ordering: .relaxed) }
    func next() -> Int { value.wrappingAdd(1, ordering: .relaxed).newValue }
}

@Suite(.serialized) struct FlowControlTests {
    private static let levels = GroupVersionResource(
        "flowcontrol.apiserver.k8s.io", "v1", "prioritylevelconfigurations")
    private static let schemas = GroupVersionResource("flowcontrol.apiserver.k8s.io", "v1", "flowschemas")
    private static let version = JSON.string("flowcontrol.apiserver.k8s.io/v1")

    private func addLevel(_ server: TestServer, _ name: String, for users: [String]) async throws -> (JSON, JSON) {
        let queuing: JSON = ["queues": 16, "handSize": 4, "queueLengthLimit": 3]
        let level: JSON = [
            "apiVersion": Self.version, "kind": "PriorityLevelConfiguration", "metadata": ["name": .string(name)],
            "spec": [
                "type": "Limited",
                "limited": [
                    "nominalConcurrencyShares": 1, "limitResponse": ["type": "Queue", "queuing": queuing],
                    "borrowingLimitPercent": 0
                ]
            ]
        ]
        let subjects = users.map { user -> JSON in ["kind": "User", "user": ["name": .string(user)]] }
        let schema: JSON = [
            "apiVersion": Self.version, "kind": "FlowSchema", "metadata": ["name": .string(name)],
            "spec": [
                "matchingPrecedence": 500, "priorityLevelConfiguration": ["name": .string(name)],
                "distinguisherMethod": ["type": "ByUser"],
                "rules": [
                    [
                        "subjects": .array(subjects),
                        "resourceRules": [
                            [
                                "verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "clusterScope": true,
                                "namespaces": ["*"]
                            ]
                        ],
                        "nonResourceRules": [["verbs": ["*"], "nonResourceURLs": ["*"]]]
                    ]
                ]
            ]
        ]
        return (
            try await server.client.create(Self.levels, namespace: nil, level),
            try await server.client.create(Self.schemas, namespace: nil, schema)
        )
    }

    /// The headers of an answer to a user, who is refused here.
    private func classes(_ server: TestServer, _ user: String) throws -> [String: String] {
        let answer = try server.curl("GET", "/version", headers: ["Impersonate-User: \(user)"], more: ["-i"])
        let lines = answer.body.split(whereSeparator: \.isNewline).map { $0.split(separator: ":", maxSplits: 1) }
        return Dictionary(
            lines.filter { $0.count == 2 }.map {
                ($0[0].lowercased(), $0[1].trimmingCharacters(in: .whitespaces))
            }, uniquingKeysWith: { $1 })
    }

    @Test func `answers name the flow schema and the priority level that took the request`() async throws {
        let server = try await TestServer()
        let (level, schema) = try await addLevel(server, "testing", for: ["noxu"])
        let uid = "x-kubernetes-pf-flowschema-uid"
        try await eventually { try classes(server, "noxu")[uid] == schema.uid }
        #expect(try classes(server, "noxu")["x-kubernetes-pf-prioritylevel-uid"] == level.uid)
        #expect(try classes(server, "foo")[uid] != schema.uid)
        try await server.letUsersAskWhoTheyAre()
        let review = #"{"apiVersion":"authentication.k8s.io/v1","kind":"SelfSubjectReview"}"#
        let answer = try server.curl(
            "POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", body: review,
            headers: ["Impersonate-User: noxu"])
        #expect(answer.status == 201)
        let metrics = try server.curl("GET", "/metrics").body
        #expect(metrics.contains("apiserver_flowcontrol_nominal_limit_seats{priority_level=\"testing\"}"))
        #expect(metrics.contains("apiserver_flowcontrol_dispatched_requests_total{priority_level=\"testing\""))
        let page = try server.curl("GET", "/debug/api_priority_and_fairness/dump_priority_levels").body
        #expect(page.hasPrefix("PriorityLevelName,") && page.contains("\ntesting,"))
        try await server.client.delete(Self.schemas, namespace: nil, name: "testing", DeleteOptions())
        try await server.client.delete(Self.levels, namespace: nil, name: "testing", DeleteOptions())
        try await eventually { try classes(server, "noxu")[uid] != schema.uid }
        await server.stop()
    }

    /// Sends requests one after the other until it is told to stop; the answers by status.
    private func ask(
        _ client: HTTPClient, _ port: Int, _ token: String, refused: Count, until isOver: @Sendable () -> Bool
    ) async throws -> [Int: Int] {
        var answers: [Int: Int] = [:]
        while !isOver() {
            let request = try HTTPClientRequest(
                url: "https://127.0.0.1:\(port)/api/v1/configmaps", headers: [("authorization", "Bearer \(token)")])
            let answer = try await client.send(request)
            answers[answer.status, default: 0] += 1
            if answer.status == 429 { _ = refused.next() }
            // As clients do, though sooner than they are told.
            if answer.header("retry-after") != nil { try await Task.sleep(for: .milliseconds(500)) }
        }
        return answers
    }

    @Test func `a flood by one account leaves another one of the same level served`() async throws {
        let admin = UserInfo(name: "x", groups: ["readers"])
        let server = try await TestServer(
            adjust: { rules in
                for name in ["flood", "calm"] {
                    rules.staticTokens["\(name)-token"] = UserInfo(name: name, groups: admin.groups)
                }
            }, limits: { $0.seatsMax = 20 })
        try await letRead(server)
        _ = try await addLevel(server, "crowded", for: ["flood", "calm"])
        for number in 0..<50 {
            let object: JSON = [
                "apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string("c\(number)")],
                "data": ["text": .string(String(repeating: "x", count: 100))]
            ]
            _ = try await server.client.create(
                GroupVersionResource("", "v1", "configmaps"), namespace: "default", object)
        }
        try await eventually { try server.curl("GET", "/metrics").body.contains("{priority_level=\"crowded\"}") }
        let tls = try ClientTLS(trustRootsPEM: server.authority.certificatePEM)
        let client = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: MultiThreadedEventLoopGroup.singleton)
        let (ended, refused) = (Count(), Count())
        let port = server.port
        let (flood, calm) = try await withThrowingTaskGroup(of: [Int: Int].self) { group in
            for _ in 0..<100 {
                group.addTask { try await ask(client, port, "flood-token", refused: refused) { ended.now > 0 } }
            }
            let asked = Count()
            // The server may keep up with the flood for a while: 30 requests count from its first refusal on.
            let deadline = ContinuousClock.now + .seconds(90)
            let calm = try await ask(client, port, "calm-token", refused: refused) {
                refused.now > 0 ? asked.next() > 30 : .now > deadline
            }
            _ = ended.next()
            var flood: [Int: Int] = [:]
            for try await answers in group { flood.merge(answers) { $0 + $1 } }
            return (flood, calm)
        }
        #expect(Array(calm.keys) == [200], "\(calm)")
        #expect((flood[429] ?? 0) > 0 && (flood[200] ?? 0) > 0, "\(flood)")
        let metrics = try server.curl("GET", "/metrics").body
        #expect(metrics.contains("reason=\"queue-full\"}"))
        await client.shutdown()
        await server.stop()
    }

    private func letRead(_ server: TestServer) async throws {
        let group = "rbac.authorization.k8s.io"
        let role: JSON = [
            "apiVersion": .string("\(group)/v1"), "kind": "ClusterRole", "metadata": ["name": "reader"],
            "rules": [["apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]]]
        ]
        let binding: JSON = [
            "apiVersion": .string("\(group)/v1"), "kind": "ClusterRoleBinding", "metadata": ["name": "reader"],
            "roleRef": ["apiGroup": .string(group), "kind": "ClusterRole", "name": "reader"],
            "subjects": [["apiGroup": .string(group), "kind": "Group", "name": "readers"]]
        ]
        _ = try await server.client.create(.clusterRoles, namespace: nil, role)
        _ = try await server.client.create(.clusterRoleBindings, namespace: nil, binding)
    }
}
