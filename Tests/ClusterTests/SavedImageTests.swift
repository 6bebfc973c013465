// Archives of images as people carry them to machines without a registry.
import API
import Operations
import System
import Testing

struct SavedImageTests {
    @Test func `an image has the name that its archive gives it, and a tag alone is none`() {
        let manifest: JSON = [["Config": "x.json", "RepoTags": ["app:1", "example.com/b:2"]], ["RepoTags": .null]]
        #expect(SavedImages.names(index: nil, manifest: manifest) == ["app:1", "example.com/b:2"])
        func index(_ notes: JSON) -> JSON { ["manifests": [["digest": "sha256:0", "annotations": notes]]] }
        let name = "org.opencontainers.image.ref.name"
        #expect(SavedImages.names(index: index([name: "1"]), manifest: manifest).isEmpty)
        #expect(SavedImages.names(index: index([name: "app:1"]), manifest: nil) == ["app:1"])
        #expect(SavedImages.names(index: index(["io.containerd.image.name": "b"]), manifest: nil) == ["b"])
        #expect(SavedImages.qualifiedName("app") == "docker.io/library/app:latest")
        #expect(SavedImages.qualifiedName("example.com/app:1") == "example.com/app:1")
        #expect(SavedImages.qualifiedName("No Name") == nil)
    }
}

extension ClusterTests {
    /// Makes an OCI layout without a name, as `skopeo copy` writes it, of an image that has one.
    private static let layout = """
        mkdir oci && tar -C oci -xf .tern/images/web-1.tar && rm oci/manifest.json &&
        sed -i 's/"annotations":{[^}]*}/"annotations":{}/' oci/index.json && tar -C oci -cf nameless.tar .
        """

    @Test func `an archive of docker save with a short name is loaded on every worker`() async throws {
        let cluster = try cluster()
        try cluster.shell(
            """
            mkdir saved && tar -C saved -xf .tern/images/web-1.tar && rm saved/index.json saved/oci-layout &&
            sed -i 's|tern.local/web:1|myapp:1|' saved/manifest.json && tar -C saved -cf myapp.tar manifest.json blobs
            """)
        let output = try cluster.tern("image", "load", "myapp.tar")
        for worker in ["w1", "w2"] {
            #expect(output.contains("\(worker): unpacking docker.io/library/myapp:1"), "\(output)")
        }
    }

    @Test func `packed archives and OCI layouts without a name become images that pods can use`() async throws {
        let cluster = try cluster()
        try cluster.shell(Self.layout)
        let refused = try cluster.attempt(program: [cluster.binary, "image", "load", "nameless.tar"])
        #expect(refused.status != 0 && refused.output.contains("names no image"), "\(refused.output)")
        try cluster.shell("gzip -k nameless.tar")
        try cluster.tern("image", "load", "nameless.tar.gz", "--name", "carried:7")
        try cluster.kubectl("run", "carried", "--image=carried:7", "--image-pull-policy=Never")
        try cluster.kubectl("wait", "--for=condition=Ready", "pod/carried", "--timeout=60s")
        try cluster.kubectl("delete", "pod", "carried", "--now")
        try cluster.shell("gzip -c .tern/images/web-2.tar >web.tar.gz")
        #expect(try cluster.tern("image", "load", "web.tar.gz").contains("tern.local/web:2"))
    }
}
