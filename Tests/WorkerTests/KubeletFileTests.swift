// `tern worker --config`: the file of a kubelet as flags.
import API
import NodeSetup
import Testing

struct KubeletFileTests {
    private func file(_ fields: String) throws -> KubeletFile {
        try KubeletFile(
            try YAML.parse("apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n" + fields))
    }

    @Test func `fields become the flags of the same meaning`() throws {
        let fields = """
            maxPods: 50
            podPidsLimit: 4096
            seccompDefault: true
            failSwapOn: false
            evictionHard: {memory.available: 200Mi, nodefs.available: "5%", containerfs.available: "5%"}
            systemReserved: {cpu: 500m, memory: 1Gi, pid: 1000}
            containerLogMaxSize: 50Mi
            clusterDNS: [10.96.0.10, "fd00::a"]
            registerWithTaints: [{key: gpu, value: "1", effect: NoSchedule}, {key: own, effect: NoExecute}]
            reservedMemory: [{numaNode: 0, limits: {memory: 1Gi}}, {numaNode: 1, limits: {memory: 2Gi}}]
            memorySwap: {swapBehavior: LimitedSwap}
            serializeImagePulls: true
            """
        let file = try file(fields)
        #expect(
            file.settings.map(\.argument) == [
                "--cluster-dns=10.96.0.10,fd00::a", "--container-log-max-size=50Mi",
                "--eviction-hard=memory.available<200Mi,nodefs.available<5%", "--no-fail-swap-on", "--max-pods=50",
                "--memory-swap-behavior=LimitedSwap", "--pod-max-pids=4096",
                "--register-with-taints=gpu=1:NoSchedule,own=:NoExecute", "--reserved-memory=0:memory=1Gi",
                "--reserved-memory=1:memory=2Gi", "--seccomp-default", "--max-parallel-image-pulls=1",
                "--system-reserved=cpu=500m,memory=1Gi,pid=1000"
            ])
        #expect(file.ignoredFields == ["evictionHard.containerfs.available"])
    }

    /// As kubeadm writes it: zero stands for the default.
    @Test func `a usual file tells only of fields that would change something`() throws {
        let fields = """
            authentication:
              anonymous: {enabled: false}
              webhook: {cacheTTL: 0s, enabled: true}
              x509: {clientCAFile: /etc/kubernetes/pki/ca.crt}
            authorization: {mode: Webhook, webhook: {cacheAuthorizedTTL: 0s, cacheUnauthorizedTTL: 0s}}
            cgroupDriver: systemd
            clusterDomain: cluster.local
            containerRuntimeEndpoint: ""
            crashLoopBackOff: {}
            healthzPort: 10248
            logging: {flushFrequency: 0, options: {json: {infoBufferSize: "0"}}, verbosity: 0}
            memorySwap: {}
            nodeStatusUpdateFrequency: 0s
            rotateCertificates: true
            shutdownGracePeriod: 0s
            readOnlyPort: 10255
            maxPodz: 3
            """
        let file = try file(fields)
        #expect(
            file.settings.map(\.argument) == [
                "--cgroup-driver=systemd", "--cluster-domain=cluster.local", "--rotate-certificates"
            ])
        #expect(file.ignoredFields == ["authentication.x509.clientCAFile", "maxPodz", "readOnlyPort"])
    }

    @Test(arguments: [
        ("maxPods: many", "maxPods must be a whole number"),
        ("seccompDefault: 1", "seccompDefault must be true or false"),
        ("evictionHard: [a]", "evictionHard must be an object"),
        ("memorySwap: {swapBehavior: [a]}", "memorySwap.swapBehavior must be a text"),
        ("syncFrequency: {}", "syncFrequency must be a text")
    ]) func `a value of another type is refused with the field's name`(fields: String, message: String) {
        do {
            _ = try file(fields)
            Issue.record("\(fields) is accepted")
        } catch { #expect("\(error)" == message) }
    }

    @Test func `another object is refused`() {
        #expect(throws: WorkerError.self) { try KubeletFile(["kind": "Pod", "apiVersion": "v1"]) }
        #expect(throws: WorkerError.self) { try KubeletFile(.null) }
    }
}
