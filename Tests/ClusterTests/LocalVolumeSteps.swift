// The data of a claim on a real cluster: it returns with `tern undelete`, and never becomes empty unasked.
import API
import System
import Testing

extension ClusterTests {
    private static let keeper = """
        apiVersion: apps/v1
        kind: StatefulSet
        metadata: {name: db}
        spec:
          selector: {matchLabels: {app: db}}
          persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
          template:
            metadata: {labels: {app: db}}
            spec:
              nodeSelector: {kubernetes.io/hostname: w1}
              terminationGracePeriodSeconds: 0
              containers:
              - name: c
                image: tern.local/tools:1
                command: [sleep, "9999"]
                volumeMounts: [{name: data, mountPath: /data}]
          volumeClaimTemplates:
          - metadata: {name: data}
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
        """

    @Test func `a deleted volume returns with its data, and a lost one holds its pod until that is accepted`()
        async throws
    {
        let cluster = try cluster()
        let folder = "/var/lib/kubelet/tern-volumes"
        func files() throws -> String { try cluster.kubectl("-n", "keep", "exec", "db-0", "--", "ls", "/data") }
        func doctor() throws -> String { try cluster.attempt(program: [cluster.binary, "doctor"]).output }
        try Files.write(Self.keeper, to: "\(cluster.folder)/keeper.yaml")
        try cluster.kubectl("create", "namespace", "keep")
        try cluster.kubectl("-n", "keep", "apply", "-f", "keeper.yaml")
        try await cluster.eventually("the pod runs") { try files() == "" }
        try cluster.kubectl("-n", "keep", "exec", "db-0", "--", "touch", "/data/order")
        let claim = try cluster.json("pvc", "data-db-0", "-n", "keep")
        let volume = try #require(claim["spec", "volumeName"]?.string)

        let revision = try cluster.json("pod", "db-0", "-n", "keep").resourceVersion
        try cluster.kubectl("delete", "namespace", "keep", "--timeout=110s")
        try await cluster.eventually("the PersistentVolume is gone") { try cluster.json("pv", volume) == .null }
        #expect(try cluster.tern("undelete", "namespace/keep", "--revision", revision).contains("with its data"))
        try await cluster.eventually("the data is back") { try files() == "order\n" }
        #expect(try cluster.json("pvc", "data-db-0", "-n", "keep").controllerReference?["name"] == "db")

        try cluster.tern("host", "w1", "--", "rm", "-r", "\(folder)/\(volume)")
        try cluster.kubectl("-n", "keep", "delete", "pod", "db-0")
        try await cluster.eventually("the loss is a finding") { try doctor().contains("accept-loss keep/data-db-0") }
        let unconfirmed = "'\(cluster.binary)' volume accept-loss keep/data-db-0 </dev/null"
        #expect(try cluster.attempt(program: ["sh", "-c", unconfirmed]).output.contains("--yes"))
        #expect(try cluster.json("pod", "db-0", "-n", "keep")["status", "phase"] == "Pending")
        try cluster.tern("volume", "accept-loss", "keep/data-db-0", "--yes")
        try await cluster.eventually("the pod runs again") { try files() == "" && !doctor().contains("volume-lost") }

        try cluster.kubectl("delete", "namespace", "keep", "--timeout=110s")
        #expect(try cluster.tern("volume", "erase", "keep/data-db-0", "--yes").contains("erased \(volume)"))
        #expect(try !cluster.tern("host", "w1", "--", "find", folder).contains(volume))
    }
}
