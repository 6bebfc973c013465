// What `tern restore` makes of a snapshot of kubeadm's etcd and its `pki` directory: a master's keys and settings.
import API
import Adoption
import KVCore
import KVEtcd
import Machine
import NetPKI
import Objects
import Operations
import Program
import System

struct KubeadmBackup {
    let contents: SnapshotContents
    let settings: ServiceFlags

    /// Also writes the master's identity to `identity`. The settings are those of the control-plane machine whose address
    /// this machine has, or else of the first one.
    init(_ snapshot: SnapshotContents, pki: KubeadmPKI, encryptionFile: String?, identity: String) throws {
        try pki.requireAuthorities()
        let keys: KubernetesKeys = try KubeadmPKI.keys(encryptionFile)
        var store: ImportedStore = ImportedStore(etcd: snapshot.records, keys: keys)
        try Refusal.require(none: store.verdict.refusals)
        let objects: StoredObjects = try StoredObjects(store.records, keys.ring)
        try Self.requireSameAuthority(pki, objects)
        let all: [MasterSettings] = try MasterSettings.saved(in: objects)
        guard let saved = try all.first(where: { try MachineAddress.isLocal($0.machine.address) }) ?? all.first else {
            throw Refusal(["the snapshot has no pods of a kubeadm control plane, which tell its settings"])
        }
        try Refusal.require(none: saved.verdict.refusals)
        if let file = saved.encryptionFile, encryptionFile == nil {
            throw Refusal(["kube-apiserver had the keys of \(file): name a copy with --encryption-provider-config"])
        }
        for note in store.verdict.notes + saved.verdict.notes { printLine("note: \(note)") }
        try store.addSettings(
            extraNames: saved.extraNames(try pki.servingNames(), machines: all.map(\.machine)),
            endpoint: saved.endpoint,
            revision: snapshot.revision.next, now: Timestamp.nowSeconds())
        try pki.copyIdentity(to: identity, encryptionFile: encryptionFile)
        var converted: SnapshotContents = snapshot
        converted.records = store.records
        contents = converted
        settings = ServiceFlags(
            .master,
            escaping: ["--name", saved.machine.name, "--advertise-address", saved.machine.address] + saved.flags)
    }

    private static func requireSameAuthority(_ pki: KubeadmPKI, _ objects: StoredObjects) throws {
        let key: Key = StoreKey.object(.configMaps, namespace: "kube-system", name: "kube-root-ca.crt")
        guard let published = try objects.object(at: key)?["data", "ca.crt"]?.string else { return }
        guard try haveSameKey(published, try SavedText.read("\(pki.path)/ca.crt")) else {
            throw Refusal(["\(pki.path) belongs to another cluster than the snapshot"])
        }
    }
}
