// Another program damages the node's end of a pod's link on a real kernel.
import KernelNetwork
import System
import Testing

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct PodWiresTests {
    private static let result: String = """
        {"networkName": "tern", "result": {"interfaces": [{"name": "vethpod"}, {"name": "eth0"}], "ips": [
          {"address": "10.244.7.2/24", "gateway": "10.244.7.1"}, {"address": "fd00:7::2/64", "gateway": "fd00:7::1"}]}}
        """

    @discardableResult private static func run(_ line: String) throws -> String {
        try Subprocess.run(["sh", "-ec", line])
    }

    @Test(arguments: [
        "ip route replace blackhole 10.244.7.2",
        "ip route flush dev vethpod", "ip -6 route delete fd00:7::2", "ip address flush dev vethpod",
        "ip link set vethpod down"
    ])
    func `a pod's route and gateway return, and a pod that has ended needs no repair`(_ damage: String) throws {
        let folder = String(try Self.run("mktemp -d").dropLast())
        defer { #expect(throws: Never.self) { try Files.removeTree(folder) } }
        try Files.write(Self.result, to: "\(folder)/tern-1-eth0")
        try Files.write("", to: "\(folder)/tern-2-eth0")
        try TestNode(pods: []).inside {
            try Self.run("ip link add vethpod type veth peer name inner; ip link set inner up")
            let wires = try PodWires(results: folder)
            #expect(try [wires.repair(), wires.repair()] == [true, false])
            try Self.run(damage)
            #expect(try [wires.repair(), wires.repair()] == [true, false])
            #expect(try Self.run("ip route get 10.244.7.2").contains("dev vethpod src 10.244.7.1"))
            #expect(try Self.run("ip -6 route show fd00:7::2").contains("dev vethpod"))
            try Self.run("ip link delete vethpod")
            #expect(try !wires.repair())
        }
    }

    @Test func `a pod whose device is deleted is named while its sandbox exists`() throws {
        let folder = String(try Self.run("mktemp -d").dropLast())
        defer { #expect(throws: Never.self) { try Files.removeTree(folder) } }
        let arguments = #""cniArgs": [["K8S_POD_NAMESPACE", "shop"], ["K8S_POD_NAME", "web"]], "result""#
        let result = Self.result.replacing(#""result""#, with: arguments)
            .replacing(#""eth0""#, with: #""eth0", "sandbox": "\#(folder)/sandbox""#)
        try Files.write(result, to: "\(folder)/tern-1-eth0")
        try Files.write("", to: "\(folder)/sandbox")
        try TestNode(pods: []).inside {
            try Self.run("ip link add vethpod type veth peer name inner; ip link set inner up")
            let wires = try PodWires(results: folder)
            let steps: [(String, [String])] = [
                ("true", []), ("ip link delete vethpod", ["-n shop web"]), ("rm \(folder)/sandbox", [])
            ]
            for (command, pods) in steps {
                try Self.run(command)
                for _ in 1...3 { _ = try wires.repair() }
                #expect(wires.severedPods.sorted() == pods, "\(command)")
            }
        }
    }
}
