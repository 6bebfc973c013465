// Server-side apply without a server: owners, changes, removed fields and conflicts.
import API
import Testing

private let table = SchemaTable()
private let deployment = GroupVersionKind("apps", "v1", "Deployment")
private let rules = ServerSideApply(table, kind: deployment)

private func call(_ manager: String, subresource: String = "") -> ServerSideApply.WriteContext {
    ServerSideApply.WriteContext(
        manager: manager, subresource: subresource, hasStatus: true, now: "2024-01-01T00:00:00Z")
}

private func web(_ containers: JSON, replicas: JSON? = nil) -> JSON {
    var tree: JSON = [
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": ["name": "web"],
        "spec": ["template": ["spec": ["containers": containers]]]
    ]
    tree["spec", "replicas"] = replicas
    return tree
}

private func apply(
    _ config: JSON, _ live: ServerSideApply.Result? = nil, as manager: String = "m", force: Bool = false
) throws -> ServerSideApply.Result {
    var result = try rules.apply(
        config, to: live?.object, live?.managers ?? ManagedFields(), call(manager), force: force)
    result.object = try table.check(result.object, as: deployment).object
    return result
}

struct ApplyTests {
    @Test func `a manager owns the fields that it names, elements of keyed lists included`() throws {
        let made = try apply(web([["name": "c", "image": "i", "ports": [["containerPort": 80]]]]))
        let owned = made.managers.tree?[0]?["fieldsV1", "f:spec", "f:template", "f:spec", "f:containers"]
        let container = owned?["k:{\"name\":\"c\"}"]
        #expect(container?["."] == [:] && container?["f:image"] == [:] && container?["f:name"] == [:])
        #expect(container?["f:ports"]?.object?.keys == ["k:{\"containerPort\":80,\"protocol\":\"TCP\"}"])
    }

    @Test func `containers of two managers stand side by side, and each goes with its own`() throws {
        let first = try apply(web([["name": "a", "image": "i"]]))
        var both = try apply(web([["name": "b", "image": "j"]]), first, as: "n")
        #expect(both.object["spec", "template", "spec", "containers"]?.elements.map { $0["name"] } == ["a", "b"])
        both.object["spec", "template", "spec", "containers"] = [
            ["name": "a", "image": "i"], ["name": "b", "image": "j", "imagePullPolicy": "Always"]
        ]
        let left = try apply(
            ["apiVersion": "apps/v1", "kind": "Deployment", "metadata": ["name": "web"]], both, as: "n")
        #expect(left.object["spec", "template", "spec", "containers"] == [["name": "a", "image": "i"]])
        #expect(left.managers.managers.map(\.name) == ["m"])
    }

    @Test func `a changed value of another is a conflict, the same value is shared, force takes it`() throws {
        let first = try apply(web([], replicas: 2))
        let shared = try apply(web([], replicas: 2), first, as: "n")
        #expect(shared.managers.managers.count == 2)
        do throws(StatusError) {
            _ = try rules.apply(web([], replicas: 3), to: first.object, first.managers, call("n"), force: false)
            Issue.record("no conflict")
        } catch {
            #expect(error.code == 409)
            #expect(error.message == "Apply failed with 1 conflict: conflict with \"m\": .spec.replicas")
        }
        let taken = try apply(web([], replicas: 3), first, as: "n", force: true)
        #expect(taken.object["spec", "replicas"] == 3)
        let fields = taken.managers.managers.first { $0.name == "m" }?.fields.paths ?? []
        #expect(!fields.contains(".spec.replicas"))
    }

    @Test func `a field that its only owner no longer names goes, a shared one stays`() throws {
        let first = try apply(web([], replicas: 2))
        #expect(try apply(web([]), first).object["spec", "replicas"] == nil)
        let shared = try apply(web([], replicas: 2), first, as: "n")
        #expect(try apply(web([]), shared).object["spec", "replicas"] == 2)
    }

    @Test func `an applied block goes if only empty keyed lists are left of it, unless it had no more before`() throws {
        let empty: JSON = ["finalizers": []]
        let cases: [(before: JSON, now: JSON, left: JSON?)] = [
            (["name": "a", "finalizers": []], [:], nil), (["name": "a"], [:], JSON.null), ([:], empty, empty),
            (["finalizers": ["a"]], [:], JSON.null),
            (["name": "a", "finalizers": []], ["name": "a"], ["name": "a", "finalizers": []])
        ]
        for (before, now, left) in cases {
            var config = web([["name": "c"]])
            config["spec", "template", "metadata"] = before
            let live = try rules.apply(config, to: nil, ManagedFields(), call("m"), force: false)
            config["spec", "template", "metadata"] = now
            let result = try rules.apply(config, to: live.object, live.managers, call("m"), force: false)
            #expect(result.object["spec", "template", "metadata"] == left, "\(before.text), then \(now.text)")
        }
    }

    @Test func `a block that an apply empties goes, although the manifest still names it`() throws {
        let live = try apply(web([["name": "c", "lifecycle": ["preStop": ["sleep": ["seconds": 1]]]]]))
        let result = try apply(web([["name": "c", "lifecycle": ["preStop": [:]]]]), live)
        #expect(result.object == web([["name": "c", "lifecycle": [:]]]))
    }

    @Test func `a key twice inside an atomic list is refused`() {
        var set: JSON = ["apiVersion": "apps/v1", "kind": "StatefulSet"]
        set["spec", "volumeClaimTemplates"] = [[:], [:], ["metadata": ["finalizers": ["a", "a"]]]]
        let rules = ServerSideApply(table, kind: GroupVersionKind("apps", "v1", "StatefulSet"))
        let error = #expect(throws: StatusError.self) {
            try rules.apply(set, to: nil, ManagedFields(), call("m"), force: false)
        }
        let expected = #"): .spec.volumeClaimTemplates[2].metadata.finalizers: duplicate entries for key [="a"]"#
        #expect(error?.message.hasSuffix(expected) == true)
    }

    @Test func `a write drops an entry without fields, even if it changes nothing`() {
        let owners = ManagedFields([FieldManager(name: "n", operation: .update, apiVersion: "apps/v1")])
        #expect(rules.updated(owners, from: web([]), to: web([]), call("m")).isEmpty)
    }

    @Test func `an ordinary write takes what it changes and leaves the rest`() throws {
        let first = try apply(web([["name": "c", "image": "i"]], replicas: 2))
        var changed = first.object
        changed["spec", "replicas"] = 5
        let owners = rules.updated(
            first.managers, from: first.object, to: changed, call("scaler", subresource: "scale"))
        #expect(owners.managers.first { $0.name == "scaler" }?.fields.paths == [".spec.replicas"])
        #expect(owners.managers.first { $0.name == "m" }?.fields.paths.contains(".spec.replicas") == false)
        #expect(rules.updated(owners, from: changed, to: changed, call("x")) == owners)
    }

    @Test func `the fields of an object without owners belong to before-first-apply`() throws {
        let live = web([["name": "c", "image": "i"]], replicas: 1)
        let owners = rules.initialManagedFields(live, call("m"))
        #expect(owners.managers.map(\.name) == ["before-first-apply"])
        do throws(StatusError) {
            _ = try rules.apply(web([], replicas: 2), to: live, owners, call("m"), force: false)
            Issue.record("no conflict")
        } catch {
            #expect(error.message.contains("conflict with \"before-first-apply\" using apps/v1: .spec.replicas"))
        }
    }

    @Test func `kubectl takes over what it applied by itself before, and nothing else`() throws {
        var live = web([["name": "c", "image": "i"]], replicas: 1)
        live["metadata", "annotations"] = [
            "kubectl.kubernetes.io/last-applied-configuration": #"{"apiVersion":"apps/v1","spec":{"replicas":1}}"#
        ]
        let owners = rules.initialManagedFields(live, call("m"))
        let taken = try rules.apply(web([], replicas: 2), to: live, owners, call("kubectl"), force: false)
        #expect(taken.object["spec", "replicas"] == 2)
        #expect(throws: StatusError.self) {
            _ = try rules.apply(web([], replicas: 2), to: live, owners, call("other"), force: false)
        }
        #expect(throws: StatusError.self) {
            let image = web([["name": "c", "image": "j"]])
            _ = try rules.apply(image, to: live, owners, call("kubectl"), force: false)
        }
        live["metadata", "finalizers"] = ["a", "a"]
        #expect(throws: StatusError.self) {
            _ = try rules.apply(web([], replicas: 2), to: live, owners, call("kubectl"), force: false)
        }
    }

    @Test func `a malformed set of fields is refused, and a hostile one does no harm`() {
        #expect(FieldSet(fieldsV1: "x") == nil)
        #expect(FieldSet(fieldsV1: ["f:a": 1]) == nil)
        #expect(ManagedFields([["operation": "Zzz", "apiVersion": "v1", "fieldsV1": [:]]]) == nil)
        let odd: JSON = ["f:spec": ["k:nonsense": [:], "v:": [:], "i:0": [:], "": [:]]]
        #expect(FieldSet(fieldsV1: odd)?.paths.count == 4)
        let owners = ManagedFields([
            ["operation": "Apply", "manager": "m", "apiVersion": "apps/v1", "fieldsType": "FieldsV1", "fieldsV1": odd]
        ])
        #expect(owners?.managers.count == 1)
        #expect(throws: Never.self) {
            _ = try rules.apply(web([], replicas: 1), to: web([]), owners ?? ManagedFields(), call("m"), force: true)
        }
    }

    @Test
    func `an ordinary write owns the structures, maps and lists that it brings, and not those that are always there`()
        throws
    {
        var live = web([["name": "c", "image": "i", "resources": ["limits": ["cpu": "1"]]]])
        live["metadata", "labels"] = ["app": "a"]
        live["spec", "strategy"] = ["type": "RollingUpdate", "rollingUpdate": ["maxSurge": 1]]
        live["spec", "template", "spec", "securityContext"] = ["runAsUser": 1]
        let owners = rules.updated(ManagedFields(), from: nil, to: live, call("m"))
        let fields = owners.tree?[0]?["fieldsV1"]
        #expect(fields?["f:metadata"] == ["f:labels": [".": [:], "f:app": [:]]])
        #expect(
            fields?["f:spec", "f:strategy"] == ["f:rollingUpdate": [".": [:], "f:maxSurge": [:]], "f:type": [:]])
        let pod = fields?["f:spec", "f:template", "f:spec"]
        #expect(pod?["f:securityContext"] == [".": [:], "f:runAsUser": [:]])
        #expect(
            pod?["f:containers"] == [
                "k:{\"name\":\"c\"}": [
                    ".": [:], "f:image": [:], "f:name": [:],
                    "f:resources": [".": [:], "f:limits": [".": [:], "f:cpu": [:]]]
                ]
            ])
    }

    @Test func `of many ordinary writers the oldest share an entry`() {
        var owners = ManagedFields()
        var live = web([])
        for number in 0..<30 {
            var next = live
            next["metadata", "annotations", "a\(number)"] = "x"
            let time = "2024-01-01T00:00:\(number < 10 ? "0" : "")\(number)Z"
            let call = ServerSideApply.WriteContext(manager: "m\(number)", subresource: "", hasStatus: true, now: time)
            owners = rules.updated(owners, from: live, to: next, call)
            live = next
        }
        #expect(owners.managers.count == 10)
        #expect(owners.managers.filter { $0.name == "ancient-changes" }.count == 1)
        let kept = owners.managers.reduce(FieldSet()) { $0.union($1.fields) }
        #expect(kept["f:metadata"]?["f:annotations"]?.children.count == 30)
    }

    @Test func `two elements of one key are refused by their place`() {
        let twice = web([["name": "c", "env": [["name": "A", "value": "1"], ["name": "A", "value": "2"]]]])
        do throws(StatusError) {
            _ = try rules.apply(twice, to: nil, ManagedFields(), call("m"), force: false)
            Issue.record("taken")
        } catch {
            #expect(error.code == 400)
            let place = ".spec.template.spec.containers[name=\"c\"].env"
            #expect(error.message.hasSuffix("\(place): duplicate entries for key [name=\"A\"]"), "\(error.message)")
        }
    }

    @Test func `false, an empty string, an empty list and null clear a field`() throws {
        var set = web([
            ["name": "c", "image": "i", "args": ["a"], "workingDir": "/w", "env": [["name": "A", "value": "1"]]]
        ])
        set["spec", "paused"] = true
        var empty = web([
            ["name": "c", "image": "i", "args": [], "workingDir": .null, "env": [["name": "A", "value": ""]]]
        ])
        empty["spec", "paused"] = false
        let result = try apply(empty, try apply(set))
        #expect(result.object == web([["name": "c", "image": "i", "env": [["name": "A"]]]]))
        #expect(try apply(empty, result).object == result.object)
    }

    @Test func `clearing a field of another manager is a conflict unless it is forced`() throws {
        var paused = web([["name": "c", "image": "i"]])
        paused["spec", "paused"] = true
        let live = try apply(paused)
        let resumed: JSON = [
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": ["name": "web"], "spec": ["paused": false]
        ]
        let error = #expect(throws: StatusError.self) { try apply(resumed, live, as: "n") }
        #expect(error?.message == "Apply failed with 1 conflict: conflict with \"m\": .spec.paused")
        #expect(try apply(resumed, live, as: "n", force: true).object["spec", "paused"] == nil)
    }

    @Test func `a manager that applied in another API version does not conflict with itself`() throws {
        var live = try apply(web([], replicas: 2))
        var entry = try #require(live.managers.managers.first)
        entry.apiVersion = "apps/v1beta2"
        live.managers = ManagedFields([entry])
        let result = try apply(web([], replicas: 3), live)
        #expect(result.object["spec", "replicas"] == 3)
        #expect(result.managers.managers.map(\.apiVersion) == ["apps/v1"])
    }

    @Test func `an unknown field and a wrong type are refused`() {
        for (config, text) in [
            (["nope": 1] as JSON, ".nope: field not declared in schema"),
            (["spec": "x"], "cannot unmarshal string")
        ] {
            do throws(StatusError) {
                _ = try rules.apply(config, to: nil, ManagedFields(), call("m"), force: false)
                Issue.record("taken: \(config)")
            } catch {
                #expect(error.code == 400 && error.message.contains(text), "\(error.message)")
            }
        }
    }
}
