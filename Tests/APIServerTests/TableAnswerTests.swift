// A compact Table comes from stored bytes and a pretty one from whole trees. Both must have the same content.
import API
import APIServer
import TestSupport
import Testing

@Suite(.serialized) struct TableAnswerTests {
    /// Returns the Table. It asks again if an age has changed between the two requests.
    @discardableResult
    private func expectSameTables(_ server: TestServer, _ path: String) async throws -> JSON {
        let accept: [String] = ["accept: application/json;as=Table;v=v1beta1;g=meta.k8s.io"]
        return try await eventualValue("the Tables of \(path) are equal") { () throws -> JSON? in
            let compact: String = try server.curl("GET", path + "&pretty=false", headers: accept).body
            let pretty: JSON = try JSON.parse(server.curl("GET", path + "&pretty=true", headers: accept).body)
            return pretty.kind == "Table" && compact == pretty.text + "\n" ? Optional<JSON>.some(pretty) : .none
        }
    }

    @Test func `compact and pretty Tables of pods are equal`() async throws {
        let server: TestServer = try await TestServer()
        let account: JSON = ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "default"]]
        _ = try await server.client.create(.serviceAccounts, namespace: "default", account)
        for number in 0..<12 {
            let pod: JSON = [
                "apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string("p\(number)")],
                "spec": ["nodeName": .string("w\(number % 3)"), "containers": [["name": "c", "image": "i"]]]
            ]
            #expect(try server.json("POST", "/api/v1/namespaces/default/pods", body: pod).status == 201)
        }
        for query in ["limit=10", "includeObject=None", "includeObject=Object", "labelSelector=none"] {
            try await expectSameTables(server, "/api/v1/pods?" + query)
        }
        await server.stop()
    }
}
