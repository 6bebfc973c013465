// The rights that callers of the kubelet need for each endpoint.
import Kubelet
import NetHTTP
import Testing

struct KubeletRightsTests {
    private func route(_ path: String, _ method: String = "GET") throws -> KubeletRoute {
        try #require(KubeletRoute(HTTPRequest(method: method, target: path, path: path)))
    }

    @Test(arguments: ["/exec/default/p/c", "/attach/default/p/c", "/portForward/default/p", "/run/default/p/c"])
    func `a call that reaches into a container needs the verb create, whatever its method`(path: String) throws {
        #expect(try route(path).verbs("GET") == ["get", "create"])
        #expect(try route(path).verbs("POST") == ["create"])
        #expect(try route(path).subresources == ["proxy"])
    }

    @Test func `a command without a stream runs only by POST`() throws {
        #expect(try !route("/run/default/p/c").accepts("GET"))
        #expect(try route("/run/default/p/c").accepts("POST"))
        #expect(try !route("/exec/default/p/c").accepts("PUT"))
    }

    @Test(arguments: [
        ("/pods", ["pods", "proxy"]), ("/runningpods/", ["pods", "proxy"]), ("/healthz", ["healthz", "proxy"]),
        ("/configz", ["configz", "proxy"]), ("/metrics/cadvisor", ["metrics"]), ("/stats/summary", ["stats"]),
        ("/logs/", ["log"]), ("/containerLogs/default/p/c", ["proxy"])
    ])
    func `an endpoint that reads has a subresource of its own where Kubernetes has one`(
        path: String, subresources: [String]
    ) throws {
        #expect(try route(path).subresources == subresources)
        #expect(try route(path).verbs("GET") == ["get"])
    }
}
