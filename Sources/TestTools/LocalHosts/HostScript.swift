// Runs `host.sh`, which makes the hosts of a development cluster and tries whether this machine allows them. The build
// embeds the file, so the program needs none beside it, and `make up` runs the same text before there is a program.
import Glibc
import System

package enum HostScript {
    /// Where a host looks for programs: the usual folders, and then those of this process.
    package static var searchPath: String {
        "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
            + (getenv("PATH").map { ":" + String(cString: $0) } ?? "")
    }

    /// Why hosts cannot be made, as a clause; nil if they can. Without `directory` it tries only the namespaces and the
    /// cgroups. With the cluster's directory it makes a whole host there, which needs the packages of workers.
    package static func obstacle(in directory: String? = nil) throws -> String? {
        let trial = try Subprocess.attempt(command(["try", directory ?? ""]), environment: environment([:]))
        return trial.status == 0 ? nil : trial.output.split(separator: "\n").joined(separator: "; ")
    }

    /// Makes the cgroups that `variables` name. Returns warnings, one a line.
    package static func makeCgroups(_ variables: [String: String]) throws -> String {
        try Subprocess.run(command(["cgroups"]), environment: environment(variables))
    }

    /// Starts a host in the network namespace at the path `network`, and returns its outer process.
    package static func launch(
        _ program: [String], network: String, _ variables: [String: String], log: String
    ) throws -> pid_t {
        try Subprocess.launch(
            command(["enter", network, "run"] + program), environment: environment(variables), log: log)
    }

    private static func command(_ arguments: [String]) -> [String] {
        ["sh", "-c", #"eval "$TERN_HOST_SCRIPT""#, "host"] + arguments
    }

    private static func environment(_ variables: [String: String]) -> [String: String] {
        let script = String(decoding: PackageResources.host_sh, as: UTF8.self)
        return ["PATH": searchPath, "TERN_HOST_SCRIPT": script].merging(variables) { $1 }
    }
}
