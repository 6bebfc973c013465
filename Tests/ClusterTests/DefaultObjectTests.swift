// The default objects return while one master keeps leading, and what users may change stays.
import LeaderWork
import TestSupport
import Testing

struct RestoreScheduleTests {
    @Test func `a failing group is tried after growing pauses, and holds up no other`() {
        var schedule = RestoreSchedule([.services, .roles])
        #expect(schedule.takeDue(now: .zero) == [.roles, .services] && schedule.nextTime == nil)
        var pauses: [Duration?] = []
        for _ in 0..<10 {
            schedule.failed(.roles, now: .zero)
            pauses.append(schedule.nextTime)
            #expect(schedule.hasFailures && schedule.takeDue(now: .seconds(30)) == [.roles])
        }
        #expect(pauses.prefix(2) == [.milliseconds(200), .milliseconds(400)] && pauses[9] == .seconds(30))
        schedule.failed(.roles, now: .zero)
        for seconds in [4, 6] { schedule.request(.services, at: .seconds(seconds)) }
        #expect(schedule.takeDue(now: .seconds(3)) == [] && schedule.takeDue(now: .seconds(4)) == [.services])
        schedule.succeeded(.roles)
        #expect(!schedule.hasFailures)
    }
}

@Suite(
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(10)))
struct DefaultObjectTests {
    private let cluster = InstalledCluster()

    private func kubectl(_ words: String) -> String {
        cluster.run("kubectl --kubeconfig \(cluster.folder)/1/etc/super-admin.conf \(words)")
    }

    private func wait(for words: String, toPrint text: String) async throws {
        try await eventually("kubectl \(words) prints \(text)", logs: cluster.folder) {
            let output = kubectl(words)
            return output.contains(text) && !output.contains("[exit")
        }
    }

    @Test func `deleted default objects return without an election, and deliberate changes stay`() async throws {
        defer { cluster.remove() }
        _ = cluster.tern(1, "init --name m1 --advertise-address 10.99.0.1 @ -- --bind-address 10.99.0.1")
        cluster.start(1)
        _ = cluster.tern(1, "init @")
        try await wait(for: "get apiservice v1.apps", toPrint: "Local")
        let subjects = "-o 'jsonpath={.subjects[*].name}'"
        let protection = #""metadata":{"annotations":{"rbac.authorization.kubernetes.io/autoupdate":"false"}}"#
        let deleted = [
            "service/kubernetes clusterrolebinding/system:public-info-viewer clusterrole/view storageclass/local "
                + "flowschema/probes prioritylevelconfiguration/workload-low apiservice/v1.batch "
                + "namespace/kube-node-lease",
            "-n kube-system service/kube-dns configmap/extension-apiserver-authentication "
                + "role/extension-apiserver-authentication-reader"
        ]
        for words in [
            #"patch clusterrolebinding system:basic-user -p '{\#(protection),"subjects":null}'"#,
            #"patch clusterrolebinding system:discovery -p '{"subjects":[{"kind":"User","name":"ann"}]}'"#,
            #"patch flowschema service-accounts -p '{"spec":{"matchingPrecedence":8000}}'"#,
            "delete clusterrolebinding tern:cluster-admins", "delete --wait=false \(deleted[0])", "delete \(deleted[1])"
        ] {
            let output = kubectl(words)
            try #require(!output.contains("[exit"), "\(output)")
        }
        for words in deleted { try await wait(for: "get \(words)", toPrint: "NAME") }
        try await wait(for: "get namespace kube-node-lease", toPrint: "Active")
        try await wait(for: "get endpoints kubernetes", toPrint: "10.99.0.1:6443")
        try await wait(for: "get clusterrolebinding system:discovery \(subjects)", toPrint: "ann system:authenticated")
        #expect(kubectl("get clusterrolebinding system:basic-user \(subjects)") == "")
        #expect(kubectl("get flowschema service-accounts -o 'jsonpath={.spec.matchingPrecedence}'") == "8000")
        #expect(kubectl("get clusterrolebinding tern:cluster-admins").contains("NotFound"))
    }
}
