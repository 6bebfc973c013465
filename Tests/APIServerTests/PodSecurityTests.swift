// Pod Security: each control against upstream's judgement, the labels of namespaces, modes, exemptions, warnings.
import API
import APIServer
import Admission
import Foundation
import NetHTTP
import NetPKI
import Objects
import Testing

struct SecurityCase: Sendable, CustomStringConvertible {
    var title: String
    var demand: PodSecurityLevelVersion
    var pod: JSON
    var expected: String
    var description: String { "\(demand) \(title)" }

    /// The verdicts of upstream's controls on pods, for each release in which a control changed.
    static let all: [SecurityCase] = {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .appendingPathComponent("Data/Golden/policy/security.tsv")
        guard let text = try? String(contentsOf: file, encoding: .utf8) else { return [] }
        return text.split(separator: "\n").compactMap { line in
            let columns = line.split(separator: "\t", omittingEmptySubsequences: false).map(String.init)
            guard columns.count == 5, let level = PodSecurityLevel(rawValue: columns[1]),
                let version = PodSecurityVersion(columns[2]), let pod = try? JSON.parse(columns[3])
            else { return nil }
            return SecurityCase(title: columns[0], demand: .init(level, version), pod: pod, expected: columns[4])
        }
    }()
}

@Suite struct PodSecurityControlTests {
    @Test func `the cases are there`() { #expect(SecurityCase.all.count > 80) }

    @Test(arguments: SecurityCase.all)
    func `a pod is judged as upstream judges it`(_ one: SecurityCase) {
        let found = PodSecurityStandards.violations(of: PodSecurityInput(one.pod), by: one.demand)
        let text = found.map { $0.detail.isEmpty ? $0.reason : "\($0.reason) (\($0.detail))" }
        #expect(text.joined(separator: ", ") == one.expected)
    }

    @Test func `the newest version is that of the newest control`() {
        let pod = PodSecurityInput(["spec": ["hostUsers": false, "containers": [["name": "c"]]]])
        let latest = PodSecurityStandards.violations(of: pod, by: .init(.restricted))
        #expect(latest == PodSecurityStandards.violations(of: pod, by: .init(.restricted, .release(minor: 99))))
        #expect(PodSecurityStandards.violations(of: pod, by: .init(.privileged)).isEmpty)
    }

    @Test(arguments: ["", "v1", "v1.", "v1.01", "v2.0", "1.25", "newest", "v1.-1", "v1.99999999999999999999"])
    func `an invalid version is refused`(_ text: String) { #expect(PodSecurityVersion(text) == nil) }
}

@Suite struct PodSecurityAdmissionTests {
    private static let prefix = "pod-security.kubernetes.io/"
    private let plain: JSON = ["containers": [["name": "c", "image": "x"]]]

    private func chain(
        _ configuration: PodSecurityConfiguration = .init(), _ metrics: MetricsRegistry = .init()
    )
        throws -> AdmissionChain
    {
        var rules = PolicyConfiguration(serviceAccountKey: try .make(.es256))
        rules.podSecurity = configuration
        rules.podSecurityMetrics = PodSecurityMetrics(metrics)
        return Policy(rules).admission
    }

    /// The cluster, with labels on the namespace `oracle`.
    private func cluster(_ labels: [String: String]) -> MemoryReader {
        var reader = MemoryReader.cluster
        let named = JSON(Dictionary(uniqueKeysWithValues: labels.map { (Self.prefix + $0.key, $0.value) }))
        reader.add(.namespaces, ["metadata": ["name": "oracle", "labels": named], "status": ["phase": "Active"]])
        reader.add(.serviceAccounts, ["metadata": ["name": "default", "namespace": "oracle"]])
        return reader
    }

    private func pod(_ spec: JSON, name: String = "p") -> JSON {
        var pod: JSON = [
            "apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string(name), "namespace": "oracle"], "spec": spec
        ]
        pod["spec", "serviceAccountName"] = "default"
        return pod
    }

    /// The refusal, or the warnings.
    private func judge(
        _ chain: AdmissionChain, _ write: WriteRequest, _ reader: MemoryReader
    ) -> (refusal: StatusError?, warnings: [String]) {
        do throws(StatusError) {
            try chain.validate(write, reader: reader)
            return (nil, chain.warnings(write, reader: reader))
        } catch { return (error, []) }
    }

    private func create(
        _ resource: GroupVersionResource, _ object: JSON, subresource: String = "", old: JSON? = nil,
        user: String = "admin"
    ) -> WriteRequest {
        Fixture.write(
            old == nil ? .create : .update,
            Fixture.request(
                Fixture.user(user), "create", resource, subresource: subresource, namespace: "oracle",
                name: object.name), object, old: old)
    }

    @Test func `an enforced level refuses a pod and only warns of its workload`() throws {
        let chain = try chain()
        let reader = cluster(["enforce": "baseline"])
        var spec = plain
        spec["hostPID"] = true
        let answer = judge(chain, create(.pods, pod(spec)), reader)
        let text = #"violates PodSecurity "baseline:latest": host namespaces (hostPID=true)"#
        #expect(answer.refusal?.code == 403)
        #expect(answer.refusal?.message == "pods \"p\" is forbidden: \(text)")
        let deployment: JSON = [
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": ["name": "d"],
            "spec": ["template": ["spec": spec]]
        ]
        let other = judge(chain, create(.deployments, deployment), reader)
        #expect(other.refusal == nil)
        #expect(other.warnings == ["would \(text.replacingOccurrences(of: "violates", with: "violate"))"])
        #expect(judge(chain, create(.pods, pod(plain)), reader).refusal == nil)
    }

    @Test func `warnings and audits have levels of their own`() throws {
        let registry = MetricsRegistry()
        let chain = try chain(.init(), registry)
        let reader = cluster(["warn": "restricted", "warn-version": "v1.0", "audit": "restricted"])
        let answer = judge(chain, create(.pods, pod(plain)), reader)
        let text = "runAsNonRoot != true (pod or container \"c\" must set securityContext.runAsNonRoot=true)"
        #expect(answer.refusal == nil)
        #expect(answer.warnings == ["would violate PodSecurity \"restricted:v1.0\": \(text)"])
        let counted = registry.render().split(separator: "\n").filter {
            $0.hasPrefix("pod_security_evaluations_total{")
        }
        #expect(counted.contains { $0.contains("mode=\"audit\"") && $0.contains("decision=\"deny\"") })
    }

    @Test func `a change that touches no image is not judged again`() throws {
        let chain = try chain()
        let reader = cluster(["enforce": "restricted"])
        let old = pod(plain)
        var labelled = old
        labelled["metadata", "labels"] = ["a": "b"]
        #expect(judge(chain, create(.pods, labelled, old: old), reader).refusal == nil)
        #expect(judge(chain, create(.pods, old, subresource: "status", old: old), reader).refusal == nil)
        var changed = old
        changed["spec", "containers"] = [["name": "c", "image": "y"]]
        #expect(judge(chain, create(.pods, changed, old: old), reader).refusal != nil)
        var debugged = old
        debugged["spec", "ephemeralContainers"] = [["name": "e", "image": "y"]]
        let write = create(.pods, debugged, subresource: "ephemeralcontainers", old: old)
        #expect(judge(chain, write, reader).refusal != nil)
    }

    @Test func `exempt users, namespaces and runtime classes are not judged`() throws {
        let reader = cluster(["enforce": "restricted"])
        let write = create(.pods, pod(plain), user: "builder")
        #expect(judge(try chain(), write, reader).refusal != nil)
        var configuration = PodSecurityConfiguration()
        configuration.users = ["builder"]
        #expect(judge(try chain(configuration), write, reader).refusal == nil)
        configuration = .init()
        configuration.namespaces = ["oracle"]
        #expect(judge(try chain(configuration), write, reader).refusal == nil)
        configuration = .init()
        configuration.runtimeClasses = ["sandbox"]
        #expect(judge(try chain(configuration), write, reader).refusal != nil)
        var spec = plain
        spec["runtimeClassName"] = "sandbox"
        #expect(judge(try chain(configuration), create(.pods, pod(spec)), reader).refusal == nil)
    }

    private func namespace(_ labels: [String: String], _ name: String = "oracle") -> JSON {
        let named = JSON(Dictionary(uniqueKeysWithValues: labels.map { (Self.prefix + $0.key, $0.value) }))
        return ["apiVersion": "v1", "kind": "Namespace", "metadata": ["name": .string(name), "labels": named]]
    }

    @Test func `labels of a namespace must name levels and versions`() throws {
        let chain = try chain()
        let bad = namespace(["enforce": "strict", "warn-version": "1.2"])
        let answer = judge(chain, create(.namespaces, bad), .cluster)
        #expect(answer.refusal?.code == 422)
        #expect(
            answer.refusal?.lines == [
                "metadata.labels[pod-security.kubernetes.io/enforce]: "
                    + "Invalid value: \"strict\": must be one of privileged, baseline, restricted",
                "metadata.labels[pod-security.kubernetes.io/warn-version]: "
                    + "Invalid value: \"1.2\": must be \"latest\" or \"v1.x\""
            ])
        var changed = bad
        changed["metadata", "annotations"] = ["a": "b"]
        #expect(judge(chain, create(.namespaces, changed, old: bad), .cluster).refusal == nil)
        let repaired = namespace(["enforce": "baseline"])
        #expect(judge(chain, create(.namespaces, repaired, old: bad), .cluster).refusal == nil)
        // Until then the strictest level protects the namespace.
        #expect(judge(chain, create(.pods, pod(plain)), cluster(["enforce": "strict"])).refusal != nil)
    }

    @Test func `a stricter level names the pods that it would refuse`() throws {
        var reader = cluster([:])
        for name in ["b", "a", "c"] {
            var spec = plain
            if name != "c" { spec["hostNetwork"] = true }
            reader.add(.pods, pod(spec, name: name))
        }
        let chain = try chain()
        let write = create(.namespaces, namespace(["enforce": "baseline"]), old: namespace([:]))
        #expect(
            judge(chain, write, reader).warnings == [
                "existing pods in namespace \"oracle\" violate the new PodSecurity enforce level \"baseline:latest\"",
                "a (and 1 other pod): host namespaces"
            ])
        let looser = create(
            .namespaces, namespace(["enforce": "baseline"]), old: namespace(["enforce": "restricted"]))
        #expect(judge(chain, looser, reader).warnings.isEmpty)
        var configuration = PodSecurityConfiguration()
        configuration.namespaces = ["oracle"]
        #expect(
            judge(try self.chain(configuration), write, reader).warnings == [
                "namespace \"oracle\" is exempt from Pod Security, and the policy (enforce=baseline:latest) will be ignored"
            ])
    }

    @Test func `a configuration file of kube-apiserver is understood`() throws {
        let text = """
            apiVersion: apiserver.config.k8s.io/v1
            kind: AdmissionConfiguration
            plugins:
            - name: PodSecurity
              configuration:
                apiVersion: pod-security.admission.config.k8s.io/v1
                kind: PodSecurityConfiguration
                defaults: {enforce: baseline, enforce-version: v1.30, audit: restricted}
                exemptions: {usernames: [ci], runtimeClasses: [], namespaces: [kube-system]}
            """
        let configuration = try PodSecurityConfiguration(file: try YAML.parse(text))
        #expect(configuration.defaults.enforce == .init(.baseline, .release(minor: 30)))
        #expect(configuration.defaults.audit == .init(.restricted))
        #expect(configuration.defaults.warn == .init(.privileged))
        #expect(configuration.namespaces == ["kube-system"] && configuration.users == ["ci"])
        for (given, bad) in [
            ("enforce: baseline", "enforce: strict"), ("name: PodSecurity", "name: Other"),
            ("v1\nkind: Adm", "v2\nkind: Adm")
        ] {
            let tree = try YAML.parse(text.replacingOccurrences(of: given, with: bad))
            #expect(throws: PodSecurityConfiguration.Problem.self) { try PodSecurityConfiguration(file: tree) }
        }
    }
}
