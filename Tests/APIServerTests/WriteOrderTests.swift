// Tests that a write treats odd input as kube-apiserver does. Of two faults, it must report the same one.
import API
import APIServer
import Controllers
import TestSupport
import Testing

struct WriteOrderTests {
    private let core = "/api/v1/namespaces/default"

    @Test func `an applied null fails a custom resource's schema, and an emptied block does not`() async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        let map: JSON = ["type": "object", "additionalProperties": ["type": "string"]]
        var optional: JSON = map
        optional["nullable"] = true
        let spec: JSON = ["type": "object", "properties": ["map": map, "optional": optional]]
        let schema: JSON = ["type": "object", "properties": ["spec": spec]]
        try await CustomResourceTests.define(server, CustomResourceTests.definition(schema))
        func apply(_ spec: JSON) throws -> (status: Int, body: JSON) {
            try server.json(
                "PATCH", CustomResourceTests.objects + "/a?fieldManager=m", body: CustomResourceTests.widget("a", spec),
                contentType: "application/apply-patch+yaml")
        }
        #expect(try apply(["map": .null]).body["details", "causes"]?[0]?["field"] == "spec.map")
        #expect(try apply(["map": ["a": "1"], "optional": ["a": "1"]]).status == 201)
        #expect(try apply(["map": .null]).status == 422)
        #expect(try apply(["map": [:], "optional": .null]).body["spec"] == ["map": [:], "optional": .null])
        loops.stop()
        await server.stop()
    }

    @Test func `a taken node port and a missing target are reported before the object's existence`() async throws {
        let server = try await TestServer()
        func create(_ port: JSON) throws -> Int {
            let service: JSON = ["metadata": ["name": "s"], "spec": ["type": "NodePort", "ports": [port]]]
            return try server.json("POST", "\(core)/services", body: service).status
        }
        let fixed: JSON = ["port": 80, "nodePort": 30010]
        #expect(try [create(fixed), create(fixed), create(["port": 80])] == [201, 422, 409])
        #expect(try server.json("POST", "\(core)/bindings", body: ["metadata": ["name": "none"]]).status == 422)
        await server.stop()
    }

    @Test func `a CRD's empty conversion and empty dependencies are refused`() async throws {
        let server = try await TestServer()
        var definition: JSON = CustomResourceTests.definition(["type": "object", "dependencies": [:]])
        definition["spec", "conversion"] = [:]
        let answer = try server.json("POST", CustomResourceTests.definitions, body: definition)
        let message: String = answer.body["message"]?.string ?? ""
        #expect(message.contains("spec.conversion.strategy: Required value"), "\(message)")
        #expect(message.contains("dependencies is not supported"), "\(message)")
        await server.stop()
    }

    @Test func `a dropped topology raises the generation, and a huge quantity keeps its value`() async throws {
        let server = try await TestServer()
        let slices = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
        var slice: JSON = ["metadata": ["name": "s"], "addressType": "IPv4", "endpoints": [["addresses": ["10.0.0.1"]]]]
        #expect(try server.json("POST", slices, body: slice).status == 201)
        slice["endpoints"] = [["addresses": ["10.0.0.1"], "deprecatedTopology": ["a": "a"]]]
        #expect(try server.json("PUT", "\(slices)/s", body: slice).body["metadata", "generation"] == 2)
        let quota: JSON = ["metadata": ["name": "q"], "spec": ["hard": ["memory": "100E", "cpu": "1e999"]]]
        let hard = try server.json("POST", "\(core)/resourcequotas", body: quota).body["spec", "hard"]
        #expect(hard == ["memory": "100E", "cpu": "9223372036854775807"])
        await server.stop()
    }

    @Test func `a second deletion within the grace period adds no finalizer`() {
        let pod: JSON = ["kind": "Pod", "metadata": ["name": "p"]]
        let foreground = Removal(DeleteOptions(propagationPolicy: "Foreground"))
        guard case .keep(let marked) = Removal().decide(pod, grace: 30, defaultPropagation: "Background", now: 0),
            case .unchanged(let again) = foreground.decide(marked, grace: 30, defaultPropagation: "Background", now: 1)
        else {
            Issue.record("the second deletion changed the pod")
            return
        }
        #expect(again.finalizers.isEmpty)
    }
}
