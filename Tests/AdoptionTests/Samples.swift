// Manifests, objects and keys as kubeadm and kube-apiserver write them.
import API
import Adoption
import KVCore
import Objects

/// SplitMix64.
struct Seeded: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        let mixed: UInt64 = (state ^ (state >> 30)) &* 0xBF58_476D_1CE4_E5B9
        return ((mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB) ^ (mixed >> 31)
    }

    mutating func text(_ alphabet: String, count: ClosedRange<Int>) -> String {
        String((0..<Int.random(in: count, using: &self)).compactMap { _ in alphabet.randomElement(using: &self) })
    }

    /// Replaces some bytes, and may cut off the end.
    mutating func damage(_ original: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = original
        for _ in 0..<3 { bytes[Int.random(in: bytes.indices, using: &self)] = UInt8.random(in: 0...255, using: &self) }
        return next() % 4 == 0 ? Array(bytes.prefix(Int.random(in: bytes.indices, using: &self))) : bytes
    }
}

enum Samples {
    static let pki: String = "/etc/kubernetes/pki"
    private static let standardFlags: [KubeadmComponent: [String]] = [
        .etcd: [
            "--name=a", "--data-dir=/etc/kubernetes/data", "--initial-advertise-peer-urls=https://10.0.0.1:2380",
            "--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379",
            "--listen-peer-urls=https://10.0.0.1:2380"
        ],
        .apiServer: [
            "--advertise-address=10.0.0.1", "--allow-privileged=true", "--etcd-servers=https://127.0.0.1:2379",
            "--kubelet-preferred-address-types=InternalIP,Hostname", "--client-ca-file=\(pki)/ca.crt",
            "--enable-bootstrap-token-auth=true"
        ],
        .controllerManager: ["--allocate-node-cidrs=true", "--controllers=*,bootstrapsigner,tokencleaner"]
    ]

    static func manifest(_ component: KubeadmComponent, _ flags: [String]) -> [UInt8] {
        let container: JSON = [
            "command": .array(([component.rawValue] + flags).map { .string($0) }),
            "volumeMounts": [["name": "own", "mountPath": "/etc/kubernetes"], ["name": "moved", "mountPath": "/in/"]]
        ]
        let volumes: JSON = [
            ["name": "own", "hostPath": ["path": "/etc/kubernetes"]],
            ["name": "moved", "hostPath": ["path": "/srv/out"]]
        ]
        return YAML.write(["spec": ["hostNetwork": true, "containers": [container], "volumes": volumes]])
    }

    static func settings(_ more: [KubeadmComponent: [String]] = [:]) throws -> MasterSettings {
        let pods: [StaticPod] = try KubeadmComponent.allCases.map {
            try StaticPod($0, manifest: manifest($0, standardFlags[$0, default: []] + more[$0, default: []]))
        }
        return MasterSettings(pods, pki: pki)
    }

    /// `providers` is a list in YAML, in which `KEY` stands for one key.
    static func keys(_ providers: String) throws -> KubernetesKeys {
        let key: String = "{keys: [{name: one, secret: \(Base64.encode([UInt8](repeating: 7, count: 32)))}]}"
        let text: String = """
            apiVersion: apiserver.config.k8s.io/v1
            kind: EncryptionConfiguration
            resources: [{resources: [secrets], providers: \(providers.replacing("KEY", with: key))}]
            """
        return try KubernetesKeys(try EncryptionConfiguration(text: Array(text.utf8), file: "keys"))
    }

    static func object(_ apiVersion: String, _ kind: String, _ name: String, in namespace: String? = "shop") -> JSON {
        var object: JSON = [
            "kind": .string(kind), "apiVersion": .string(apiVersion), "metadata": ["name": .string(name)]
        ]
        object["metadata", "namespace"] = namespace.map { .string($0) }
        return object
    }

    /// The keys of an etcd with kube-system and these values, each at a revision of its own.
    static func etcd(_ values: [(key: String, value: [UInt8])]) -> OrderedTree {
        let system: [UInt8] = object("v1", "Namespace", "kube-system", in: nil).serialized()
        var tree: OrderedTree = OrderedTree()
        for (index, (key, value)) in (values + [("/registry/namespaces/kube-system", system)]).enumerated() {
            let revision: Revision = Revision(Int64(index + 10))
            tree.put(KeyValue(key: Key(key), value: value, createRevision: revision, modRevision: revision, version: 1))
        }
        return tree
    }

    /// A kube-apiserver that knows these kinds of `v1`, each with these fields.
    static func known(_ kinds: [String: [String]]) -> KnownKinds {
        var definitions: JSON = [
            "io.k8s.Meta": [
                "properties": [
                    "name": [:], "namespace": [:], "labels": [:], "resourceVersion": [:], "creationTimestamp": [:]
                ]
            ]
        ]
        for (kind, fields) in kinds.merging(["Namespace": ["spec", "status"]], uniquingKeysWith: { $1 }) {
            var properties: JSON = ["kind": [:], "apiVersion": [:], "metadata": ["$ref": "#/definitions/io.k8s.Meta"]]
            for field in fields { properties[field] = [:] }
            definitions["io.k8s.\(kind)"] = [
                "properties": properties, "x-kubernetes-group-version-kind": [["version": "v1", "kind": .string(kind)]]
            ]
        }
        return KnownKinds(openAPI: ["definitions": definitions])
    }
}
