// The images of this machine's worker, through containerd's `ctr`.
import NetPKI
import NodeSetup
import Operations
import Program
import System

package enum ImageNames {
    /// The names in a listing of the runtime, without digests and identifiers.
    package static func parse(_ listing: String) -> [String] {
        listing.split(separator: "\n").map(String.init).filter { !$0.contains("@") && !$0.hasPrefix("sha256:") }
    }
}

/// The images of this machine's worker.
package enum LocalWorkerImages {
    /// The timeout for `ctr images`. It is long, because an archive may have many gigabytes and the disk may be slow.
    package static let ctrTimeoutSeconds = 3600

    /// Runs `ctr images` with these arguments against the worker's containerd, and returns the output.
    package static func run(_ arguments: [String]) throws -> String {
        let file = "\(MachineServices.defaultSettingsDirectory)/worker.env"
        let settings =
            Files.exists(file) ? try ServiceFlags(.worker, file: SavedText.read(file))?.withKubeletFile() : nil
        let socket = try settings?["--container-runtime-endpoint"].map(socket) ?? Containerd.socket
        let folder: String? = socket == Containerd.socket ? settings?["--data-dir"] : nil
        let output: String = try Subprocess.run(
            ["ctr"] + ctrArguments(arguments, socket: socket, dataDirectory: folder), timeoutSeconds: ctrTimeoutSeconds)
        // containerd does not sync what it unpacks. Another runtime's folder is not known, so all disks are synced.
        if arguments.first == "import" {
            let place: [String] = folder.map { ["-f", "\($0)/containerd/root"] } ?? []
            try Subprocess.run(["sync"] + place, timeoutSeconds: ctrTimeoutSeconds)
        }
        return output
    }

    /// The arguments of `ctr` for `ctr images`. An import unpacks for the snapshotter of the worker's `dataDirectory`.
    package static func ctrArguments(_ arguments: [String], socket: String, dataDirectory: String?) -> [String] {
        var arguments = arguments
        if arguments.first == "import", let dataDirectory {
            arguments.insert(contentsOf: Snapshotter(chosenIn: dataDirectory).importFlags, at: 1)
        }
        return ["-a", socket, "-n", "k8s.io", "images"] + arguments
    }

    /// Returns the socket path of an external containerd. Throws for other runtimes, which `ctr` cannot manage.
    package static func socket(_ endpoint: String) throws -> String {
        let path = endpoint.hasPrefix("unix://") ? String(endpoint.dropFirst("unix://".count)) : endpoint
        guard path.contains("containerd") else {
            throw CommandFailure(
                "this worker's images are kept by the runtime at \(path): use 'docker load' or 'podman load'")
        }
        return path
    }
}
