// Creates the objects that every cluster has: namespaces, default roles, priority classes, and the Services
// `kubernetes` and `kube-dns`. Every step is idempotent, may run on several masters at once, and writes only what is
// missing or outdated.
import API
import Kinds

package struct Bootstrap: Sendable {
    package struct Configuration: Sendable {
        /// Address of the Service `kubernetes`, in the cluster's primary family.
        package var apiAddress: String
        /// The addresses of `kube-dns`: one, or one for each family. Without any, there is no such Service.
        package var dnsAddresses: [String]
        /// The port on which masters serve.
        package var apiPort: Int64
        /// The ranges of Service addresses: one, or one for each family.
        package var serviceRanges = ["10.96.0.0/16"]
        /// PEM of the CAs of client certificates and of the front proxy; empty if they are not published.
        package var clientAuthority = ""
        package var frontProxyAuthority = ""

        package init(apiAddress: String = "10.96.0.1", dnsAddress: String = "10.96.0.10", apiPort: Int64 = 6443) {
            self.apiAddress = apiAddress
            dnsAddresses = [dnsAddress]
            self.apiPort = apiPort
        }
    }

    /// The maximum number of concurrent writes.
    static let writesMax = 32
    let client: any ObjectClient
    let configuration: Configuration

    package init(client: any ObjectClient, configuration: Configuration = Configuration()) {
        self.client = client
        self.configuration = configuration
    }

    /// Creates the default objects that do not depend on which masters are alive.
    package func run() async throws(StatusError) {
        try await ensureNamespaces()
        try await reconcileDefaultRoles()
        try await ensurePriorityClasses()
        try await ensureServices()
        try await ensurePlatformObjects()
    }

    /// Creates the namespaces `default`, `kube-system`, `kube-public` and `kube-node-lease`.
    package func ensureNamespaces() async throws(StatusError) {
        try await createMissing(
            .namespaces,
            ["default", "kube-system", "kube-public", "kube-node-lease"].map { name in
                ["kind": "Namespace", "apiVersion": "v1", "metadata": ["name": .string(name)]]
            })
    }

    package func ensurePriorityClasses() async throws(StatusError) {
        let descriptions = [
            "system-node-critical": "Used for system critical pods that must not be moved from their current node.",
            "system-cluster-critical":
                "Used for system critical pods that must run in the cluster, "
                + "but can be moved to another node if necessary."
        ]
        try await createMissing(
            .priorityClasses,
            PriorityClassKind.systemPriorities.sorted { $0.key < $1.key }.map { name, value in
                [
                    "kind": "PriorityClass", "apiVersion": "scheduling.k8s.io/v1", "metadata": ["name": .string(name)],
                    "value": .int(value),
                    "preemptionPolicy": "PreemptLowerPriority", "description": .string(descriptions[name] ?? "")
                ]
            })
    }

    package func ensureServices() async throws(StatusError) {
        let dns = configuration.dnsAddresses.isEmpty ? [] : [MasterService.dns(addresses: configuration.dnsAddresses)]
        try await createMissing(
            .services, [MasterService.service(address: configuration.apiAddress, port: configuration.apiPort)] + dns)
        if configuration.dnsAddresses.count > 1 { try await makeDNSDualStack() }
    }

    /// Adds the second address to `kube-dns` after the cluster has become dual-stack.
    private func makeDNSDualStack() async throws(StatusError) {
        let wanted = MasterService.dns(addresses: configuration.dnsAddresses)
        var stored = try await client.get(.services, namespace: wanted.namespace, name: wanted.name)
        let present = stored["spec", "clusterIPs"]?.elements ?? []
        guard present.count == 1, present[0] == wanted["spec", "clusterIPs"]?[0] else { return }
        for member in ["clusterIPs", "ipFamilies", "ipFamilyPolicy"] { stored["spec", member] = wanted["spec", member] }
        do { _ = try await client.update(.services, namespace: stored.namespace, name: stored.name, stored) } catch {
            if !error.isConflict { throw error }
        }
    }

    /// Creates the missing default roles and bindings, and adds missing rules and subjects to existing ones. An object
    /// whose `autoupdate` annotation is `false` is left alone.
    package func reconcileDefaultRoles() async throws(StatusError) {
        let wanted = DefaultRoles.objects()
        let isKubeadms: Bool = try await wasMadeByKubeadm()
        for (kind, resource) in [
            ("ClusterRole", GroupVersionResource.clusterRoles), ("ClusterRoleBinding", .clusterRoleBindings),
            ("Role", .roles),
            ("RoleBinding", .roleBindings)
        ] {
            let present = try await storedObjects(resource)
            // kubeadm's manual has operators delete its bindings to harden a cluster.
            let objects = wanted.filter {
                $0.kind == kind && !(isKubeadms && $0.name.hasPrefix("kubeadm:") && present[Self.key($0)] == nil)
            }
            try await writeAll(objects) { object throws(StatusError) in
                try await reconcile(resource, object, present[Self.key(object)])
            }
        }
    }

    private func wasMadeByKubeadm() async throws(StatusError) -> Bool {
        do { _ = try await client.get(.configMaps, namespace: "kube-system", name: "kubeadm-config") } catch {
            if error.isNotFound { return false }
            throw error
        }
        return true
    }

    private func reconcile(_ resource: GroupVersionResource, _ wanted: JSON, _ present: JSON?) async throws(StatusError)
    {
        guard let present else { return try await create(resource, wanted) }
        guard let merged = RoleReconciliation.merged(present, wanted) else { return }
        let namespace = wanted.namespace.isEmpty ? nil : wanted.namespace
        do { _ = try await client.update(resource, namespace: namespace, name: wanted.name, merged) } catch {
            if !error.isConflict { throw error }
        }
    }

    /// Updates the endpoints of the Service `kubernetes` to the live masters. Only addresses of the Service's IP family
    /// are listed.
    package func publish(masters all: [String]) async throws(StatusError) {
        let family = MasterService.family(of: configuration.apiAddress)
        let addresses = all.filter { MasterService.family(of: $0) == family }
        try await apply(.endpoints, MasterService.endpoints(addresses, port: configuration.apiPort)) { $0["subsets"] }
        try await apply(.endpointSlices, MasterService.slice(addresses, family: family, port: configuration.apiPort)) {
            [$0["endpoints"] ?? [], $0["ports"] ?? []]
        }
    }

    /// Creates the object, or replaces the stored one if the part that `content` extracts differs. A conflict with
    /// another writer is ignored.
    func apply(
        _ resource: GroupVersionResource, _ wanted: JSON, _ content: @Sendable (JSON) -> JSON?
    ) async throws(StatusError) {
        let present: JSON
        do { present = try await client.get(resource, namespace: wanted.namespace, name: wanted.name) } catch {
            if error.isNotFound { return try await create(resource, wanted) }
            throw error
        }
        if content(present) == content(wanted) { return }
        var object = wanted
        object["metadata", "resourceVersion"] = .string(present.resourceVersion)
        do { _ = try await client.update(resource, namespace: wanted.namespace, name: wanted.name, object) } catch {
            if !error.isConflict { throw error }
        }
    }
}

extension Bootstrap {
    private static func key(_ object: JSON) -> String { "\(object.namespace)/\(object.name)" }

    /// All objects of a resource, by `<namespace>/<name>`.
    func storedObjects(_ resource: GroupVersionResource) async throws(StatusError) -> [String: JSON] {
        let items = try await client.list(resource, namespace: nil, ListOptions()).items
        return Dictionary(items.map { (Self.key($0), $0) }, uniquingKeysWith: { $1 })
    }

    func createMissing(_ resource: GroupVersionResource, _ objects: [JSON]) async throws(StatusError) {
        let present = try await storedObjects(resource)
        try await writeAll(objects.filter { present[Self.key($0)] == nil }) { object throws(StatusError) in
            try await create(resource, object)
        }
    }

    /// Creates an object. It is not an error if the object already exists.
    func create(_ resource: GroupVersionResource, _ object: JSON) async throws(StatusError) {
        let namespace = object.namespace.isEmpty ? nil : object.namespace
        do { _ = try await client.create(resource, namespace: namespace, object) } catch {
            if !error.isAlreadyExists { throw error }
        }
    }

    /// Runs the writes concurrently, because each one waits for a majority's disks.
    private func writeAll(
        _ objects: [JSON], _ write: @escaping @Sendable (JSON) async throws(StatusError) -> Void
    ) async throws(StatusError) {
        let failure = await withTaskGroup(of: StatusError?.self, returning: StatusError?.self) { group in
            var next = 0
            var failure: StatusError?
            func startNextWrite() {
                guard next < objects.count else { return }
                let object = objects[next]
                next += 1
                group.addTask {
                    do throws(StatusError) {
                        try await write(object)
                        return nil
                    } catch { return error }
                }
            }
            for _ in 0..<Self.writesMax { startNextWrite() }
            while let result = await group.next() {
                if let result { failure = failure ?? result }
                if failure == nil { startNextWrite() }
            }
            return failure
        }
        if let failure { throw failure }
    }
}
