// Says what would keep kubeadm's control plane from serving on this machine. It only reads, so a master runs it from
// time to time.
import API
import APIClient
import Adoption
import Glibc
import Identity
import KVCore
import KVEtcd
import Machine
import NIOCore
import NIOPosix
import NetGRPC
import NetPKI
import Operations
import Program
import Protobuf
import System

struct WayBack {
    /// A check warns this long before a certificate expires.
    private static let noticeSeconds: Int64 = 30 * 86_400
    private static let kubeletFiles: [String] = ["kubeadm-flags.env", "instance-config.yaml", "config.yaml"]
    let kubeadm: KubeadmMachine
    let services: MachineServices
    let record: AdoptionRecord

    private var identity: String { "\(services.dataDir)/pki" }

    /// `tern adopt check` on an adopted machine.
    func check() async throws {
        try await requireStartable(forSeconds: Self.noticeSeconds)
        let client: PlaneClient = try PlaneClient(record.own, port: record.apiPort, pki: kubeadm.pki.path)
        try await requireReturnable(client, through: "\(services.dataDir)/way-back.\(getpid()).db")
    }

    func printNotes() throws {
        guard try ConfigFolder(dataDirectory: services.dataDir).current() != nil else { return }
        printLine("note: the flags of 'tern config' end with the masters; kubeadm's manifests keep their own")
    }

    /// Refuses unless this machine has the keys, certificates and images that the components need.
    func requireStartable(forSeconds seconds: Int64 = 3600) async throws {
        guard Files.exists("\(kubeadm.pki.path)/ca.crt") else {
            throw Refusal([
                "\(kubeadm.pki.path) is empty, as after 'kubeadm reset', but the master still has its vote and the "
                    + "cluster's keys. Run 'kubectl delete node \(record.own.name)' anywhere, and then "
                    + "'tern remove \(record.own.name)' on this machine"
            ])
        }
        var reasons: [String] = try KubeadmPKI.identityFiles.filter { name, source in
            try Files.exists("\(identity)/\(name)")
                && SavedText.read("\(identity)/\(name)") != SavedText.read("\(kubeadm.pki.path)/\(source)")
        }.map { "\($0.name) was replaced, and kubeadm's certificates belong to the old one, which only a backup has" }
        let pods: [StaticPod] = try KubeadmComponent.allCases.map(kubeadm.pod)
        let files: [String] = pods.flatMap(\.credentialFiles) + ["\(kubeadm.directory)/admin.conf"].filter(Files.exists)
        let old: [String] = try files.filter { try Self.expiry(of: $0) < wallClockSeconds() + seconds }
        if !old.isEmpty {
            reasons.append(
                "run 'kubeadm certs renew all': these are missing, expired or about to expire: "
                    + old.map(Files.lastComponent).joined(separator: ", "))
        }
        try Refusal.require(none: reasons + (try await Self.missingImages(pods)))
    }

    /// Refuses masters and objects that kubeadm's control plane could not take. The masters need their majority.
    func requireReturnable(_ client: PlaneClient, through file: String, lost: Set<String> = []) async throws {
        let strangers: [PlaneClient.Member] = try await client.members().filter {
            !record.adopted.map(\.peerURL).contains($0.peerURL) && !lost.contains($0.name)
        }
        try Refusal.require(
            none: strangers.map {
                "the master at \($0.peerURL) has no kubeadm control plane to go back to: remove it with 'tern remove'"
            })
        let records: OrderedTree = try await client.snapshot(through: file).records
        do { _ = try exported(records) } catch { throw error as? Refusal ?? Refusal(["\(error)"]) }
    }

    /// A master's keys, as etcd is to have them.
    func exported(_ records: OrderedTree) throws -> [KeyValue] {
        let settingsFile: String = services.settingsFile(.master)
        let settings: ServiceFlags? = try [settingsFile, "\(settingsFile).disabled"].first(where: Files.exists).flatMap
        {
            ServiceFlags(.master, file: try SavedText.read($0))
        }
        let own: String = settings?["--encryption-provider-config"] ?? KeyFile.path(identity)
        let keys: KubernetesKeys = try KubeadmPKI.keys(Files.exists(own) ? own : record.encryptionFile)
        let store: ExportedStore = ExportedStore(
            try StoredObjects(records, keys.ring), known: record.kept(by: try kubeadm.pod(.apiServer)),
            keys: try KubeadmPKI.keys(record.encryptionFile))
        try Refusal.require(none: store.verdict.refusals)
        return store.records
    }

    /// The end of the certificate in a PEM file or a kubeconfig.
    private static func expiry(of file: String) throws -> Int64 {
        guard Files.exists(file) else { return 0 }
        let text: String = try SavedText.read(file)
        if text.contains("-----BEGIN") { return try ClientCertificate(pem: text).notAfter }
        guard let data = try YAML.parse(text)["users"]?[0]?["user", "client-certificate-data"]?.string else {
            return .max
        }
        return try ClientCertificate(pem: String(decoding: try Base64.decode(data), as: UTF8.self)).notAfter
    }

    /// The kubelet deletes images that no pod uses.
    private static func missingImages(_ pods: [StaticPod]) async throws -> [String] {
        let words: [Substring] = try kubeletFiles.map { "/var/lib/kubelet/\($0)" }.filter(Files.exists).flatMap {
            try SavedText.read($0).split { $0.isWhitespace || "=\"'".contains($0) }
        }
        let socket: Substring =
            words.first { $0.hasPrefix("unix://") }?.dropFirst("unix://".count) ?? "/run/containerd/containerd.sock"
        let channel: GRPCChannel = GRPCChannel(
            target: .unix(path: String(socket)), group: MultiThreadedEventLoopGroup.singleton)
        var reasons: [String] = []
        do {
            for image in pods.map(\.image) {
                var request: ProtobufWriter = ProtobufWriter()
                request.message(1) { $0.string(1, image) }
                var answer: ProtobufReader = ProtobufReader(
                    try await channel.unary(
                        "/runtime.v1.ImageService/ImageStatus", request.bytes, timeout: .seconds(30)))
                if try !answer.next() { reasons.append("this machine lacks an image: crictl pull \(image)") }
            }
        } catch {
            await channel.close()
            throw CommandFailure("the container runtime at \(socket) does not answer: \(error)")
        }
        await channel.close()
        return reasons
    }
}
