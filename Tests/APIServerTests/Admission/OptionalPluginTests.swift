// Admission plugins that an operator switches on or off.
import API
import APIServer
import Admission
import NetPKI
import Objects
import Testing

@Suite struct OptionalPluginTests {
    private func admission(
        _ enable: [String], _ disable: [String] = [], limits: [EventLimit] = []
    ) throws -> AdmissionChain {
        var rules = PolicyConfiguration(serviceAccountKey: try .make(.es256))
        rules.plugins = try PluginChoice(enable: enable, disable: disable)
        rules.eventLimits = limits
        return Policy(rules).admission
    }

    /// The object after all plugins.
    private func write(
        _ chain: AdmissionChain, _ resource: GroupVersionResource, _ object: JSON, old: JSON? = nil,
        reader: MemoryReader = .cluster, now: Double = Fixture.now
    ) throws(StatusError) -> JSON {
        let request = Fixture.request(
            Fixture.user("jane"), old == nil ? "create" : "update", resource, namespace: "oracle", name: object.name)
        var write = Fixture.write(old == nil ? .create : .update, request, object, old: old)
        write.now = now
        try chain.admit(&write, reader: reader)
        try chain.validate(write, reader: reader)
        return write.object
    }

    private func pod(_ image: String, policy: String? = nil) -> JSON {
        var container: JSON = ["name": "c", "image": .string(image)]
        container["imagePullPolicy"] = policy.map { .string($0) }
        return [
            "apiVersion": "v1", "kind": "Pod", "metadata": ["name": "p", "namespace": "oracle"],
            "spec": ["containers": [container], "volumes": [["name": "v", "image": ["reference": "data"]]]]
        ]
    }

    @Test func `AlwaysPullImages sets the pull policy of containers and image volumes`() throws {
        let plain = try write(try admission([]), .pods, pod("i", policy: "Never"))
        #expect(plain["spec", "containers"]?[0]?["imagePullPolicy"] == "Never")
        let chain = try admission(["AlwaysPullImages"])
        let changed = try write(chain, .pods, pod("i", policy: "Never"))
        #expect(changed["spec", "containers"]?[0]?["imagePullPolicy"] == "Always")
        #expect(changed["spec", "volumes"]?[0]?["image", "pullPolicy"] == "Always")
        let old = pod("i", policy: "Never")
        #expect(try write(chain, .pods, old, old: old)["spec", "containers"]?[0]?["imagePullPolicy"] == "Never")
    }

    @Test func `DenyServiceExternalIPs refuses new external addresses`() throws {
        func service(_ addresses: JSON) -> JSON {
            [
                "apiVersion": "v1", "kind": "Service", "metadata": ["name": "s", "namespace": "oracle"],
                "spec": ["externalIPs": addresses]
            ]
        }
        let chain = try admission(["DenyServiceExternalIPs"])
        let refused = #expect(throws: StatusError.self) { try write(chain, .services, service(["1.1.1.1"])) }
        #expect(
            refused?.message
                == #"services "s" is forbidden: Use of external IPs is denied by admission control"#)
        _ = try write(chain, .services, service([]))
        _ = try write(chain, .services, service(["1.1.1.1"]), old: service(["1.1.1.1", "2.2.2.2"]))
        _ = try write(try admission([]), .services, service(["1.1.1.1"]))
    }

    @Test func `PodNodeSelector adds the labels of the namespace's annotation`() throws {
        var reader = MemoryReader.cluster
        reader.add(
            .namespaces,
            [
                "metadata": [
                    "name": "oracle",
                    "annotations": ["scheduler.alpha.kubernetes.io/node-selector": "env=test,disk=ssd"]
                ],
                "status": ["phase": "Active"]
            ])
        let chain = try admission(["PodNodeSelector"])
        let placed = try write(chain, .pods, pod("i"), reader: reader)
        #expect(placed["spec", "nodeSelector"] == ["disk": "ssd", "env": "test"])
        var other = pod("i")
        other["spec", "nodeSelector"] = ["env": "production"]
        let refused = #expect(throws: StatusError.self) { try write(chain, .pods, other, reader: reader) }
        #expect(refused?.message.contains("conflicts with its namespace node label selector") == true)
    }

    @Test func `ExtendedResourceToleration tolerates the taint of a requested GPU, once`() throws {
        var user = pod("i")
        user["spec", "containers"] = [["name": "c", "resources": ["requests": ["cpu": "1", "example.com/gpu": "1"]]]]
        let chain = try admission(["ExtendedResourceToleration"], ["DefaultTolerationSeconds"])
        let first = try write(chain, .pods, user)
        #expect(
            first["spec", "tolerations"] == [["key": "example.com/gpu", "operator": "Exists", "effect": "NoSchedule"]])
        #expect(try write(chain, .pods, first, old: first) == first)
    }

    @Test func `PodTolerationRestriction adds the namespace's tolerations and refuses wider ones`() throws {
        let chain = try admission(["PodTolerationRestriction"], ["DefaultTolerationSeconds"])
        func admitted(_ tolerations: JSON, defaults: JSON = #"[{"key":"team","value":"a"}]"#) throws -> JSON? {
            let annotations: JSON = [
                "scheduler.alpha.kubernetes.io/defaultTolerations": defaults,
                "scheduler.alpha.kubernetes.io/tolerationsWhitelist": #"[{"key":"team","operator":"Exists"}]"#
            ]
            var (reader, pod) = (MemoryReader.cluster, pod("i"))
            reader.add(.namespaces, ["metadata": ["name": "oracle", "annotations": annotations]])
            pod["spec", "tolerations"] = tolerations
            return try write(chain, .pods, pod, reader: reader)["spec", "tolerations"]
        }
        #expect(try admitted([]) == [["key": "team", "value": "a"]])
        #expect(try admitted([["key": "team", "operator": "Exists"]]) == [["key": "team", "operator": "Exists"]])
        #expect(throws: StatusError.self) { try admitted([["operator": "Exists"]]) }
        for bad: JSON in ["[", "{}", #"[{"key":3}]"#] {
            #expect(throws: StatusError.self) { try admitted([], defaults: bad) }
        }
    }

    @Test func `OwnerReferencesPermissionEnforcement keeps a user without rights from changing or blocking owners`()
        throws
    {
        let chain = try admission(["OwnerReferencesPermissionEnforcement"])
        func owned(blocks: Bool) -> JSON {
            let owner: JSON = [
                "apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "u", "blockOwnerDeletion": .bool(blocks)
            ]
            return ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "c", "ownerReferences": [owner]]]
        }
        _ = try write(chain, .configMaps, owned(blocks: false))
        _ = try write(chain, .configMaps, owned(blocks: true), old: owned(blocks: true))
        let blocking = #expect(throws: StatusError.self) { try write(chain, .configMaps, owned(blocks: true)) }
        #expect(blocking?.message.contains("can't set finalizers on") == true)
        let changing = #expect(throws: StatusError.self) {
            try write(chain, .configMaps, owned(blocks: false), old: [:])
        }
        #expect(changing?.message.contains("can't delete") == true)
    }

    @Test func `EventRateLimit refuses events beyond the allowance, and lets others write`() throws {
        let limits = try EventLimit.all(file: [
            "plugins": [
                [
                    "name": "EventRateLimit",
                    "configuration": [
                        "apiVersion": "eventratelimit.admission.k8s.io/v1alpha1", "kind": "Configuration",
                        "limits": [["type": "SourceAndObject", "qps": 1, "burst": 2]]
                    ]
                ]
            ]
        ])
        let chain = try admission(["EventRateLimit"], limits: limits)
        func event(_ about: String, _ uid: String, at time: Double) -> Int {
            let object: JSON = [
                "apiVersion": "v1", "kind": "Event",
                "metadata": ["name": .string("e-\(uid)"), "namespace": "oracle", "uid": .string(uid)],
                "involvedObject": ["kind": "Pod", "name": .string(about)]
            ]
            let events = GroupVersionResource("", "v1", "events")
            do throws(StatusError) { _ = try write(chain, events, object, now: time) } catch { return error.code }
            return 201
        }
        #expect((1...3).map { event("a", "\($0)", at: 100) } == [201, 201, 429])
        #expect(event("a", "2", at: 100) == 201, "the same request, planned again")
        #expect(event("b", "4", at: 100) == 201)
        #expect(event("a", "5", at: 101) == 201)
        #expect(event("a", "6", at: 101) == 429)
    }

    @Test func `a server refuses a flood of events`() async throws {
        let settings: JSON = [
            "apiVersion": "eventratelimit.admission.k8s.io/v1alpha1", "kind": "Configuration",
            "limits": [["type": "Namespace", "qps": 1, "burst": 2]]
        ]
        let limits = try EventLimit.all(file: ["plugins": [["name": "EventRateLimit", "configuration": settings]]])
        let choice = try PluginChoice(enable: ["EventRateLimit"], disable: [])
        let server = try await TestServer { rules in (rules.plugins, rules.eventLimits) = (choice, limits) }
        var answers: [Int] = []
        while answers.last != 429, answers.count < 200 {
            let event: JSON = [
                "apiVersion": "v1", "kind": "Event", "metadata": ["name": .string("e\(answers.count)")],
                "involvedObject": ["kind": "Pod", "namespace": "default", "name": "p"]
            ]
            answers.append(try server.json("POST", "/api/v1/namespaces/default/events", body: event).status)
        }
        #expect(answers.starts(with: [201, 201]))
        #expect(answers.last == 429)
        await server.stop()
    }

    @Test func `allowances of many keys stay within their number`() throws {
        let settings: JSON = [
            "apiVersion": "eventratelimit.admission.k8s.io/v1alpha1", "kind": "Configuration",
            "limits": [["type": "User", "qps": 1, "burst": 1, "cacheSize": 4]]
        ]
        let file: JSON = ["plugins": [["name": "EventRateLimit", "configuration": settings]]]
        var allowances = EventTokenBuckets(try #require(try EventLimit.all(file: file).first))
        for user in 0..<100 {
            let isAllowed = allowances.take("u\(user)", request: "\(user)", now: Double(user) / 1000)
            #expect(isAllowed)
            #expect(allowances.count <= 4)
        }
        let isAllowed = allowances.take("u99", request: "again", now: 0.1)
        #expect(!isAllowed)
    }

    @Test func `a plugin that cannot be switched is refused, not ignored`() throws {
        _ = try PluginChoice(enable: ["NodeRestriction", "PodSecurity"], disable: ["AlwaysPullImages"])
        for (enable, disable) in [
            (["Unknown"], []), (["ImagePolicyWebhook"], []), ([], ["NodeRestriction"]), ([], ["Unknown"]),
            (["PodSecurity"], ["PodSecurity"])
        ] {
            #expect(throws: PluginChoice.Problem.self) { try PluginChoice(enable: enable, disable: disable) }
        }
    }

    @Test(arguments: ["storageclass.kubernetes.io", "storageclass.beta.kubernetes.io"])
    func `both annotations that Kubernetes reads mark the default storage class`(prefix: String) throws {
        var reader = MemoryReader.cluster
        let mark: JSON = ["\(prefix)/is-default-class": "true"]
        reader.add(.storageClasses, ["metadata": ["name": "fast", "annotations": mark]])
        let claim: JSON = [
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": ["name": "c", "namespace": "oracle"],
            "spec": [:]
        ]
        let claims = GroupVersionResource("", "v1", "persistentvolumeclaims")
        #expect(try write(try admission([]), claims, claim, reader: reader)["spec", "storageClassName"] == "fast")
        let without = try write(try admission([], ["DefaultStorageClass"]), claims, claim, reader: reader)
        #expect(without["spec", "storageClassName"] == nil)
    }

    @Test func `a disabled plugin has no effect`() throws {
        let plain = try write(try admission([]), .pods, pod("i"))
        #expect(plain["spec", "tolerations"]?.elements.count == 2)
        let without = try write(try admission([], ["DefaultTolerationSeconds"]), .pods, pod("i"))
        #expect(without["spec", "tolerations"] == nil)
    }
}
