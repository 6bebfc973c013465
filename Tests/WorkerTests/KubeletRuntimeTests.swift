// The kubelet on a real container runtime. Opt-in: TERN_TEST_RUNTIME names the socket of a private one that has
// tern.local/tools:1 and its sandbox image, in the network namespace in which the tests run.
import API
import CRI
import Glibc
import Kubelet
import Logging
import NIOPosix
import System
import TestSupport
import Testing

private let socket = getenv("TERN_TEST_RUNTIME").map { String(cString: $0) }

@Suite(
    .enabled(
        if: socket != nil && Abilities.canMakeHosts,
        "needs root and TERN_TEST_RUNTIME=unix:///path/of/a/private/containerd.sock"
    ), .serialized)
struct KubeletRuntimeTests {
    private func with(_ nodeName: String, _ body: (KubeletBench) async throws -> Void) async throws {
        let bench = try KubeletBench(nodeName, socket: socket ?? "")
        let task = Task { try await bench.kubelet.run() }
        do { try await body(bench) } catch { Issue.record(error) }
        try await bench.clean()
        bench.kubelet.stop()
        try await task.value
        try Files.removeTree(bench.root)
    }

    /// A pod with volumes of each kind, one of them in parts, and a variable from a ConfigMap.
    private static let full: JSON = [
        "containers": [
            [
                "name": "c", "image": "tern.local/tools:1",
                "command": ["sh", "-c", "echo hello $(WHO); exec sleep 3600"],
                "env": [
                    ["name": "WHO", "valueFrom": ["configMapKeyRef": ["name": "cm", "key": "k"]]]
                ],
                "volumeMounts": [
                    ["name": "cm", "mountPath": "/cm"], ["name": "all", "mountPath": "/all"],
                    ["name": "tmp", "mountPath": "/mem"],
                    ["name": "cm", "mountPath": "/one", "subPath": "k"]
                ],
                // The API server fills in requests where the spec has limits only.
                "resources": [
                    "requests": ["memory": "64Mi", "cpu": "500m"], "limits": ["memory": "64Mi", "cpu": "500m"]
                ]
            ]
        ],
        "volumes": [
            ["name": "cm", "configMap": ["name": "cm"]],
            ["name": "tmp", "emptyDir": ["medium": "Memory"]],
            [
                "name": "all",
                "projected": [
                    "sources": [
                        ["secret": ["name": "s"]], ["serviceAccountToken": ["path": "token"]],
                        [
                            "downwardAPI": [
                                "items": [
                                    ["path": "labels", "fieldRef": ["fieldPath": "metadata.labels"]]
                                ]
                            ]
                        ]
                    ]
                ]
            ]
        ]
    ]

    @Test func `a pod with volumes and environment runs, and leaves nothing`() async throws {
        try await with("kt1") { bench in
            bench.client.put(.configMaps, ["metadata": ["name": "cm", "namespace": "default"], "data": ["k": "v1"]])
            bench.client.put(.secrets, ["metadata": ["name": "s", "namespace": "default"], "data": ["p": "cHc="]])
            bench.client.put(.pods, bench.pod("full", Self.full))
            let status = try await bench.wait("full") {
                running($0) && $0["containerStatuses"]?[0]?["ready"] == true
            }
            #expect(status["podIP"]?.string?.hasPrefix("10.244.") == true)
            let seen = try await bench.exec(
                status, "sh", "-c",
                "cat /cm/k /one /all/p /all/token /all/labels /etc/hosts; hostname; env; grep /mem /proc/mounts; cat /etc/resolv.conf"
            )
            for wanted in [
                "v1", "pw", "a-token", "app=\"full\"", "# Kubernetes-managed hosts file.", "\nfull\n",
                "KUBERNETES_SERVICE_HOST=10.96.0.1", "tmpfs /mem", "nameserver 10.96.0.10", "ndots:5"
            ] {
                #expect(seen.contains(wanted), "\(wanted) in \(seen)")
            }
            let log = try Files.text("\(bench.root)/pods/default_full_uid-full/c/0.log")
            #expect(log.contains("stdout F hello v1"))
            let group = "/sys/fs/cgroup/memory/tern-kubelet-test/kubepods/poduid-full"
            #expect(Files.isDirectory(group))
            bench.delete("full", grace: 1)
            try await bench.waitGone("full")
            #expect(!Files.exists(group))
            #expect(!Files.exists("\(bench.root)/lib/pods/uid-full"))
            #expect(!Files.exists("\(bench.root)/pods/default_full_uid-full"))
            #expect(try await bench.runtime.sandboxes().allSatisfy { $0.metadata.uid != "uid-full" })
            let reasons = bench.client.all(.events).compactMap { $0["reason"]?.string }
            for reason in ["Pulled", "Created", "Started", "Killing"] {
                #expect(reasons.contains(reason), "\(reasons)")
            }
        }
    }

    @Test func `a crash is counted and its message kept`() async throws {
        try await with("kt2") { bench in
            bench.client.put(
                .pods,
                bench.pod(
                    "crash",
                    [
                        "containers": [
                            [
                                "name": "c", "image": "tern.local/tools:1",
                                "command": ["sh", "-c", "printf '%5000s\\n' oops > /dev/termination-log; exit 3"]
                            ]
                        ]
                    ]))
            let status = try await bench.wait("crash") {
                $0["containerStatuses"]?[0]?["state", "waiting", "reason"] == "CrashLoopBackOff"
            }
            let container = status["containerStatuses"]?[0]
            #expect(container?["restartCount"] == 1)
            #expect(container?["lastState", "terminated", "exitCode"] == 3)
            let end = String(repeating: " ", count: 4091) + "oops\n"
            #expect(container?["lastState", "terminated", "message"]?.string == end)
        }
    }

    @Test func `jobs end, init containers run in order, missing images are reported`() async throws {
        try await with("kt3") { bench in
            bench.client.put(
                .pods,
                bench.pod(
                    "job",
                    [
                        "restartPolicy": "Never",
                        "initContainers": [
                            [
                                "name": "i", "image": "tern.local/tools:1", "command": ["sh", "-c", "echo 1 > /d/x"],
                                "volumeMounts": [["name": "d", "mountPath": "/d"]]
                            ]
                        ],
                        "containers": [
                            [
                                "name": "c", "image": "tern.local/tools:1", "command": ["cat", "/d/x"],
                                "volumeMounts": [["name": "d", "mountPath": "/d"]]
                            ]
                        ],
                        "volumes": [["name": "d", "emptyDir": [:]]]
                    ]))
            bench.client.put(
                .pods,
                bench.pod(
                    "absent", ["containers": [["name": "c", "image": "tern.local/none:1", "imagePullPolicy": "Never"]]])
            )
            bench.client.put(
                .pods,
                bench.pod(
                    "noconfig",
                    [
                        "containers": [
                            [
                                "name": "c", "image": "tern.local/tools:1",
                                "env": [["name": "A", "valueFrom": ["secretKeyRef": ["name": "none", "key": "k"]]]]
                            ]
                        ]
                    ]))
            _ = try await bench.wait("job") { $0["phase"] == "Succeeded" }
            _ = try await bench.wait("absent") {
                $0["containerStatuses"]?[0]?["state", "waiting", "reason"] == "ErrImageNeverPull"
            }
            _ = try await bench.wait("noconfig") {
                $0["containerStatuses"]?[0]?["state", "waiting", "reason"] == "CreateContainerConfigError"
            }
        }
    }

    @Test func `probes decide on readiness and restart`() async throws {
        try await with("kt4") { bench in
            bench.client.put(
                .pods,
                bench.pod(
                    "probed",
                    [
                        "terminationGracePeriodSeconds": 1,
                        "containers": [
                            [
                                "name": "c", "image": "tern.local/tools:1",
                                "command": [
                                    "sh", "-c", "mkdir /w; echo ok > /w/i; httpd -p 8080 -h /w; exec sleep 3600"
                                ],
                                "readinessProbe": ["httpGet": ["path": "/i", "port": 8080], "periodSeconds": 1],
                                "startupProbe": ["tcpSocket": ["port": 8080], "periodSeconds": 1],
                                "livenessProbe": [
                                    "exec": ["command": ["test", "-e", "/w/i"]], "periodSeconds": 1,
                                    "failureThreshold": 1
                                ]
                            ]
                        ]
                    ]))
            let status = try await bench.wait("probed") { $0["containerStatuses"]?[0]?["ready"] == true }
            _ = try await bench.exec(status, "rm", "/w/i")
            _ = try await bench.wait("probed") {
                $0["containerStatuses"]?[0]?["restartCount"] == 1 && $0["containerStatuses"]?[0]?["ready"] == true
            }
        }
    }

    @Test func `a restarted kubelet keeps its pods, an unreachable API changes nothing, orphans go`() async throws {
        let first = try KubeletBench("kt5", socket: socket ?? "")
        let task = Task { try await first.kubelet.run() }
        for name in ["stays", "goes"] {
            first.client.put(
                .pods,
                first.pod(
                    name,
                    ["terminationGracePeriodSeconds": 0, "containers": [["name": "c", "image": "tern.local/tools:1"]]]))
        }
        let before = try await first.wait("stays", running)
        _ = try await first.wait("goes", running)
        first.client.setAway(true)
        try await Task.sleep(for: .seconds(2))
        first.kubelet.stop()
        try await task.value
        try await with("kt5") { second in
            second.client.put(
                .pods,
                second.pod(
                    "stays",
                    ["terminationGracePeriodSeconds": 0, "containers": [["name": "c", "image": "tern.local/tools:1"]]]))
            let after = try await second.wait("stays", running)
            #expect(after["containerStatuses"]?[0]?["containerID"] == before["containerStatuses"]?[0]?["containerID"])
            try await eventually("the orphan is gone") {
                try await second.runtime.sandboxes().allSatisfy { $0.metadata.uid != "uid-goes" }
            }
        }
    }

    @Test func `a pod has a user namespace of its own, or is refused where the runtime has none`() async throws {
        try await with("kt7") { bench in
            bench.client.put(.secrets, ["metadata": ["name": "s", "namespace": "default"], "data": ["p": "cHc="]])
            let mounts: JSON = [["name": "s", "mountPath": "/s"], ["name": "d", "mountPath": "/d"]]
            let container: JSON = ["name": "c", "image": "tern.local/tools:1", "volumeMounts": mounts]
            for name in ["users", "others"] {
                bench.client.put(
                    .pods,
                    bench.pod(
                        name,
                        [
                            "hostUsers": false, "terminationGracePeriodSeconds": 0, "containers": [container],
                            "volumes": [["name": "s", "secret": ["secretName": "s"]], ["name": "d", "emptyDir": [:]]]
                        ]))
            }
            guard try await bench.runtime.abilities().of("").hasUserNamespaces else {
                return try await eventually("an event says so") {
                    bench.client.all(.events).contains {
                        $0["message"]?.string?.contains("runtime does not support user namespaces") == true
                    }
                }
            }
            var maps: Set<String> = []
            for name in ["users", "others"] {
                let status = try await bench.wait(name, running)
                let map = try await bench.exec(status, "cat", "/proc/self/uid_map").split(separator: " ").map(
                    String.init)
                #expect(map.count == 3 && map[0] == "0" && map[1] != "0")
                maps.insert(map.count > 1 ? map[1] : "")
                let seen = try await bench.exec(
                    status, "sh", "-c", "echo x >/d/new && stat -c %u /d/new /s/p /etc/hosts && cat /s/p")
                #expect(seen == "0\n0\n0\npw")
                let file = "\(bench.root)/lib/pods/uid-\(name)/volumes/kubernetes.io~empty-dir/d/new"
                #expect(Files.status(file)?.user == 0)
            }
            #expect(maps.count == 2)
        }
    }

    @Test func `the node registers and becomes ready`() async throws {
        try await with("kt6") { bench in
            let node = try await eventualValue("the node is ready") {
                bench.client.all(.nodes).first { node in
                    (node["status", "conditions"]?.elements ?? []).contains {
                        $0["type"] == "Ready" && $0["status"] == "True"
                    }
                }
            }
            #expect(node["status", "nodeInfo", "containerRuntimeVersion"]?.string?.contains("://") == true)
            #expect(node.labels["kubernetes.io/hostname"] == "kt6")
            try await eventually("it has its lease") {
                bench.client.object(.leases, "kube-node-lease", "kt6")?["spec", "holderIdentity"] == "kt6"
            }
        }
    }
}
