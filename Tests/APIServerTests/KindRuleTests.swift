// The rules of kinds without a server, which allows stored objects that an earlier release accepted.
import API
import Kinds
import Objects
import Testing

private let resources = SchemaTable().served
private let kinds = KindTable()

/// Prepares and validates a write. Each fault is `field: message`.
private func write(
    _ kind: String, _ new: JSON, old: JSON? = nil, to subresource: String = ""
) throws -> (object: JSON, faults: [String], warnings: [String]) {
    let resource = try #require(resources.first { $0.kind.kind == kind })
    let behavior = kinds.behavior(resource.resource)
    func named(_ object: JSON) -> JSON {
        var object = object
        if object.name.isEmpty { object["metadata", "name"] = "a" }
        if resource.isNamespaced { object["metadata", "namespace"] = "default" }
        return object
    }
    var request = WriteRequest(
        operation: old == nil ? .create : .update,
        attributes: RequestAttributes(user: .loopback, verb: "update", isResourceRequest: true), kind: resource.kind,
        object: named(new), old: old.map(named), isDryRun: false, now: 0)
    let faults: [StatusCause]
    if old == nil {
        behavior.prepareForCreate(&request)
        faults = behavior.validateCreate(request)
    } else {
        behavior.prepareForUpdate(&request, subresource: subresource)
        faults = behavior.validateUpdate(request, subresource: subresource)
    }
    let warnings = subresource == "status" ? behavior.statusWarnings(request.object) : behavior.warnings(request)
    return (request.object, faults.map { "\($0.field): \($0.message)" }, request.warnings + warnings)
}

/// Puts the text of each case in the place of `@` in the template, and expects a fault with the case's words, or none
/// for "". With `old`, the write is an update. A stored object with the fault must stay updatable.
private func expect(
    _ kind: String, _ template: String, old: String? = nil, to subresource: String = "", isStorable: Bool = true,
    _ cases: [(text: String, words: String)]
) throws {
    func object(_ text: String) throws -> JSON { try JSON.parse(template.replacing("@", with: text)) }
    for (text, words) in cases {
        let faults = try write(kind, try object(text), old: try old.map(object), to: subresource).faults
        #expect(words.isEmpty ? faults.isEmpty : faults.contains { $0.contains(words) }, "\(text): \(faults)")
        guard isStorable, !words.isEmpty else { continue }
        let again = try write(kind, try object(text), old: try object(text), to: subresource).faults
        #expect(!again.contains { $0.contains(words) }, "\(text) is stored: \(again)")
    }
}

/// A JSON list's content, in which `#` is each element's number.
private func many(_ count: Int, _ element: String) -> String {
    (0..<count).map { element.replacing("#", with: String($0)) }.joined(separator: ",")
}

private func long(_ count: Int) -> String { String(repeating: "a", count: count) }

struct PodStatusRuleTests {
    private let spec = #"""
        "spec":{"resourceClaims":[{"name":"gpu"}],"containers":[{"name":"c",
        "resources":{"requests":{"a.io/b":"1"},"claims":[{"name":"gpu","request":"r"}]}}]}
        """#

    @Test func `the claims in a pod's status refer to its spec`() throws {
        try expect(
            "Pod", #"{\#(spec),"status":{"resourceClaimStatuses":[@]}}"#, old: "", to: "status",
            [
                (#"{"name":"gpu","resourceClaimName":"a-gpu"}"#, ""), (#"{"name":"b"}"#, "must match the name"),
                (#"{"name":"gpu"},{"name":"gpu"}"#, "[1].name: Duplicate"),
                (#"{"name":"gpu","resourceClaimName":"A"}"#, "resourceClaimName: Invalid")
            ])
        let mapping = #"{"containerName":"c","resourceName":"a.io/b","requestName":"r"}"#
        try expect(
            "Pod", #"{\#(spec),"status":{"extendedResourceClaimStatus":@}}"#, old: "null", to: "status",
            [
                (#"{"resourceClaimName":"a","requestMappings":[\#(mapping)]}"#, ""),
                ("{}", "at least one request mapping"), ("{}", "resourceClaimName: Required"),
                (#"{"requestMappings":[{"containerName":"c"}]}"#, "must match the extended resource name"),
                (#"{"requestMappings":[{}]}"#, "containerName: Invalid"),
                (#"{"requestMappings":[\#(mapping),\#(mapping)]}"#, "[1].requestName: Duplicate")
            ])
    }

    @Test func `a container's status has valid users and health of devices`() throws {
        func health(_ devices: String, of name: String = "a.io/b") -> String {
            #""allocatedResourcesStatus":[{"name":"\#(name)","resources":[\#(devices)]}]"#
        }
        try expect(
            "Pod", #"{\#(spec),"status":{"containerStatuses":[{"name":"c",@}]}}"#, old: #""ready":true"#, to: "status",
            [
                (health(#"{"resourceID":"x","health":"Healthy"}"#), ""), (health("", of: "claim:gpu/r"), ""),
                (health("", of: "claim:gpu"), "resource claims"), (health("", of: "cpu"), "resource requests"),
                (health("{}"), "health: Unsupported"), (health("{},{}"), "[1].resourceID: Duplicate"),
                (health(#"{"message":""}"#), "must be non-empty"),
                (health(#"{"message":"\#(long(1025))"}"#), "Too long"),
                (#""user":{"linux":{"uid":0,"gid":0}}"#, ""), (#""user":{"linux":{"uid":-1}}"#, "linux.uid: Invalid"),
                (#""user":{"linux":{"supplementalGroups":[-1]}}"#, "supplementalGroups[0]: Invalid")
            ])
        try expect(
            "Pod", #"{"spec":{"os":{"name":"windows"}},"status":{"ephemeralContainerStatuses":[@]}}"#, old: "",
            to: "status",
            [("{\(health(""))}", "must not be specified"), (#"{"user":{"linux":{}}}"#, "for a windows pod")])
    }

    @Test func `a status keeps observed generations, loses gated fields and warns about addresses`() throws {
        let condition: JSON = ["type": "Ready", "observedGeneration": 1]
        let old: JSON = ["status": ["observedGeneration": 2, "conditions": [condition]]]
        let new = try JSON.parse(
            #"""
            {"status":{"conditions":[{"type":"Ready"},{"type":"Ready"}],"podIPs":[{"ip":"2001:DB8::1"}],
            "nodeAllocatableResourceClaimStatuses":[{}],"containerStatuses":[{"volumeMounts":[{"volumeStatus":{}}]}]}}
            """#)
        let result = try write("Pod", new, old: old, to: "status")
        #expect(result.object["status", "observedGeneration"]?.int == 2)
        let conditions = result.object["status", "conditions"]?.elements ?? []
        #expect(conditions.map { $0["observedGeneration"]?.int } == [1, nil])
        #expect(!result.object.text.contains("nodeAllocatable") && !result.object.text.contains("volumeStatus"))
        #expect(result.warnings.count == 1 && result.warnings[0].hasPrefix("status.podIPs[0].ip: IPv6 address"))
    }

    @Test func `a resize needs a kubelet that reports resources, and changes only CPU and memory`() throws {
        try expect(
            "Pod", #"{"spec":{},"status":{"containerStatuses":[{"state":{"running":{}}@}]}}"#, old: "", to: "resize",
            isStorable: false, [("", "without support for resize")])
        let reported: JSON = ["state": ["running": [:]], "resources": [:]]
        let pod: JSON = ["spec": [:], "status": ["containerStatuses": [reported]]]
        #expect(try write("Pod", pod, old: pod, to: "resize").faults.isEmpty)
        try expect(
            "Pod", #"{"spec":{"initContainers":[{"name":"c","resources":{@}}]}}"#, old: "", to: "resize",
            [(#""limits":{"a.io/b":"1"}"#, "spec.initContainers[0]: Forbidden: only cpu and memory resources for init")]
        )
    }
}

struct DeviceRuleTests {
    private let slice = #""driver":"a.io","pool":{"name":"p","resourceSliceCount":1}"#
    private let identity = #""driver":"a.io","pool":"p","device":"d""#
    private let claim = #""spec":{"devices":{"requests":[{"name":"r"}]}}"#

    @Test func `a capacity's request policy fits the capacity and its default`() throws {
        let device = #"{"name":"d","allowMultipleAllocations":true,"capacity":{"m":{"value":"8","requestPolicy":{@}}}}"#
        try expect(
            "ResourceSlice", #"{"spec":{\#(slice),"allNodes":true,"devices":[\#(device)]}}"#,
            [
                (#""default":"2","validValues":["1","2"]"#, ""),
                (#""default":"3","validRange":{"min":"1","max":"7","step":"2"}"#, ""),
                (#""validValues":["1"],"validRange":{}"#, "exactly one policy"),
                (#""validValues":["1"]"#, "required when validValues"),
                (#""default":"1","validValues":["2","1"]"#, "ascending"),
                (#""default":"1","validValues":["1","1"]"#, "Duplicate"),
                (#""default":"1","validValues":["9"]"#, "option is larger"),
                (#""default":"1","validValues":["2"]"#, "default value is not valid"),
                (#""default":"1","validValues":[\#(many(11, ##""#""##))]"#, "Too many: 11"),
                (#""default":"1","validRange":{}"#, "min: Required"),
                (#""default":"9","validRange":{"min":"9"}"#, "min is larger than capacity value: 8"),
                (#""default":"1","validRange":{"min":"2"}"#, "default is less than min: 2"),
                (#""default":"2","validRange":{"min":"2","max":"1"}"#, "min is larger than max: 1"),
                (#""default":"2","validRange":{"min":"1","max":"1"}"#, "default is more than max: 1"),
                (#""default":"1","validRange":{"min":"1","max":"9"}"#, "max is larger than capacity"),
                (#""default":"1","validRange":{"min":"1","step":"8"}"#, "one step 9 is larger"),
                (#""default":"2","validRange":{"min":"1","step":"2"}"#, "not a multiple of a given step (2) from (1)"),
                (#""default":"1","validRange":{"min":"1","step":"0"}"#, "greater than zero")
            ])
    }

    @Test func `a slice's devices stay within their limits and select nodes`() throws {
        let tainted = ##"{"name":"d#","allNodes":true,"taints":[{"key":"a","effect":"None"}]}"##
        let (uses, counters) = (many(3, ##"{"counterSet":"s#"}"##), many(33, ##""c#":{}"##))
        try expect(
            "ResourceSlice", #"{"spec":{\#(slice),"perDeviceNodeSelection":true,"devices":[@]}}"#,
            [
                (many(64, tainted), ""), (many(65, tainted), "at most 64 items"),
                (#"{"consumesCounters":[\#(uses)]}"#, "at most 2 items"),
                (#"{"consumesCounters":[{"counters":{\#(counters)}}]}"#, "at most 32 items"),
                (#"{"consumesCounters":[{}]}"#, "counterSet: Required"),
                (#"{"bindingConditions":["a","b","c","d","e"]}"#, "at most 4 items"),
                (#"{"bindingConditions":["a"],"bindingFailureConditions":["a"]}"#, "must not overlap"),
                (#"{"nodeName":""}"#, "must not be empty"), (#"{"nodeName":"A"}"#, "nodeName: Invalid"),
                (#"{"allNodes":false}"#, "unset or set to true"), (#"{"nodeSelector":{}}"#, "nodeSelectorTerms"),
                (#"{"nodeName":"a","allNodes":true}"#, "{`nodeName`, `allNodes`}")
            ])
    }

    @Test func `a slice loses gated fields, and a driver with capitals gets a warning`() throws {
        let device: JSON = ["attributes": ["a": ["int": 1, "ints": [1]]], "nodeAllocatableResourceMappings": [:]]
        let result = try write("ResourceSlice", ["spec": ["driver": "A.io", "devices": [device]]])
        let left: JSON = ["attributes": ["a": ["int": 1]]]
        #expect(result.object["spec", "devices"]?.elements == [left])
        #expect(result.warnings.count == 1)
    }

    @Test func `an allocation has limits, valid share IDs and known requests`() throws {
        func shared(_ id: String) -> String {
            #"{"devices":{"results":[{"request":"r",\#(identity),"shareID":"\#(id)"}]}}"#
        }
        let id = "0123abcd-0000-4000-8000-000000000000"
        try expect(
            "ResourceClaim", #"{\#(claim),"status":{"allocation":@}}"#, old: "null", to: "status",
            [
                (shared(id), ""), (shared(id.uppercased()), "normalized form"), (shared("{\(id)}"), "normalized form"),
                (shared("a"), "invalid UUID length: 1"), (shared(long(36)), "invalid UUID format"),
                (#"{"devices":{"results":[\#(many(33, "{}"))]}}"#, "at most 32 items"),
                (#"{"devices":{"config":[\#(many(65, "{}"))]}}"#, "at most 64 items"),
                (#"{"devices":{"config":[{"requests":["b"]}]}}"#, "must be the name of a request")
            ])
    }

    @Test func `a driver's report on a device has valid data and addresses`() throws {
        let allocation = #""allocation":{"devices":{"results":[{\#(identity)}]}}"#
        try expect(
            "ResourceClaim", #"{\#(claim),"status":{\#(allocation),"devices":[{\#(identity),@}]}}"#,
            old: #""data":{}"#, to: "status",
            [
                (#""networkData":{"ips":["10.0.0.1/24","2001:db8::1/64"]}"#, ""),
                (#""networkData":{"ips":["10.0.0.1"]}"#, "in CIDR form"),
                (#""networkData":{"ips":["010.0.0.1/24"]}"#, #"canonical form ("10.0.0.1/24")"#),
                (#""networkData":{"ips":["10.0.0.1/8","10.0.0.1/8"]}"#, "Duplicate"),
                (#""networkData":{"interfaceName":"\#(long(257))"}"#, "256 bytes"),
                (#""networkData":{"hardwareAddress":"\#(long(129))"}"#, "128 bytes"),
                (#""data":[1]"#, "must be a valid JSON object"), (#""data":{"a":"\#(long(10240))"}"#, "Too long"),
                (#""conditions":[\#(many(9, "{}"))]"#, "at most 8 items"),
                (#""data":{}},{\#(identity),"data":{}"#, "Duplicate")
            ])
    }

    @Test func `an attribute's name may have several slashes`() throws {
        let claim = #"{"spec":{"devices":{"constraints":[{"matchAttribute":"@"}]}}}"#
        try expect("ResourceClaim", claim, [("a/b/c", ""), ("a/-", "C identifier")])
    }
}

struct PlatformUpdateTests {
    @Test func `terms of a storage class are equal whatever the order of their values`() throws {
        let term = #"{"matchLabelExpressions":[{"key":"a","values":["a","b"]}]}"#
        try expect(
            "StorageClass",
            #"""
            {"provisioner":"a","volumeBindingMode":"Immediate",
            "allowedTopologies":[\#(term),{"matchLabelExpressions":[{"key":"a","values":[@]}]}]}
            """#, [(#""b""#, ""), (#""b","a""#, "Duplicate")])
    }

    @Test func `a hand of queues may need at most 60 bits of a hash`() throws {
        try expect(
            "PriorityLevelConfiguration",
            #"""
            {"spec":{"type":"Limited","limited":{"limitResponse":{"type":"Queue",
            "queuing":{"queueLengthLimit":1,"queues":16,"handSize":@}}}}}
            """#, [("15", ""), ("16", "entropy")])
    }

    @Test func `a binding of a mutating policy cannot match deletions`() throws {
        try expect(
            "MutatingAdmissionPolicyBinding",
            #"""
            {"spec":{"policyName":"a","matchResources":{"matchPolicy":"Exact","resourceRules":[
            {"apiGroups":["*"],"apiVersions":["*"],"resources":["*"],"operations":["@"]}]}}}
            """#, [("CREATE", ""), ("DELETE", "Unsupported")])
    }

    @Test func `a certificate request's condition keeps its transition time only with its status`() throws {
        let (then, now): (JSON, JSON) = ("2020-01-01T00:00:00Z", "1970-01-01T00:00:00Z")
        let stored: JSON = ["type": "A", "status": "True", "lastUpdateTime": then, "lastTransitionTime": then]
        let old: JSON = ["status": ["conditions": [stored]]]
        for (status, time) in [("True", then), ("False", now)] {
            let new: JSON = ["status": ["conditions": [["type": "A", "status": .string(status)]]]]
            let written = try write("CertificateSigningRequest", new, old: old, to: "status").object
            let condition: JSON = written["status", "conditions"]?[0] ?? [:]
            #expect(condition["lastUpdateTime"] == now && condition["lastTransitionTime"] == time)
        }
    }

    @Test func `a field of a CSI driver behind a feature gate is dropped unless it is stored`() throws {
        let driver: JSON = ["spec": ["preventPodSchedulingIfMissing": true]]
        #expect(try write("CSIDriver", driver).object["spec"] == [:])
        #expect(try write("CSIDriver", driver, old: driver).object["spec"] == driver["spec"])
    }
}

struct KindRuleTests {
    @Test func `some subresources cannot change the metadata`() throws {
        let cases = [
            ("Pod", "resize", true), ("Pod", "ephemeralcontainers", true), ("Pod", "status", false),
            ("ResourceClaim", "status", true), ("VolumeAttachment", "status", true), ("APIService", "status", true),
            ("CustomResourceDefinition", "status", false), ("ResourceClaim", "", false)
        ]
        let old: JSON = ["metadata": ["finalizers": ["a.io/b"]], "spec": [:]]
        let new: JSON = ["metadata": ["labels": ["a": "b"]], "spec": [:]]
        for (kind, subresource, isFixed) in cases {
            let object = try write(kind, new, old: old, to: subresource).object
            #expect(object.labels.isEmpty == isFixed && object.finalizers.isEmpty != isFixed, "\(kind) \(subresource)")
        }
    }

    @Test func `some kinds check the generateName of an update`() throws {
        let template = #"{"metadata":{"generateName":"@"}}"#
        try expect("IPAddress", template, old: "", [("a", "must be a valid IP address")])
        try expect("ConfigMap", template, old: "", [("a-", ""), ("A", "generateName: Invalid")])
        try expect("Lease", template, old: "", [("A", "")])
    }

    @Test func `rules for single fields refuse new faults and leave stored ones`() throws {
        let prefix = "service.kubernetes.io/topology"
        let annotations = #""\#(prefix)-mode":"Auto","\#(prefix)-aware-hints":"@""#
        try expect(
            "Service", #"{"metadata":{"annotations":{\#(annotations)}},"spec":{"type":"ExternalName"}}"#,
            [("Disabled", "must match annotations")])
        try expect(
            "PersistentVolume", #"{"spec":{"glusterfs":{"endpointsNamespace":"@"}}}"#,
            [("", "if the endpointnamespace is set"), ("A", "endpointsNamespace: Invalid")])
        try expect(
            "Pod", #"{"metadata":{"annotations":{"kubernetes.io/config.mirror":"a"}},"spec":{"resourceClaims":[@]}}"#,
            [("{}", "static pods do not support resource claims")])
        try expect(
            "PodDisruptionBudget", #"{"status":{"conditions":[@]}}"#, old: "", to: "status",
            [
                (#"{"reason":"\#(long(1025))"}"#, "reason: Too long"),
                (#"{"message":"\#(long(32769))"}"#, "message: Too long")
            ])
    }

    @Test func `an issued certificate consists of certificate blocks`() throws {
        let cases = [
            ("CERTIFICATE", "MAA=", ""), ("PRIVATE KEY", "MAA=", "only CERTIFICATE PEM blocks"),
            ("CERTIFICATE", "a: b\n\nMAA=", "no PEM block headers"), ("CERTIFICATE", "AAAA", "malformed certificate")
        ]
        try expect(
            "CertificateSigningRequest", #"{"status":{"certificate":"@"}}"#, old: "", to: "status",
            cases.map { type, content, words in
                (Base64.encode(Array("-----BEGIN \(type)-----\n\(content)\n-----END \(type)-----\n".utf8)), words)
            })
    }

    @Test func `a definition's later rules hold for new faults only`() throws {
        func definition(version: String = "", schema: String = "", spec: String = "") throws -> JSON {
            try JSON.parse(
                #"""
                {"metadata":{"name":"as.a.io"},"status":{"storedVersions":["v1"]},"spec":{\#(spec)"group":"a.io",
                "scope":"Cluster","names":{"plural":"as","singular":"a","kind":"A","listKind":"AList"},"versions":[
                {\#(version)"name":"v1","storage":true,"schema":{"openAPIV3Schema":{\#(schema)"type":"object"}}}]}}
                """#)
        }
        let webhook = #"{"clientConfig":{"url":"https://a.io"},"conversionReviewVersions":["v1","v1"]}"#
        let cases = [
            (try definition(version: #""deprecated":true,"deprecationWarning":"\u200b","#), "non-printable"),
            (try definition(spec: #""preserveUnknownFields":true,"#), "cannot set to true"),
            (try definition(spec: #""conversion":{"strategy":"Webhook","webhook":\#(webhook)},"#), "duplicate version"),
            (
                try definition(schema: #""x-kubernetes-validations":[{"rule":"true","optionalOldSelf":true}],"#),
                "may not be set if oldSelf is not used"
            )
        ]
        let kind = "CustomResourceDefinition"
        for (faulty, words) in cases {
            let faults = try write(kind, faulty, old: try definition()).faults
            #expect(faults.count == 1 && faults[0].contains(words), "\(faults)")
            var changed = faulty
            changed["spec", "names", "shortNames"] = ["b"]
            #expect(try write(kind, changed, old: faulty).faults == [])
        }
        for (schema, words) in [
            (#""x-kubernetes-list-type":"map","#, "must have a schema if"),
            (#""x-kubernetes-validations":[{"rule":"true","messageExpression":" "}],"#, "must be non-empty if")
        ] {
            #expect(try write(kind, try definition(schema: schema)).faults.contains { $0.contains(words) }, "\(words)")
        }
        var plain = try definition()
        plain["spec", "group"] = "a.k8s.io"
        var approved = plain
        approved["metadata", "annotations"] = ["api-approved.kubernetes.io": "unapproved"]
        #expect(try write(kind, plain, old: approved).faults.count == 1)
    }
}
