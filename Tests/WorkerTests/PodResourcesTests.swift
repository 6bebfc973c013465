// The PodResources socket, as exporters of GPU metrics and Multus read it.
import API
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NetGRPC
import NodeHost
import PodStorage
import Pods
import Protobuf
import System
import TestSupport
import Testing

@Suite(.timeLimit(.minutes(2))) struct PodResourcesTests {
    /// Pod, container and devices of an answer with one container: `default/web c example.com/card=a,b`.
    private func text(_ message: ProtobufReader) throws -> String {
        var (pod, name, space, found) = (message, "", "", "")
        while try pod.next() {
            switch pod.field {
            case 1: name = try pod.string()
            case 2: space = try pod.string()
            default: found += try container(try pod.message())
            }
        }
        return "\(space)/\(name)\(found)"
    }

    private func container(_ message: ProtobufReader) throws -> String {
        var (container, text) = (message, "")
        while try container.next() {
            if container.field == 1 { text += " \(try container.string())" }
            guard container.field == 2 else { continue }
            var device = try container.message()
            while try device.next() { if device.field < 3 { text += " \(try device.string())" } }
        }
        return text
    }

    @Test func `a program on the node learns which devices a container has`() async throws {
        var root = ""
        try await NodeBench.with(StillRuntime(), { root = $0.rootDirectory }) { bench in
            let pod = testPod(["containers": [["name": "c", "image": "i"]]])
            let record = #"{"c":[{"resource":"example.com/card","ids":["b","a"],"answer":""}]}"#
            try Files.makeDirectory("\(root)/pods/\(pod.uid)")
            try Files.write(record, to: "\(root)/pods/\(pod.uid)/tern-devices.json")
            try bench.executor.devices.restore([pod.uid])
            bench.loop.submit(.all([pod]))
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let resources = PodResources(
                executor: bench.executor, loop: bench.loop, group: group, logger: bench.logger)
            let running = Task { await resources.run() }
            let socket = "\(root)/pod-resources/kubelet.sock"
            try await eventually("the kubelet listens") { Files.exists(socket) }
            let channel = GRPCChannel(target: .unix(path: socket), group: group)
            for service in ["v1", "v1alpha1"] {
                var list = ProtobufReader(try await channel.unary("/\(service).PodResourcesLister/List", []))
                #expect(try list.next())
                let answer = try text(try list.message())
                #expect(answer == "default/web c example.com/card a example.com/card b")
                #expect(try !list.next())
            }
            var wanted = ProtobufWriter()
            wanted.string(1, "web")
            wanted.string(2, "default")
            var one = ProtobufReader(try await channel.unary("/v1.PodResourcesLister/Get", wanted.bytes))
            #expect(try one.next())
            let answer = try text(try one.message())
            #expect(answer.hasPrefix("default/web c"))
            await #expect(throws: GRPCStatus(.notFound, "pod  in namespace  not found")) {
                try await channel.unary("/v1.PodResourcesLister/Get", [])
            }
            _ = try await channel.unary("/v1.PodResourcesLister/GetAllocatableResources", [])
            await channel.close()
            running.cancel()
            await running.value
            try await group.shutdownGracefully()
        }
    }
}
