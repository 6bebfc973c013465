// The bindings of the default roles, compared with the table of Kubernetes' own
// (`Data/Golden/policy/default-bindings.tsv`).
import API
import Access
import Foundation
import Objects
import Testing

@Suite struct DefaultBindingTests {
    /// Tern's nodes need these besides: they join by token, and are kubelet and proxy in one. So do its masters, which
    /// are no administrators towards each other.
    private static let own: Set<String> = [
        "kubeadm:kubelet-bootstrap", "kubeadm:node-autoapprove-bootstrap",
        "kubeadm:node-autoapprove-certificate-rotation", "tern:worker-proxier", "tern:kubelet-client",
        "tern:policy-reader", "tern:aggregated-garbage", "tern:aggregated-namespaces", "tern:aggregated-metrics"
    ]

    /// As a line of the table.
    private func line(_ binding: JSON) -> String {
        let subjects = (binding["subjects"]?.elements ?? []).map { subject in
            let name = subject["name"]?.string ?? ""
            guard subject.kind == "ServiceAccount" else { return "\(subject.kind):\(name)" }
            return "SA:\(subject["namespace"]?.string ?? "")/\(name)"
        }
        let role = "\(binding["roleRef", "kind"]?.string ?? "")/\(binding["roleRef", "name"]?.string ?? "")"
        return [binding.kind, binding.namespace, binding.name, subjects.joined(separator: ","), role]
            .joined(separator: "\t")
    }

    @Test func `the default roles are bound to exactly the subjects that they have in Kubernetes`() throws {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .deletingLastPathComponent().appendingPathComponent("Data/Golden/policy/default-bindings.tsv")
        let wanted = try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map(String.init).filter {
            !$0.hasPrefix("#")
        }
        let bindings = DefaultRoles.objects().filter { $0.kind.hasSuffix("Binding") }
        #expect(wanted.count > 50)
        #expect(Set(bindings.map(\.name)).isSuperset(of: Self.own))
        #expect(Set(bindings.filter { !Self.own.contains($0.name) }.map(line)) == Set(wanted))
    }

    /// The default bindings alone give no access to objects of any namespace. Service accounts read the authorities
    /// that signers publish.
    @Test(arguments: [
        UserInfo.anonymous, UserInfo(name: "jane", groups: ["system:authenticated"]),
        UserInfo(
            name: "system:serviceaccount:oracle:default",
            groups: ["system:serviceaccounts", "system:serviceaccounts:oracle", "system:authenticated"])
    ])
    func `a user without bindings reads and writes no objects`(_ user: UserInfo) {
        let authorizer = Authorizer(nodeRules: DefaultRoles.nodeRules), reader = MemoryReader.cluster
        let reviews: Set<String> = ["selfsubjectaccessreviews", "selfsubjectrulesreviews", "selfsubjectreviews"]
        for schema in SchemaTable().served {
            for verb in ["get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"] {
                for subresource in [""] + schema.subresources.map(\.name) {
                    for namespace in ["", "oracle"] {
                        let request = RequestAttributes(
                            user: user, verb: verb, isResourceRequest: true, group: schema.group,
                            resource: schema.plural, subresource: subresource, namespace: namespace, name: "default")
                        let isReview = verb == "create" && reviews.contains(schema.plural) && user != .anonymous
                        let isPublic =
                            schema.plural == "clustertrustbundles" && ["get", "list", "watch"].contains(verb)
                            && user.groups.contains("system:serviceaccounts")
                        #expect(
                            (authorizer.authorize(request, reader: reader).outcome == .allowed)
                                == (isReview || isPublic),
                            "\(verb) \(schema.plural)/\(subresource) in '\(namespace)'")
                    }
                }
            }
        }
    }
}
