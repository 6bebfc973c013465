// One of the four manifests in which kubeadm describes a control plane: its command, flags and mounts. No I/O.
import API

/// In the order in which they start.
package enum KubeadmComponent: String, CaseIterable, Sendable {
    case etcd
    case apiServer = "kube-apiserver"
    case controllerManager = "kube-controller-manager"
    case scheduler = "kube-scheduler"

    package var fileName: String { "\(rawValue).yaml" }

    /// The component that a manifest of any name runs; nil if it runs none, or if it is no pod.
    package init?(runBy manifest: [UInt8]) {
        let pod: JSON
        do { pod = try YAML.parse(manifest) } catch { return nil }
        let programs: [Self] = (pod["spec", "containers"]?.elements ?? []).compactMap { container in
            container["command"]?[0]?.string?.split(byte: "/").last.flatMap { Self(rawValue: String($0)) }
        }
        // Add-ons may have an etcd of their own.
        guard let found = programs.first(where: { $0 != .etcd || pod.name == $0.rawValue }) else { return nil }
        self = found
    }
}

package struct StaticPod: Sendable {
    package struct Flag: Hashable, Sendable {
        /// Without the dashes.
        package var name: String
        package var value: String
    }

    package let component: KubeadmComponent
    /// The arguments of the process, beginning with the program.
    package let command: [String]
    package let flags: [Flag]
    private let pod: JSON

    /// Throws unless the pod has one container that runs the component with flags of the form `--name=value`.
    package init(_ component: KubeadmComponent, manifest: [UInt8]) throws(AdoptionError) {
        let pod: JSON
        do { pod = try YAML.parse(manifest) } catch { throw AdoptionError("\(component.fileName): \(error.message)") }
        try self.init(component, pod: pod)
    }

    init(_ component: KubeadmComponent, pod: JSON) throws(AdoptionError) {
        let file: String = component.fileName
        self.pod = pod
        let containers: [JSON] = pod["spec", "containers"]?.elements ?? []
        guard containers.count == 1, pod["spec", "hostNetwork"] == true else {
            throw AdoptionError("\(file) is not a pod with one container in the machine's network")
        }
        let words: [JSON] = (containers[0]["command"]?.elements ?? []) + (containers[0]["args"]?.elements ?? [])
        command = words.map { $0.string ?? $0.text }
        guard command.first?.split(byte: "/").last == component.rawValue[...] else {
            throw AdoptionError("\(file) does not run \(component.rawValue)")
        }
        var flags: [Flag] = []
        for word in command.dropFirst() {
            guard word.hasPrefix("--"), !word.contains("$(") else {
                throw AdoptionError("\(file): write '\(word)' as --name=value, without variables")
            }
            let name: Substring = word.dropFirst(2).prefix { $0 != "=" }
            let rest: Substring = word[name.endIndex...]
            flags.append(Flag(name: String(name), value: rest.isEmpty ? "true" : String(rest.dropFirst())))
        }
        self.component = component
        self.flags = flags
    }

    /// Whether the process with this `/proc/PID/cmdline` is the component. Its flags may differ from the manifest's,
    /// if the kubelet runs a copy or an older edition. An etcd is known by its data directory.
    package func isRun(by commandLine: [UInt8]) -> Bool {
        let words: [String] = commandLine.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
        guard words.first?.split(byte: "/").last == component.rawValue[...] else { return false }
        return component != .etcd || words == command
            || self["data-dir"].map { words.contains("--data-dir=\($0)") } == true
    }

    /// The flags as Go reads them: with one spelling of names and of Booleans, and with repeated lists joined.
    var settings: [Flag] {
        var read: [Flag] = []
        for flag in flags {
            let name: String = String(flag.name.map { $0 == "_" ? "-" : $0 })
            let truth: Bool? = FlagRule.names(FlagRule.booleans, include: name) ? Bool(go: flag.value) : nil
            if FlagRule.names(FlagRule.lists, include: name), let index = read.firstIndex(where: { $0.name == name }) {
                read[index].value = [read[index].value, flag.value].filter { !$0.isEmpty }.joined(separator: ",")
            } else {
                read.append(Flag(name: name, value: truth?.description ?? flag.value))
            }
        }
        return read
    }

    /// The value of a flag; nil if it is empty.
    package subscript(name: String) -> String? {
        settings.last { $0.name == name }.flatMap { $0.value.isEmpty ? nil : $0.value }
    }

    package var image: String { container["image"]?.string ?? "" }

    /// The machine's paths of the certificates that the component shows, or of the kubeconfig that has one.
    package var credentialFiles: [String] {
        [
            "cert-file", "peer-cert-file", "tls-cert-file", "etcd-certfile", "kubelet-client-certificate",
            "proxy-client-cert-file", "kubeconfig"
        ].compactMap { self[$0].flatMap(hostPath) }
    }

    private var container: JSON { pod["spec", "containers"]?[0] ?? .null }

    /// The names of the container's environment variables.
    package var variables: [String] { (container["env"]?.elements ?? []).compactMap { $0["name"]?.string } }

    /// The machine's path for a path in the container; nil if no directory or file of the machine is mounted there.
    package func hostPath(_ path: String) -> String? {
        let mounts: [(JSON, [Substring])] = (container["volumeMounts"]?.elements ?? []).map {
            ($0, ($0["mountPath"]?.string ?? "").split(byte: "/"))
        }
        let parts: [Substring] = path.split(byte: "/")
        guard path.hasPrefix(bytes: "/"),
            let (mount, root) = mounts.filter({ parts.starts(with: $0.1) }).max(by: { $0.1.count < $1.1.count }),
            let volume = pod["spec", "volumes"]?.elements.first(where: { $0["name"] == mount["name"] }),
            let source = volume["hostPath", "path"]?.string
        else { return nil }
        let below: [Substring] = (mount["subPath"]?.string ?? "").split(byte: "/") + parts.dropFirst(root.count)
        return "/" + (source.split(byte: "/") + below).joined(separator: "/")
    }

    /// The manifest with these values in place of the flags of the same names.
    package func manifest(setting replacements: [Flag]) -> [UInt8] {
        let kept: [Flag] = flags.filter { flag in !replacements.contains { $0.name == flag.name } }
        var changed: JSON = container
        let words: [String] = command.prefix(1) + (kept + replacements).map { "--\($0.name)=\($0.value)" }
        changed["command"] = .array(words.map { .string($0) })
        changed["args"] = nil
        var result: JSON = pod
        result["spec", "containers"] = [changed]
        return YAML.write(result)
    }

    /// The manifest of an etcd that joins the cluster of `members`, each `name=peerURL`.
    package func manifest(joining members: [String]) -> [UInt8] {
        manifest(setting: [
            Flag(name: "initial-cluster", value: members.joined(separator: ",")),
            Flag(name: "initial-cluster-state", value: "existing")
        ])
    }
}
