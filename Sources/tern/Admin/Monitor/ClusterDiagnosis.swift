// The checks of `tern doctor` on a cluster: its CA, masters, nodes and pods, and the hosts of a development cluster.
import API
import APIClient
import DevCluster
import Health
import Machine
import NIOCore
import NetHTTP
import NetPKI
import Operations
import Program

struct ClusterDiagnosis {
    /// The lines about a cluster, its verdict, and the pod ranges of the machines that those lines report as down.
    typealias ClusterReport = (findings: [Finding], level: HealthLevel, downRanges: [CIDR])

    /// At most this many pods are checked.
    private static let podsMax: Int = 5000
    let target: ClusterTarget

    func run() async throws -> ClusterReport {
        if let layout = target.layout { return try await checkDevelopmentCluster(layout) }
        return target.hasKeys ? try await checkCluster() : try await checkThroughKubeconfig()
    }

    private func checkDevelopmentCluster(_ layout: Layout) async throws -> ClusterReport {
        guard HostHealth.isRunning(layout) else {
            return ([Finding("development cluster", "it does not run", remedy: "tern up")], .failing, [])
        }
        let hostFindings = try HostHealth(layout: layout).findings()
        // Drops the findings about the master and the node of a host that already has a finding of its own ("host m1").
        let explained: [Finding.Machine?] = hostFindings.flatMap { (finding: Finding) -> [Finding.Machine?] in
            if finding.trouble != nil, case .host(let name)? = finding.machine {
                [.master(name), .node(name)]
            } else {
                []
            }
        }
        let cluster: ClusterReport = try await checkCluster()
        var hosts: [Finding] = HostHealth(layout: layout).advising(hostFindings, beside: cluster.findings)
        for index in hosts.indices where hosts[index].trouble != nil {
            hosts[index].health = cluster.findings.compactMap(\.health).first {
                .host($0.subject) == hosts[index].machine
            }
        }
        return (hosts + cluster.findings.filter { !explained.contains($0.machine) }, cluster.level, [])
    }

    /// One master tells the verdict. Nodes and pods are checked as far as the user may list them.
    private func checkThroughKubeconfig() async throws -> ClusterReport {
        let connection = try await target.connect(), now = Timestamp.nowSeconds()
        let survey: MasterSurvey
        do { survey = try await connection.relayedSurvey() } catch let
            error as StatusError where error.code >= 500 && error.message.withTLSInWords == nil
        {
            let trouble = "none answers at \(connection.servers[0]): \(error.message)"
            return ([Finding("masters", trouble, remedy: "on a master: tern doctor")], .failing, [])
        }
        let verdict = survey.health(at: target.environment).verdict
        var (nodes, others): ([JSON]?, [Finding]) = (nil, [])
        do throws(StatusError) {
            nodes = try await connection.client.list(.nodes, namespace: nil, ListOptions()).items
            others = try await checkPods(connection.client, survey.masters, nodes ?? [], now: now)
        } catch {
            if error.code == 403 {
                printError(
                    "note: \(nodes == nil ? "nodes and pods" : "pods") are not checked beyond the health status: "
                        + error.message)
            } else {
                others = [
                    Finding("API", "it does not list nodes and pods: \(error.message)", remedy: "see the masters")
                ]
            }
        }
        return (Diagnosis.findings(of: verdict, survey, nodes: nodes) + others, verdict.level, [])
    }

    private func checkCluster() async throws -> ClusterReport {
        let (directory, place) = (try target.identity(), target.environment)
        let search = try await target.search()
        let connection = try search.open()
        let now = Timestamp.nowSeconds()
        let caExpiry = Double(try ClientCertificate(pem: connection.authorityPEM).notAfter)
        let authority: Finding = Diagnosis.certificate(
            "cluster's authority", end: caExpiry, now: now, isAuthority: true)
        // No master can be asked then.
        guard caExpiry >= now else {
            return ([authority], .failing, [])
        }
        let survey: MasterSurvey
        do {
            if let silence = search.silence { throw silence }
            survey = try await connection.survey(identity: directory)
        } catch {
            var explanation: Finding = try await explainUnresponsiveMasters(
                of: search.servers, connection, search.silence)
            if place == .development { explanation.remedy = "tern heal; the masters' logs are in .tern/log" }
            return ([authority, explanation], .failing, [])
        }
        var nodes: [JSON]?
        var others: [Finding] = await APIAddress.findings(survey) + Diagnosis.offsite(survey)
        var names = ControlPlaneNames()
        do throws(StatusError) {
            nodes = try await connection.client.list(.nodes, namespace: nil, ListOptions()).items
            others += try await checkPods(connection.client, survey.masters, nodes ?? [], now: now)
            names = try await connection.controlPlaneNames()
        } catch {
            others.append(
                Finding("API", "it does not list nodes and pods: \(error.message)", remedy: "see the masters"))
        }
        others += try await EndpointProbe.findings(names, masters: survey.masters, identity: directory)
        // These come from workers' events, and name the log of an installed machine.
        for index in others.indices where place == .development {
            if case .node(let name)? = others[index].machine { others[index].remedy = "see .tern/log/\(name).log" }
        }
        var evidence = HealthEvidence(survey, nodes: nodes.map { NodesEvidence($0) }, remedies: place.remedies)
        evidence.authorityEnd = caExpiry
        let verdict = Verdict(told: survey.verdict, seeing: evidence, now: now)
        var findings: [Finding] = Diagnosis.findings(of: verdict, survey, nodes: nodes)
        if !findings.contains(where: { $0.subject == authority.subject }) { findings.insert(authority, at: 0) }
        // Kubelet ports are probed only when this runs on a master, with its own identity: other machines may have no
        // access to them.
        let unreached: [Finding] = target.master != nil ? await PortProbe.kubelets(of: nodes ?? []) : []
        findings.removeAll { line in line.trouble == nil && unreached.contains { $0.machine == line.machine } }
        return (findings + unreached + others, verdict.level, Self.downRanges(nodes ?? [], survey.masters))
    }

    /// The names of the masters that do not answer, and of the nodes whose heartbeats have stopped.
    private static func silentMachines(_ nodes: [JSON], _ masters: [MasterEvidence]) -> Set<String> {
        Set(masters.filter { $0.report == nil }.map(\.name) + nodes.filter(Diagnosis.isSilent).map(\.name))
    }

    private static func downRanges(_ nodes: [JSON], _ masters: [MasterEvidence]) -> [CIDR] {
        let silent: Set<String> = silentMachines(nodes, masters)
        return nodes.filter { silent.contains($0.name) }.flatMap { $0["spec", "podCIDRs"]?.elements ?? [] }
            .compactMap { $0.string.flatMap { CIDR($0) } }
    }

    /// Checks the pods, and the events that report trouble on nodes.
    private func checkPods(
        _ client: RESTClient, _ masters: [MasterEvidence], _ nodes: [JSON], now: Double
    ) async throws(StatusError) -> [Finding] {
        let pods = try await client.list(.pods, namespace: nil, ListOptions(limit: Self.podsMax)).items
        // These events show that two machines use the same node name.
        let duplicateNodeEvents = ListOptions(fieldSelector: "reason=DuplicateNode")
        var findings = Diagnosis.duplicateNodes(
            try await client.list(.events, namespace: nil, duplicateNodeEvents).items)
        let stalls: ListOptions = ListOptions(fieldSelector: "reason=WatchStalled")
        findings += Diagnosis.stalledWatches(
            try await client.list(.events, namespace: "default", stalls).items, nodes: nodes, now: now)
        findings += Diagnosis.strandedPods(pods, nodes: nodes)
        // Skips the pods on unresponsive machines, because the machine's own finding already explains them.
        let silent = Self.silentMachines(nodes, masters)
        return findings
            + Diagnosis.pods(pods.filter { !silent.contains($0["spec", "nodeName"]?.string ?? "") }, now: now)
    }

    /// Explains why no master reports its state, from `/readyz` if a master still answers there.
    private func explainUnresponsiveMasters(
        of servers: [String], _ connection: ClusterConnection, _ silence: StatusError?
    ) async throws -> Finding {
        do throws(StatusError) {
            if let silence { throw silence }
            let response = try await connection.client.raw("GET", "/readyz")
            let date: String = response.header("date") ?? ""
            if let clock = ClockDifference(date: date, now: Timestamp.nowSeconds())?.trouble {
                return Finding("masters", clock, remedy: "on the machine that is wrong: \(ClockDifference.remedy)")
            }
            let reason = Diagnosis.failedChecks(String(buffer: response.body))
            let backup = MachineHealth.newestBackup ?? "BACKUP"
            return Finding(
                "masters", "the one at \(servers.joined(separator: ", ")) serves nothing: \(reason)",
                remedy: "start the other masters; if none has the data: tern restore \(backup)")
        } catch {
            let addressProblem = try target.machine.settings(.master)?["--advertise-address"].flatMap {
                try MachineAddress.problem(ofMaster: $0)
            }
            return Finding(
                "masters",
                "none answers at \(servers.joined(separator: ", ")): \(addressProblem?.trouble ?? "\(error)")",
                remedy: addressProblem?.remedy ?? "systemctl restart tern-master; its log: journalctl -u tern-master")
        }
    }
}
