import API
import Adoption
import KVCore
import Objects
import Operations
import Testing

@Suite struct AdoptedKeysTests {
    private func imported(_ values: [(key: String, value: [UInt8])]) throws -> ImportedStore {
        ImportedStore(etcd: Samples.etcd(values), keys: try KubernetesKeys(nil))
    }

    private func exported(
        _ store: ImportedStore, _ known: KnownKinds, from: KubernetesKeys?, to: KubernetesKeys?
    ) throws -> ExportedStore {
        ExportedStore(try StoredObjects(store.records, from?.ring), known: known, keys: try to ?? KubernetesKeys(nil))
    }

    @Test func `a Service keeps its revision, its address and its node port`() throws {
        var service: JSON = Samples.object("v1", "Service", "web")
        service["spec"] = [
            "clusterIP": "10.96.0.5", "clusterIPs": ["10.96.0.5"], "ports": [["port": 80, "nodePort": 30080]]
        ]
        let store: ImportedStore = try imported([
            ("/registry/services/specs/shop/web", try SchemaTable.standard.encodeProtobuf(service)),
            ("/registry/ranges/servicenodeports", [1]), ("compact_rev_key", [])
        ])
        #expect(store.verdict.refusals == [] && store.objectCount == 2)
        #expect(store.records.get(Key("/registry/core/services/shop/web"))?.modRevision == Revision(10))
        for name in ["serviceip/10.96.0.5", "nodeport/30080/TCP"] {
            #expect(store.records.get(Key("/registry/allocations/\(name)"))?.value == Array("shop/web".utf8))
        }
        let back: ExportedStore = try exported(
            store, Samples.known(["Service": ["spec", "status"]]), from: nil, to: nil)
        #expect(
            back.records.map(\.key) == [
                Key("/registry/namespaces/kube-system"), Key("/registry/services/specs/shop/web")
            ])
    }

    @Test(arguments: ["/calico/a", "/registry/leasecandidates/shop/a", "/registry/pods/shop/a", "/registry/a.b/cs/d"])
    func `a key that is no object of a served kind is refused`(_ key: String) throws {
        let refusals: [String] = try imported([(key, Samples.object("v1", "Secret", "a").serialized())]).verdict
            .refusals
        #expect(refusals.count == 1 && refusals[0].contains(key))
    }

    @Test(arguments: [("kube-scheduler", 1), ("operator", 180)])
    func `Kubernetes' components do not wait for the master's Leases`(name: String, seconds: Int64) throws {
        let store: ImportedStore = try imported([
            (
                "/registry/leases/kube-system/\(name)",
                LeaderLease.renewed(nil, name: name, holder: "m1", now: 0).serialized()
            )
        ])
        let definition: JSON = [
            "properties": ["kind": [:], "apiVersion": [:], "metadata": [:], "spec": [:]],
            "x-kubernetes-group-version-kind": [["group": "coordination.k8s.io", "version": "v1", "kind": "Lease"]]
        ]
        let known = KnownKinds(openAPI: ["definitions": ["io.k8s.Lease": definition]])
        let back: ExportedStore = try exported(store, known, from: nil, to: nil)
        let record = try #require(back.records.first { $0.key == Key("/registry/leases/kube-system/\(name)") })
        #expect(try JSON.parse(record.value)["spec", "leaseDurationSeconds"]?.int == seconds)
    }

    @Test func `the key of the masters' settings is not given back`() throws {
        let key = "/registry/secrets/kube-system/\(SettingsKey.name)"
        let store = try imported([(key, SettingsKey().secret.serialized())])
        let back = try exported(store, Samples.known(["Secret": ["data", "immutable"]]), from: nil, to: nil)
        #expect(store.objectCount == 2 && back.verdict.refusals == [])
        #expect(back.records.map(\.key) == [Key("/registry/namespaces/kube-system")])
    }

    @Test func `an empty etcd is refused`() throws {
        #expect(ImportedStore(etcd: OrderedTree(), keys: try KubernetesKeys(nil)).verdict.refusals.count == 1)
    }

    @Test func `a definition of v1beta1 gives each version what they share`() throws {
        var legacy: JSON = Samples.object("apiextensions.k8s.io/v1beta1", "CustomResourceDefinition", "as.b.c", in: nil)
        legacy["spec"] = [
            "group": "b.c", "version": "v1", "scope": "Cluster", "names": ["plural": "as", "kind": "A"],
            "versions": [["name": "v1"], ["name": "v2"]], "validation": ["openAPIV3Schema": ["type": "object"]],
            "additionalPrinterColumns": [["name": "A", "type": "string", "JSONPath": ".a"]]
        ]
        let key: String = "/registry/apiextensions.k8s.io/customresourcedefinitions/as.b.c"
        let definition: JSON? = try StoredObjects(try imported([(key, legacy.serialized())]).records, nil).object(
            at: Key(key))
        let last: JSON? = definition?["spec", "versions"]?[1]
        #expect(last?["schema", "openAPIV3Schema", "type"] == "object")
        #expect(last?["additionalPrinterColumns"]?[0]?["jsonPath"] == ".a")
    }

    @Test(arguments: ["aescbc", "aesgcm", "secretbox"])
    func `an encrypted Secret is never converted to plain text`(_ provider: String) throws {
        let keys: KubernetesKeys = try Samples.keys("[{\(provider): KEY}, {identity: {}}]")
        var secret: JSON = Samples.object("v1", "Secret", "a")
        secret["data"] = ["a": "aG9yc2Vz"]
        let (key, known): (String, KnownKinds) = (
            "/registry/secrets/shop/a", Samples.known(["Secret": ["data", "type"]])
        )
        let store: ImportedStore = ImportedStore(etcd: Samples.etcd([(key, secret.serialized())]), keys: keys)
        let sealed: KeyValue = try #require(try exported(store, known, from: keys, to: keys).records.last)
        let again: ImportedStore = ImportedStore(etcd: Samples.etcd([(key, sealed.value)]), keys: keys)
        let ternKey: Key = Key("/registry/core/secrets/shop/a")
        #expect(sealed.isEncrypted && again.records.get(ternKey)?.isEncrypted == true)
        #expect(try StoredObjects(again.records, keys.ring).object(at: ternKey)?["data"] == secret["data"])
        let reading: KubernetesKeys = try Samples.keys("[{identity: {}}, {\(provider): KEY}]")
        #expect(ImportedStore(etcd: Samples.etcd([(key, sealed.value)]), keys: reading).verdict.refusals.count == 1)
        #expect(try imported([(key, sealed.value)]).verdict.refusals.count == 1)
        #expect(try exported(store, known, from: keys, to: nil).verdict.refusals.count == 1)
    }

    @Test func `the way back refuses a field or a kind that kube-apiserver lacks`() throws {
        var map: JSON = Samples.object("v1", "ConfigMap", "a")
        map["immutable"] = true
        let store: ImportedStore = try imported([("/registry/configmaps/shop/a", map.serialized())])
        let field: [String] = try exported(store, Samples.known(["ConfigMap": []]), from: nil, to: nil).verdict.refusals
        #expect(
            field == ["/registry/core/configmaps/shop/a: kube-apiserver has no field immutable, or its gate is closed"])
        #expect(try exported(store, Samples.known([:]), from: nil, to: nil).verdict.refusals.count == 1)
    }

    @Test(arguments: UInt64(1)...200) func `a damaged value is converted or refused, and never left out`(
        seed: UInt64
    ) throws {
        var chance: Seeded = Seeded(state: seed)
        var pod: JSON = Samples.object("v1", "Pod", "a")
        pod["spec"] = ["containers": [["name": "c", "image": .string(chance.text("ab:/", count: 1...30))]]]
        let value: [UInt8] = seed % 2 == 0 ? pod.serialized() : try SchemaTable.standard.encodeProtobuf(pod)
        let store: ImportedStore = try imported([("/registry/pods/shop/a", chance.damage(value))])
        #expect(store.objectCount + store.verdict.refusals.count == 2)
    }

    @Test func `a difference names paths, and an empty object is not an absent one`() {
        #expect(ObjectDifference.paths(["a": [["b": 1, "c": nil]], "d": [:]], ["a": [["b": 2]]]) == ["a[0].b", "d"])
    }

    @Test func `etcd's checksum is CRC-32C`() {
        #expect(
            EtcdDirectory.checksum(Array("56789".utf8), after: EtcdDirectory.checksum(Array("1234".utf8)))
                == 0xE306_9283)
    }
}
