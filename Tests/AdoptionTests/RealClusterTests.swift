// The settings that common installers add to kubeadm's, and the objects that upgrades leave behind.
import API
import Adoption
import KVCore
import Operations
import Testing

@Suite struct RealClusterTests {
    private func settings(server: String, controllers: String = "", etcd: String = "") throws -> MasterSettings {
        let texts: [KubeadmComponent: String] = [.apiServer: server, .controllerManager: controllers, .etcd: etcd]
        return try Samples.settings(texts.mapValues { $0.split(whereSeparator: \.isWhitespace).map { "--\($0)" } })
    }

    @Test(arguments: [
        ("a pod range", "", "cluster-cidr=10.244.0.0/16"),
        ("no pod range", "", "allocate-node-cidrs=false"),
        ("OpenID Connect", "oidc-issuer-url=https://id.test oidc-client-id=a oidc-username-prefix=id#", ""),
        ("haproxy on the same machine", "secure-port=8443 bind-address=10.0.0.1", ""),
        ("kind", "runtime-config=", "enable-hostpath-provisioner=true"),
        (
            "Kubespray",
            """
            anonymous-auth=True service-account-lookup=True storage-backend=etcd3 endpoint-reconciler-type=lease
            apiserver-count=3 kubelet-preferred-address-types=InternalDNS,InternalIP
            """, "configure-cloud-routes=false"
        ),
        (
            "KubeOne", "tls-cipher-suites=TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
            "flex-volume-plugin-dir=/a"
        ),
        ("Cluster API", "", "cloud-provider=external"),
        ("CIS benchmark", "profiling=false", "feature-gates=RotateKubeletServerCertificate=true"),
        ("minikube", "", "leader-elect=false")
    ])
    func `an installer's flags are taken, and fit into the settings file`(
        _ name: String, server: String, controllers: String
    ) throws {
        let taken = try settings(server: server, controllers: controllers)
        #expect(taken.verdict.refusals == [])
        #expect(
            ServiceFlags(.master, file: try ServiceFlags(.master, escaping: taken.flags).text())?.flags == taken.flags)
    }

    @Test(arguments: UInt64(1)...100) func `the settings file holds any value`(seed: UInt64) throws {
        var chance = Seeded(state: seed)
        let flags = (0..<4).map { _ in "--a=" + chance.text("a \t\n\\'\"$`*#;é\u{301}", count: 0...8) }
        let text = try ServiceFlags(.master, escaping: flags).text()
        let read = try #require(ServiceFlags(.master, file: text))
        #expect(try read.flags == flags && read.text() == text)
    }

    @Test func `a hardened cluster stays so`() throws {
        let taken = try settings(
            server: """
                enable-admission-plugins=AlwaysPullImages enable_admission_plugins=NodeRestriction anonymous-auth=F
                tls-cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
                """, controllers: "bind-address=127.0.0.1", etcd: "election-timeout=5000")
        #expect(taken.value("enable-admission-plugins") == "AlwaysPullImages,NodeRestriction")
        #expect(taken.value("anonymous-auth") == "false" && taken.value("controller-manager-port") == "0")
        #expect(taken.value("tls-cipher-suites")?.hasSuffix(",TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256") == true)
        #expect(taken.value("election-timeout") == "5000" && taken.value("heartbeat-interval") == "100")
        for flag in ["feature-gates=ImageVolume=false", "tls-cipher-suites=TLS_RSA_WITH_AES_128_GCM_SHA256"] {
            #expect(try settings(server: flag).verdict.refusals.count == 1)
        }
    }

    @Test func `a link to the CAs is followed`() throws {
        let pod = try StaticPod(
            .controllerManager, manifest: Samples.manifest(.controllerManager, ["--root-ca-file=/in/ca.crt"]))
        #expect(MasterSettings([pod], pki: "/link").verdict.refusals.count == 1)
        let linked = MasterSettings([pod], pki: "/link") { $0 == "/link/ca.crt" ? "/srv/out/ca.crt" : $0 }
        #expect(linked.verdict.refusals == [])
    }

    /// The object in protobuf, under the name of an older version.
    private func aged(_ object: JSON, _ suffix: String) throws -> [UInt8] {
        let head = ProtobufEnvelope.head(apiVersion: object.apiVersion, kind: object.kind)
        return ProtobufEnvelope.head(apiVersion: object.apiVersion + suffix, kind: object.kind)
            + (try SchemaTable.standard.encodeProtobuf(object)).dropFirst(head.count)
    }

    @Test func `a store that went through upgrades keeps its meaning`() throws {
        var level = Samples.object("flowcontrol.apiserver.k8s.io/v1", "PriorityLevelConfiguration", "a", in: nil)
        level["spec"] = ["type": "Limited", "limited": ["nominalConcurrencyShares": 0]]
        var slice = Samples.object("discovery.k8s.io/v1", "EndpointSlice", "a")
        slice["endpoints"] = [["addresses": ["10.0.0.1"], "deprecatedTopology": ["topology.kubernetes.io/zone": "z"]]]
        var budget = Samples.object("policy/v1", "PodDisruptionBudget", "a")
        budget["spec"] = ["selector": [:]]
        let etcd = Samples.etcd([
            ("/registry/prioritylevelconfigurations/a", try aged(level, "beta3")),
            ("/registry/endpointslices/shop/a", try aged(slice, "beta1")),
            ("/registry/poddisruptionbudgets/shop/a", try aged(budget, "beta1")), ("/registry/podsecuritypolicy/a", [1])
        ])
        let store = ImportedStore(etcd: etcd, keys: try KubernetesKeys(nil))
        #expect(store.verdict.refusals == [] && store.verdict.notes.count == 1)
        let objects = try StoredObjects(store.records, nil)
        var byKind: [String: JSON] = [:]
        try objects.forEach {
            let object = try objects.entry($0).object
            byKind[object.kind] = object
        }
        #expect(byKind[level.kind]?["spec", "limited", "nominalConcurrencyShares"] == 30)
        #expect(byKind[slice.kind]?["endpoints"]?[0]?["zone"] == "z")
        #expect(byKind[budget.kind]?["spec", "selector", "matchExpressions"]?[0]?["operator"] == "Exists")
    }

    private func imported(_ key: String, _ value: [UInt8]) throws -> JSON {
        let store = ImportedStore(etcd: Samples.etcd([(key, value)]), keys: try KubernetesKeys(nil))
        #expect(store.verdict.refusals == [])
        let objects = try StoredObjects(store.records, nil)
        var found: [JSON] = []
        try objects.forEach { found.append(try objects.entry($0).object) }
        return try #require(found.first { $0.name == "a" })
    }

    private func stored(_ apiVersion: String, _ kind: String, _ build: (inout ProtobufWriter) -> Void) -> [UInt8] {
        var body = ProtobufWriter()
        body.message(1) { metadata in
            metadata.string(1, "a")
            metadata.string(3, "shop")
        }
        body.message(2, build)
        return ProtobufEnvelope.head(apiVersion: apiVersion, kind: kind)
            + ProtobufEnvelope.bodyHead(bytes: body.bytes.count) + body.bytes
    }

    @Test(arguments: ["extensions/v1beta1", "networking.k8s.io/v1beta1"])
    func `an old Ingress keeps its backends, and its paths get a type`(version: String) throws {
        var path = ProtobufWriter()
        path.message(2) { backend in
            backend.string(1, "web")
            backend.message(2) { $0.int(2, 80) }
        }
        let value = stored(version, "Ingress") { spec in
            spec.message(1) { backend in
                backend.string(1, "other")
                backend.message(2) { $0.string(3, "http") }
            }
            spec.message(3) { $0.message(2) { $0.message(1) { $0.field(1, bytes: path.bytes) } } }
        }
        let ingress = try imported("/registry/ingress/shop/a", value)
        #expect(ingress["spec", "defaultBackend"] == ["service": ["name": "other", "port": ["name": "http"]]])
        #expect(
            ingress["spec", "rules"]?[0]?["http", "paths"]?[0] == [
                "pathType": "ImplementationSpecific", "backend": ["service": ["name": "web", "port": ["number": 80]]]
            ])
    }

    @Test func `an old endpoint's hints do not become its zone`() throws {
        let value = stored("discovery.k8s.io/v1beta1", "EndpointSlice") { endpoint in
            endpoint.string(1, "10.0.0.1")
            endpoint.message(7) { $0.message(1) { $0.string(1, "z") } }
        }
        let endpoint = try imported("/registry/endpointslices/shop/a", value)["endpoints"]?[0]
        #expect(endpoint?["hints"] == ["forZones": [["name": "z"]]] && endpoint?["zone"]?.string == nil)
    }

    @Test(arguments: UInt64(1)...200) func `a damaged old object is taken or refused by its key`(seed: UInt64) throws {
        var chance = Seeded(state: seed)
        let noise = (0..<Int.random(in: 0...12, using: &chance)).map { _ in UInt8.random(in: 0...26, using: &chance) }
        let value = stored("extensions/v1beta1", "Ingress") { $0.field(1, bytes: noise) }
        let key = "/registry/ingress/shop/a"
        let store = ImportedStore(etcd: Samples.etcd([(key, value)]), keys: try KubernetesKeys(nil))
        let isTaken = store.records.get(Key("/registry/networking.k8s.io/ingresses/shop/a")) != nil
        #expect(store.verdict.refusals.map { $0.contains(key) } == (isTaken ? [] : [true]))
    }
}
