import API
import Envtest
import System
import TestSupport
import Testing

@Suite(
    .enabled(
        if: TernProgram.path != nil && Shell.has("curl") && Shell.has("openssl"), "needs the program, curl and openssl")
)
struct AssetTests {
    private let maps: String = "/api/v1/namespaces/default/configmaps"

    @Test func `a server is empty, has kube-apiserver's defaults, and keeps its objects over a restart`() async throws {
        let server = try await AssetServer()
        #expect(try server.names("/api/v1/services") == ["kubernetes"])
        let pod = try server.json(
            "/api/v1/namespaces/default/pods",
            posting: ["metadata": ["name": "p"], "spec": ["containers": [["name": "c", "image": "i"]]]])
        #expect(pod["spec", "volumes"] == nil && pod["spec", "tolerations"]?[0]?["tolerationSeconds"] == 300)
        try await server.restart()
        #expect(try server.json("/api/v1/pods")["items"]?.elements.map(\.resourceVersion) == [pod.resourceVersion])
        for path in ["/api/v1/events", "/api/v1/serviceaccounts", "/apis/storage.k8s.io/v1/storageclasses", maps] {
            #expect(try server.names(path) == [], "\(path)")
        }
    }

    @Test func `of two servers side by side, only the one with the collector deletes an orphan`() async throws {
        let (bare, collecting) = (try await AssetServer(), try await AssetServer("--controllers", "garbagecollector"))
        let owner: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "1"]
        for server in [bare, collecting] {
            #expect(try server.json(maps, posting: ["metadata": ["name": "a", "ownerReferences": [owner]]]).name == "a")
        }
        try await eventually { try collecting.names(maps) == [] }
        #expect(try bare.names(maps) == ["a"])
    }

    @Test func `the scripts pass on any word, and replace no other program`() throws {
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        for _ in 0..<2 { try AssetFolder(folder).write(command: ["printf", "%s|", "a 'b' $c *"]) }
        #expect(try Subprocess.run(["sh", "\(folder)/etcd", "--x=y z"]) == "a 'b' $c *|etcd|--|--x=y z|")
        try Files.write("real", to: "\(folder)/kube-apiserver")
        #expect(throws: EnvtestError.self) { try AssetFolder(folder).write(command: ["true"]) }
        #expect(try Files.text("\(folder)/kube-apiserver") == "real")
    }
}
