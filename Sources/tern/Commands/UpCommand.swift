// `tern up` and `tern down`: the development cluster of this directory.
import APIClient
import ArgumentParser
import Glibc
import Worker

struct UpCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "up",
        abstract: "Start (or repair) three masters and two workers on this machine.",
        discussion: """
            The cluster belongs to the current directory, where its files are in .tern. Inside a clone of the \
            repository 'make up' builds the program first. Missing packages are installed with apt-get.
            """)
    @Option(help: "How long to wait until every host is ready: 2m, or seconds.")
    var timeout = DurationArgument(seconds: 120)
    @Option(
        help: "The cluster's address families, the primary one first: IPv4, IPv6 or both. [default: as before, or IPv4]"
    )
    var ipFamilies: String?
    @Flag(
        inversion: .prefixedNo,
        help: "Also register masters as nodes, with the master taint. [default: as before, initially false]")
    var masterWorkers: Bool?
    @Option(
        parsing: .unconditional, help: "Flags of 'tern worker' for the workers, space-separated. [default: as before]")
    var workerOptions: String?

    /// The IP families from `--ip-families`, or else from the variable `TERN_IP_FAMILIES`; nil if neither is set.
    private func requestedAddresses() throws -> ClusterAddresses? {
        let environmentValue = getenv("TERN_IP_FAMILIES").map { String(cString: $0) }
        guard let text = ipFamilies ?? environmentValue, !text.isEmpty else { return nil }
        guard let addresses = ClusterAddresses(text) else {
            throw ValidationError("--ip-families is IPv4, IPv6, IPv4,IPv6 or IPv6,IPv4, not \(text)")
        }
        return addresses
    }

    func run() async throws {
        try requireRoot("to make network namespaces")
        let (startMilliseconds, startTime) = (monotonicMilliseconds(), NodeReadiness.now)
        var cluster = Cluster(layout: try Layout.forUp())
        let lock = try cluster.lock()
        defer { close(lock) }
        if let requested = try requestedAddresses() { cluster = try cluster.withAddresses(requested) }
        let layout = cluster.layout
        if let masterWorkers { try cluster.setMasterWorkers(masterWorkers) }
        if let workerOptions {
            let flags = workerOptions.split(separator: " ").map(String.init)
            // Validates the flags now, with placeholders for the required ones.
            _ = try WorkerCommand.parse(["--name", "w1", "--data-dir", layout.root, "--masters", "m1:1"] + flags)
            try cluster.setWorkerOptions(flags)
        }
        func report(_ text: String) { printLine("[\(seconds(since: startMilliseconds))] \(text)") }
        try InstalledTools(layout: layout).ensure(report)
        let port = try cluster.up(report)
        let readiness = Readiness(layout: layout, port: port)
        try await readiness.waitForMasters(seconds: timeout.seconds)
        report("Masters ready")
        try prepareImages(layout)
        try await loadImages(layout)
        report("Images loaded")
        // With `--overlay none`, does not wait for the nodes: they become Ready only once another CNI plugin is
        // installed.
        let hasNetwork = !layout.workerOptions.joined(separator: "=").contains("--overlay=none")
        if hasNetwork { try await readiness.waitForNodes(layout.nodes, since: startTime, seconds: timeout.seconds) }
        let client = try readiness.client()
        try await Administrator.ensureRoleBinding(client)
        await client.shutdown()
        report(hasNetwork ? "Nodes ready" : "Nodes started; they get ready with a network of yours (--overlay none)")
        printUsageHints()
    }

    /// The elapsed time with one decimal, such as `3.2s`.
    private func seconds(since startMilliseconds: Int) -> String {
        let milliseconds = monotonicMilliseconds() - startMilliseconds
        return "\(milliseconds / 1000).\(milliseconds / 100 % 10)s"
    }

    /// Builds the archives of the sample images, unless those of the current version exist.
    private func prepareImages(_ layout: Layout) throws {
        let folder = "\(layout.root)/images"
        try Files.makeDirectory(folder)
        guard let busybox = ["/bin/busybox", "/usr/bin/busybox"].first(where: Files.exists) else {
            throw CommandFailure("busybox is not there: install busybox-static")
        }
        let versionFile = "\(folder)/recipe"
        if Files.exists(versionFile), try Files.text(versionFile) == "\(ClusterImages.contentVersion)\n" { return }
        let wget = try ProgramFiles("wget")
        if wget == nil {
            printLine("wget is not there: the image tern.local/tools:1 gets busybox's, which may not know -T")
        }
        for (file, image) in ClusterImages.all(busybox: try Files.read(busybox), wget: wget) {
            try Files.write(image.archive(), to: "\(folder)/\(file)")
        }
        try Files.write("\(ClusterImages.contentVersion)\n", to: versionFile)
    }

    private func loadImages(_ layout: Layout) async throws {
        for host in layout.nodes {
            let marker = "\(layout.data(host))/images-loaded-\(ClusterImages.contentVersion)"
            if Files.exists(marker) { continue }
            let images = HostImages(layout: layout, host: host)
            try await images.waitForRuntime(seconds: timeout.seconds)
            for name in Files.names(in: "\(layout.root)/images") where name.hasSuffix(".tar") {
                try images.run(["import", "\(layout.root)/images/\(name)"])
            }
            try Files.write("", to: marker)
        }
    }

    private func printUsageHints() {
        printLine("")
        printLine(". .tern/env                              # kubectl and tern on PATH, the cluster in KUBECONFIG")
        printLine("kubectl get nodes -o wide")
        printLine("kubectl create deployment web --image=tern.local/web:1 --replicas=6")
        printLine("kubectl get pods -o wide -w              # in another terminal, while you")
        printLine("tern kill $(tern leader)                 # kill the leading master: the cluster goes on")
    }
}

struct DownCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "down", abstract: "Stop the development cluster and keep its data.")
    @Flag(help: "Delete its data and files too, as `make down` does.") var remove = false

    func run() throws {
        try requireRoot("to stop hosts")
        let cluster = Cluster(layout: try Layout.current())
        if remove { try cluster.remove() } else { try cluster.down() }
    }
}
