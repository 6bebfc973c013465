import API
import Adoption
import Testing

@Suite struct AdoptedSettingsTests {
    @Test func `kubeadm's defaults give a master without a network of its own and with Kubernetes' timings`() throws {
        let settings: MasterSettings = try Samples.settings()
        #expect(settings.verdict.refusals == [])
        #expect(
            settings.verdict.notes == [
                "port 2379 of etcd was open on 127.0.0.1 and 10.0.0.1 only; a master opens it on all addresses",
                "port 2380 of etcd was open on 10.0.0.1 only; a master opens it on all addresses"
            ])
        #expect(settings.machine == ControlMachine(name: "a", address: "10.0.0.1"))
        #expect(
            settings.flags.contains("--no-proxy") && settings.value("controllers") == "*,-replica-spread-controller")
        #expect(settings.value("default-unreachable-toleration-seconds") == "300")
    }

    @Test(arguments: [
        "--feature-gates=A=true", "--token-auth-file=/in/tokens", "--allow-privileged=false", "--etcd-prefix=/other",
        "--client-ca-file=/in/ca.crt", "--audit-policy-file=/not/mounted", "--etcd-servers=https://10.0.0.9:2379"
    ])
    func `a flag that Tern cannot honour is refused by its name`(_ flag: String) throws {
        let refusals: [String] = try Samples.settings([.apiServer: [flag]]).verdict.refusals
        #expect(refusals.count == 1 && refusals[0].hasPrefix("kube-apiserver \(flag): "))
    }

    @Test func `the check names exactly the ports that open on further addresses`() throws {
        func opened(_ flags: [KubeadmComponent: [String]]) throws -> [Substring] {
            try Samples.settings(flags).verdict.notes.filter { $0.contains("a master opens") }
                .map { $0.split(separator: " ")[1] }
        }
        let (own, loopback) = (["--bind-address=10.0.0.1"], ["--bind-address=127.0.0.1"])
        #expect(try opened([.apiServer: own, .scheduler: own]) == [])
        #expect(try opened([.apiServer: ["--bind-address=10.0.0.2"]]) == ["2379", "2380"])
        let wide = ["--listen-client-urls=https://0.0.0.0:2379", "--listen-peer-urls=https://[::]:2380"]
        #expect(try opened([.etcd: wide, .scheduler: own, .controllerManager: loopback]) == ["10259"])
        #expect(try opened([.etcd: wide, .controllerManager: own]) == ["10257"])
    }

    @Test func `a file's path in the container becomes its path on the machine`() throws {
        let settings: MasterSettings = try Samples.settings([.apiServer: ["--audit-policy-file=/in/a/b.yaml"]])
        #expect(settings.value("audit-policy-file") == "/srv/out/a/b.yaml")
    }

    @Test func `a cluster whose network plugin assigns the pods' ranges gets none from Tern`() throws {
        let settings: MasterSettings = try Samples.settings([.controllerManager: ["--allocate-node-cidrs=false"]])
        #expect(settings.value("controllers") == "*,-node-ipam-controller,-replica-spread-controller")
    }

    @Test(arguments: UInt64(1)...100) func `a manifest keeps its other flags when etcd joins a cluster`(
        seed: UInt64
    ) throws {
        var chance: Seeded = Seeded(state: seed)
        let flags: [String] = (0..<8).map { _ in
            "--\(chance.text("abc-", count: 1...6))=\(chance.text("a=,:/ #'\"*é", count: 0...12))"
        }
        let manifest: [UInt8] = Samples.manifest(.etcd, flags + ["--initial-cluster=old"])
        let joined: StaticPod = try StaticPod(
            .etcd, manifest: try StaticPod(.etcd, manifest: manifest).manifest(joining: ["a=b", "c=d"]))
        #expect(joined.command == ["etcd"] + flags + ["--initial-cluster=a=b,c=d", "--initial-cluster-state=existing"])
        do throws(AdoptionError) {
            _ = MasterSettings([try StaticPod(.etcd, manifest: chance.damage(manifest))], pki: Samples.pki)
        } catch { #expect(error.description.hasPrefix("etcd.yaml")) }
    }
}

@Suite struct AdoptionRosterTests {
    private func records() throws -> [AdoptionRecord] {
        let machines: [ControlMachine] = ["a", "b", "c"].map { ControlMachine(name: $0, address: $0) }
        return try machines.map { own in
            var record: AdoptionRecord = AdoptionRecord(try Samples.settings(), machines: machines, etcdCluster: 1)
            record.own = own
            return record
        }
    }

    @Test(arguments: UInt64(1)...100) func `no other machine serves while the first has stopped`(seed: UInt64) throws {
        var chance: Seeded = Seeded(state: seed)
        var roster: Roster = Roster(.run, nil)
        let all: [AdoptionRecord] = try records()
        var serving: Set<String> = ["a", "b", "c"]
        for _ in 0..<60 {
            let record: AdoptionRecord = all[Int(chance.next() % 3)]
            if chance.next() % 4 > 0 {
                roster.enter(record.own, digest: "same")
                guard roster.awaited(by: record).isEmpty else { continue }
                serving.remove(record.own.name)
                roster.stop(record.own)
            } else if case .success = Result(catching: { try roster.withdraw(record) }) {
                serving.insert(record.own.name)
            }
            #expect(serving.contains("a") || serving.isEmpty)
        }
    }

    @Test func `machines with different settings do not begin`() throws {
        var roster: Roster = Roster(.run, nil)
        let all: [AdoptionRecord] = try records()
        for record in all { roster.enter(record.own, digest: record.own.name == "c" ? "other" : "same") }
        for record in all { #expect(!roster.disagreements(with: record).isEmpty) }
    }
}
