import CRI
import Protobuf
import Testing

struct RuntimeClientTests {
    @Test(arguments: [
        ("//127.0.0.1:40000/cri/exec/a", "http://127.0.0.1:40000/cri/exec/a"),
        ("http://127.0.0.1:40000/exec/a", "http://127.0.0.1:40000/exec/a"),
        ("https://[::1]:40000/exec/a", "https://[::1]:40000/exec/a")
    ])
    func `a session's URL has a scheme, also when the runtime leaves it out`(answer: String, url: String) async throws {
        let client = RuntimeClient { _, _, _ throws(RuntimeError) in
            var writer = ProtobufWriter()
            writer.string(1, answer)
            return writer.bytes
        }
        let streams = StreamOptions()
        #expect(try await client.exec("c", command: ["ls"], streams) == url)
        #expect(try await client.attach("c", streams) == url)
        #expect(try await client.portForward(sandboxID: "s", ports: [80]) == url)
    }

    private func refusing(_ code: Int, _ method: String) -> RuntimeClient {
        RuntimeClient { path, _, _ throws(RuntimeError) in
            throw RuntimeError(code: path.hasSuffix("/\(method)") ? code : 13, message: "refused")
        }
    }

    @Test func `a runtime may leave the update of a sandbox unimplemented, and other refusals are errors`() async throws
    {
        let (method, resources) = ("UpdatePodSandboxResources", ContainerResources())
        try await refusing(12, method).updateSandbox("s", resources: resources, overhead: nil)
        await #expect(throws: RuntimeError(code: 2, message: "refused")) {
            try await refusing(2, method).updateSandbox("s", resources: resources, overhead: nil)
        }
    }

    @Test(arguments: [4, 5])
    func `a pull that runs out of time names the limit`(code: Int) async {
        let error = await #expect(throws: RuntimeError.self) {
            try await refusing(code, "PullImage").pullImage("img", credentials: nil, sandbox: SandboxConfig())
        }
        #expect(error?.code == code && error?.message.contains("3600 s") == (code == 4))
    }
}
