// Notices of services to systemd, or to another manager that set `NOTIFY_SOCKET`, as it receives them.
import CLinux
import Glibc
import TestSupport
import Testing

/// The socket of a service manager. `@name` is an abstract one.
private final class ManagerSocket {
    private let descriptor: Int32

    init(_ name: String) throws {
        descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        let path = name.hasPrefix("@") ? [0] + Array(name.utf8.dropFirst()) : Array(name.utf8)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
        let length = socklen_t(MemoryLayout<sa_family_t>.size + path.count)
        let bound = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { bind(descriptor, $0, length) }
        }
        try #require(bound == 0)
        var patience = timeval(tv_sec: 60, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &patience, socklen_t(MemoryLayout<timeval>.size))
    }

    deinit { close(descriptor) }

    /// The next notice; empty when none comes.
    func next() -> String {
        var bytes = [UInt8](repeating: 0, count: 4096)
        let count = recv(descriptor, &bytes, bytes.count, 0)
        return String(decoding: bytes.prefix(max(0, count)), as: UTF8.self)
    }
}

@Suite(.enabled(if: TernProgram.path != nil, "needs the program beside the tests"), .timeLimit(.minutes(5)))
struct ServiceNoticeTests {
    @Test func `a member of the store says when it is ready and when it stops`() throws {
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        for (number, name) in ["\(folder)/manager", "@\(folder)/abstract"].enumerated() {
            let ports = (FreePort.take(), FreePort.take())
            let urls = "--listen-client-urls http://127.0.0.1:\(ports.0) --listen-peer-urls http://127.0.0.1:\(ports.1)"
            let manager = try ManagerSocket(name)
            let command = "\(TernProgram.command) kv --name a --data-dir \(folder)/\(number) \(urls)"
            let member = ChildProcess("env NOTIFY_SOCKET=\(name) \(command)", in: folder)
            #expect(manager.next().hasPrefix("READY=1\n"), "\(member.log)")
            member.end()
            #expect(manager.next() == "STOPPING=1", "\(member.log)")
        }
    }

    @Test(.enabled(if: TestCluster.isPossible, "needs root and a kubectl on PATH"))
    func `a master is ready before the others run, so that they can be started one after the other`() throws {
        let machines = InstalledCluster()
        defer { machines.remove() }
        let members = (1...3).map { "m\($0)=https://10.99.0.\($0):2380" }.joined(separator: ",")
        let flags =
            "--name m1 --data-dir \(machines.folder)/1 --advertise-address 10.99.0.1 --initial-cluster \(members)"
        let manager = try ManagerSocket("\(machines.folder)/manager")
        let command = "env NOTIFY_SOCKET=\(machines.folder)/manager \(TernProgram.command) master \(flags)"
        let master = ChildProcess("exec " + machines.inside(command), in: machines.folder)
        #expect(manager.next().hasPrefix("READY=1\n"), "\(master.log)")
        master.end()
        #expect(manager.next() == "STOPPING=1", "\(master.log)")
    }

    @Test(.enabled(if: TestCluster.isPossible, "needs root and a kubectl on PATH"))
    func `a worker that has not joined yet holds up no start of its machine`() throws {
        let machines = InstalledCluster()
        defer { machines.remove() }
        let flags =
            "--name w1 --data-dir \(machines.folder)/1 --node-ip 10.99.0.2 --masters 10.99.0.1:6443 "
            + "--token abcdef.0123456789abcdef --ca-cert-hash sha256:\(String(repeating: "0", count: 64))"
        let manager = try ManagerSocket("\(machines.folder)/manager")
        let command = "env NOTIFY_SOCKET=\(machines.folder)/manager \(TernProgram.command) worker \(flags)"
        let worker = ChildProcess("exec " + machines.inside(command), in: machines.folder)
        #expect(manager.next() == "READY=1\nSTATUS=joins the cluster", "\(worker.log)")
        worker.end()
    }
}
