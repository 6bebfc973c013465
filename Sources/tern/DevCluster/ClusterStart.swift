// Starts or repairs the development cluster of this directory, and says how to use it. Every step can be repeated.
import API
import APIClient
import Glibc
import Health
import LocalHosts
import Machine
import NodeSetup
import Operations
import Program
import System

package struct ClusterStart {
    /// Each of these keeps its value of the last start while it is nil.
    package var masters: Int?
    package var workers: Int?
    package var ipFamilies: String?
    package var masterWorkers: Bool?
    package var workerOptions: String?
    package var loopback: Bool = false
    private let timeoutSeconds: Int
    private let check: ServiceCheck

    package init(timeoutSeconds: Int, check: ServiceCheck) {
        (self.timeoutSeconds, self.check) = (timeoutSeconds, check)
    }

    /// The IP families from `--ip-families`, or else from the variable `TERN_IP_FAMILIES`; nil if neither is set.
    private func requestedAddresses() throws -> ClusterAddresses? {
        let environmentValue = getenv("TERN_IP_FAMILIES").map { String(cString: $0) }
        guard let text = ipFamilies ?? environmentValue, !text.isEmpty else { return nil }
        guard let addresses = ClusterAddresses(text) else {
            throw CommandFailure.usage("--ip-families is IPv4, IPv6, IPv4,IPv6 or IPv6,IPv4, not \(text)")
        }
        return addresses
    }

    private func shape(of found: Layout, obstacle: String?) throws -> ClusterShape {
        try ClusterShape.resolve(
            ClusterShape.Request(masters: masters, workers: workers, wantsLoopback: loopback),
            existing: Files.exists(found.portFile) ? found.shape : nil, obstacle: obstacle)
    }

    /// The cluster as the flags shape it, and `obstacle`, which says why this process cannot make hosts.
    private func plannedLayout(_ found: Layout, obstacle: String?, _ report: (String) -> Void) throws -> Layout {
        var shape = try shape(of: found, obstacle: obstacle)
        let layout = try Layout(baseDirectory: found.baseDirectory, shape: shape)
        try layout.requireUsableDirectory()
        guard layout.isOnLoopback else { return layout }
        report((obstacle.map { "Workers cannot run here, because \($0). " } ?? "") + "The masters run on loopback.")
        if masterWorkers == true || workerOptions != nil { try layout.requireNamespaces("a worker") }
        if try requestedAddresses()?.families.first == .v6 { try layout.requireNamespaces("IPv6 as the first family") }
        if Files.exists(found.portFile) { return layout }
        try shape.avoidPorts { port in
            let holder = try layout.masters.compactMap { try PortHolder(host: $0.address, port: port) }.first
            if let holder { report("The masters take another port, because \(holder.trouble)") }
            return holder != nil
        }
        return try Layout(baseDirectory: found.baseDirectory, shape: shape)
    }

    /// Installs what is missing, and tries a whole host if the cluster is new. Returns the layout that can work.
    private func tried(_ layout: Layout, found: Layout, _ report: (String) -> Void) throws -> Layout {
        try InstalledTools(layout: layout).ensure(report)
        if layout.isOnLoopback { return layout }
        let hasNodes = !layout.workers.isEmpty || masterWorkers ?? layout.hasMasterWorkers
        let missing =
            hasNodes
            ? WorkerPrerequisites.missingPackages() + (Subprocess.find("busybox") == nil ? ["busybox"] : []) : []
        let lack: String? =
            missing.isEmpty ? nil : "these packages are missing, by Debian's names: \(missing.joined(separator: " "))"
        if hasNodes, let cgroups = try CgroupControllers().lack {
            report("Some pods will not start, because of the cgroups (\(cgroups.trouble)): \(cgroups.remedy)")
        }
        if Files.exists(layout.portFile) {
            if let lack { report("The workers may fail, because \(lack)") }
            return layout
        }
        guard let obstacle = try lack ?? HostScript.obstacle(in: layout.baseDirectory) else { return layout }
        return try plannedLayout(found, obstacle: obstacle, report)
    }

    package func run() async throws {
        let (startMilliseconds, startTime) = (monotonicMilliseconds(), NodeReadiness.now)
        func report(_ text: String) { printLine("[\(seconds(since: startMilliseconds))] \(text)") }
        let found = try Layout.forUp()
        let exists = Files.exists(found.portFile)
        if exists { try found.requireRights("to make network namespaces") }
        let obstacle: String? = loopback || (exists && found.isOnLoopback) ? nil : try HostScript.obstacle()
        var cluster = Cluster(layout: try plannedLayout(found, obstacle: obstacle, report))
        let lock = try cluster.lock()
        defer { close(lock) }
        cluster.layout = try tried(cluster.layout, found: found, report)
        if let requested = try requestedAddresses() { cluster = try cluster.withAddresses(requested) }
        let layout = cluster.layout
        if let masterWorkers { try cluster.setMasterWorkers(masterWorkers) }
        if let workerOptions {
            let flags = workerOptions.split(separator: " ").map(String.init)
            // Validates the flags now, with placeholders for the required ones.
            try check.require(.worker, ["--name", "w1", "--data-dir", layout.root, "--masters", "m1:1"] + flags)
            try cluster.setWorkerOptions(flags)
        }
        let port = try cluster.up(report)
        let readiness = Readiness(layout: layout, port: port)
        try await readiness.waitForMasters(seconds: timeoutSeconds)
        let client = try readiness.client()
        try await Administrator.ensureRoleBinding(client)
        await client.shutdown()
        try await readiness.acceptDeliberateFindings(seconds: timeoutSeconds)
        let troubles = try await readiness.waitForEachMember(seconds: timeoutSeconds)
        for line in troubles.isEmpty ? ["Masters ready"] : troubles { report(line) }
        if !layout.nodes.isEmpty { try await prepareNodes(readiness, since: startTime, report) }
        report("Health status: \(try await readiness.firstVerdict()?.level.rawValue ?? "none yet; see tern status")")
        printBuild(cluster)
        if layout.nodes.isEmpty { printHintsWithoutNodes(layout) } else { printUsageHints(layout) }
    }

    private func prepareNodes(
        _ readiness: Readiness, since startTime: WallTime, _ report: (String) -> Void
    ) async throws {
        let layout = readiness.layout
        try prepareImages(layout)
        try await loadImages(layout)
        report("Images loaded")
        if layout.nodes.contains(where: { Snapshotter(chosenIn: layout.data($0)) == .native }) {
            report("Each container gets a copy of its image, because \(layout.root) cannot carry overlay mounts")
        }
        // With `--overlay none`, does not wait for the nodes: they become Ready only once another CNI plugin is
        // installed.
        let hasNetwork = !layout.workerOptions.joined(separator: "=").contains("--overlay=none")
        if hasNetwork { try await readiness.waitForNodes(layout.nodes, since: startTime, seconds: timeoutSeconds) }
        report(hasNetwork ? "Nodes ready" : "Nodes started; they get ready with a network of yours (--overlay none)")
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
        let versionFile = "\(folder)/recipe"
        if Files.exists(versionFile), try Files.text(versionFile) == "\(ClusterImages.contentVersion)\n" { return }
        let busybox = try Busybox()
        if !busybox.applets.contains("httpd") {
            printLine("this machine's busybox has no httpd: the images tern.local/web will not start")
        }
        let wget = try ProgramFiles("wget")
        if wget == nil {
            printLine("wget is not there: the image tern.local/tools:1 gets busybox's, which may not know -T")
        }
        for (file, image) in ClusterImages.all(busybox: busybox, wget: wget) {
            try Files.write(image.archive(), to: "\(folder)/\(file)")
        }
        try Files.write("\(ClusterImages.contentVersion)\n", to: versionFile)
    }

    private func loadImages(_ layout: Layout) async throws {
        for host in layout.nodes {
            let marker = "\(layout.data(host))/images-loaded-\(ClusterImages.contentVersion)"
            if Files.exists(marker) { continue }
            let images = HostImages(layout: layout, host: host)
            try await images.waitForRuntime(seconds: timeoutSeconds)
            for name in Files.names(in: "\(layout.root)/images") where name.hasSuffix(".tar") {
                try images.run(["import", "\(layout.root)/images/\(name)"])
            }
            try Files.write("", to: marker)
        }
    }

    private func printBuild(_ cluster: Cluster) {
        let advice = ProgramBuild.kind == .quick ? " It is several times slower than that of 'make up RELEASE=1'." : ""
        printLine("\nThis is the \(ProgramBuild.kind) build.\(advice)")
        let outdated = cluster.outdatedHosts.map(\.name).joined(separator: " ")
        if !outdated.isEmpty {
            printLine("These hosts still run an earlier program: \(outdated). To renew all: tern down && tern up")
        }
    }

    private func printHintsWithoutNodes(_ layout: Layout) {
        printLine(
            "The cluster has no workers, so pods stay Pending"
                + (layout.isOnLoopback ? ": containers need root, with the right to make namespaces." : "."))
        if layout.isOnLoopback {
            printLine("The masters answer at \(layout.masterEndpoints).")
            printLine("The cluster stays on loopback until 'tern down --remove' removes it.")
        }
        printLine("")
        printLine(". .tern/env                              # kubectl and tern on PATH, the cluster in KUBECONFIG")
        printLine("tern status")
        guard layout.masters.count >= 3 else { return }
        printLine("tern kill $(tern leader)                 # kill the leading master")
        printLine("kubectl create configmap still-here      # the cluster goes on")
    }

    private func printUsageHints(_ layout: Layout) {
        printLine("")
        printLine(". .tern/env                              # kubectl and tern on PATH, the cluster in KUBECONFIG")
        printLine("kubectl get nodes -o wide")
        printLine("kubectl create deployment web --image=tern.local/web:1 --replicas=6")
        guard layout.masters.count >= 3 else { return }
        printLine("kubectl get pods -o wide -w              # in another terminal, while you")
        printLine("tern kill $(tern leader)                 # kill the leading master: the cluster goes on")
    }
}
