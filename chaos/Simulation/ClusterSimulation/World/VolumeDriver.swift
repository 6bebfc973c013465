// The controllers of a CSI driver, which run outside Tern: a provisioner and an attacher. They read the true objects
// and write through the network. The driver attaches a volume wherever it is asked to, so only Tern prevents a second
// writer.
import API

struct VolumeDriver: Sendable {
    private static let finalizer = "example.com/attacher"
    private let world: World
    private let client: Link

    init(_ world: World) {
        self.world = world
        client = Link(world: world, writer: Writer(role: .driver, machine: ""), route: NetworkRoute(world))
    }

    static var storageClass: JSON {
        var object = JSON.manifest(.storageClasses, "StorageClass", "disks")
        object["provisioner"] = .string(App.driver)
        return object
    }

    /// A request that fails is planned again in the next round.
    func run() async {
        while true {
            for request in provisions + attachments { _ = await client.send(request) }
            await pause(100...900)
        }
    }

    private var provisions: [Request] {
        let truth = world.truth
        let wanted = truth.all(.persistentVolumeClaims).filter {
            $0.annotations["volume.kubernetes.io/storage-provisioner"] == App.driver && !$0.isBeingDeleted
                && $0["spec", "volumeName"] == nil && truth.get(.persistentVolumes, "pvc-\($0.uid)") == nil
        }
        // As the usual sidecars do, the driver keeps a volume while it is attached.
        let attached = truth.all(AttachedVolume.attachments).map { $0["spec", "source", "persistentVolumeName"] }
        let released = truth.all(.persistentVolumes).filter {
            $0.phase == "Released" && !$0.isBeingDeleted && !attached.contains(.string($0.name))
        }
        return wanted.map { Request(verb: .create, resource: .persistentVolumes, body: Self.volume(for: $0)) }
            + released.map { Request(verb: .delete, resource: .persistentVolumes, name: $0.name) }
    }

    private static func volume(for claim: JSON) -> JSON {
        let name = "pvc-\(claim.uid)"
        var spec: JSON = ["accessModes": ["ReadWriteOnce"], "capacity": ["storage": "1Gi"], "storageClassName": "disks"]
        spec["persistentVolumeReclaimPolicy"] = "Delete"
        spec["csi"] = ["driver": .string(App.driver), "volumeHandle": .string(name)]
        spec["claimRef"] = ObjectReference(claim).tree
        var volume = JSON.manifest(.persistentVolumes, "PersistentVolume", name, spec: spec)
        volume["metadata", "annotations"] = ["pv.kubernetes.io/provisioned-by": .string(App.driver)]
        return volume
    }

    private var attachments: [Request] {
        world.truth.all(AttachedVolume.attachments).compactMap { attachment in
            var request = Request(verb: .patch, resource: AttachedVolume.attachments, name: attachment.name)
            request.body = ["metadata": ["resourceVersion": .string(attachment.resourceVersion)]]
            if attachment.isBeingDeleted {
                request.body["metadata", "finalizers"] = []
            } else if attachment.finalizers.isEmpty {
                request.body["metadata", "finalizers"] = [.string(Self.finalizer)]
            } else if attachment["status", "attached"] != true {
                (request.subresource, request.body["status"]) = ("status", ["attached": true])
            } else {
                return nil
            }
            return request
        }
    }
}
