// A database as users run it: PostgreSQL in a StatefulSet with a claim. It loses its worker and the cluster its leading
// master, one after the other and together; every row that the database has acknowledged must be there afterwards.
import API
import Testing

extension ClusterTests {
    /// A client that waits for the answer of a machine without power may get no reset, so it needs a time limit.
    private static let writer = """
        sleep 1; n=0
        while :; do
          n=$((n+1))
          timeout 10 psql -q -h db -U postgres -c "insert into rows values ($n)" && echo $n || sleep 0.2
        done
        """

    @Test(.enabled(if: PostgresImage.version != nil, "needs PostgreSQL; make test-all installs it"))
    func `PostgreSQL keeps every acknowledged row when its worker and the leading master are killed`() async throws {
        let cluster = try cluster()
        try cluster.load(image: try PostgresImage.archive(), as: "postgres.tar")
        let home = try await startDatabase()
        let other = home == "w1" ? "w2" : "w1"
        let overrides = #"{"spec":{"nodeName":"\#(other)","terminationGracePeriodSeconds":0}}"#
        try postgres(
            "run", "writer", "--image=\(PostgresImage.reference)", "--env=PGCONNECT_TIMEOUT=2",
            "--overrides=\(overrides)", "--", "sh", "-c", Self.writer)
        try await moreRows("at first")

        try cluster.tern("kill", home, "--power")
        try await Task.sleep(for: .seconds(2))
        try cluster.tern("start", home)
        try await moreRows("after its worker came back")

        let leader = try await cluster.leader()
        try cluster.tern("kill", leader)
        try await moreRows("without the former leader")
        try cluster.tern("start", leader)

        let next = try await cluster.leader()
        for host in [home, next] { try cluster.tern("kill", host, "--power") }
        for host in [next, home] { try cluster.tern("start", host) }
        try await moreRows("after both came back")

        let acknowledged = try rows()
        let lastLines = try postgres("logs", "writer", "--timestamps", "--tail=5")
        try postgres("delete", "pod", "writer", "--now")
        let stored = Set(
            try query("select n from rows").split(separator: "\n").compactMap { Int($0.filter { $0 != " " }) })
        #expect(acknowledged.count > 40, "\(lastLines)")
        #expect(acknowledged.subtracting(stored) == [])
        try cluster.kubectl("delete", "namespace", "postgres", "--timeout=110s")
    }

    /// Returns the worker that has the database.
    private func startDatabase() async throws -> String {
        let cluster = try cluster()
        try cluster.kubectl("apply", "-f", "\(TestCluster.clients)/postgres/database.yaml")
        try await cluster.eventually("the database answers") {
            try cluster.json("statefulset", "db", "-n", "postgres")["status", "readyReplicas"] == 1
        }
        _ = try query("create table rows (n int primary key)")
        return try cluster.json("pod", "db-0", "-n", "postgres")["spec", "nodeName"]?.string ?? ""
    }

    private func query(_ text: String) throws -> String {
        try postgres("exec", "db-0", "--", "psql", "-h", "/tmp", "-U", "postgres", "-t", "-c", text)
    }

    /// The numbers that the client has printed.
    private func rows() throws -> Set<Int> {
        Set(try postgres("logs", "writer").split(separator: "\n").compactMap { Int($0) })
    }

    private func moreRows(_ when: String) async throws {
        var before: Int?
        try await cluster().eventually("rows are acknowledged \(when)", seconds: 90) {
            let count = try self.rows().count
            let first = before ?? count
            before = first
            return count >= first + 20
        }
    }

    @discardableResult
    private func postgres(_ words: String...) throws -> String {
        try cluster().output(of: ["kubectl", "-n", "postgres"] + words)
    }
}
