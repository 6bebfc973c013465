// Installs the programs that the development cluster needs besides `tern`, using the scripts in <prefix>/share/tern. In
// a clone of the repository these scripts are absent, and `make up` has already installed the programs.
import Worker

struct InstalledTools {
    var layout: Layout
    var program = executablePath()

    /// `<prefix>/share/tern` of a program in `<prefix>/bin`.
    private var scripts: String { "\(Files.parent(of: Files.parent(of: program)))/share/tern" }
    private var folder: String { "\(layout.root)/bin" }

    func ensure(_ report: (String) -> Void) throws {
        let packages = "\(scripts)/packages.sh"
        guard Files.exists(packages) else { return }
        report("Cluster in \(layout.clone)")
        for line in try Subprocess.run(["sh", packages], timeoutSeconds: 1800).split(separator: "\n") {
            report(String(line))
        }
        try Files.makeDirectory(folder)
        if Subprocess.find("kubectl") == nil, !Files.exists("\(folder)/kubectl") { report("Fetching kubectl") }
        let found = try Subprocess.attempt(["sh", "\(scripts)/kubectl.sh", folder], timeoutSeconds: 600)
        if found.status != 0 { report("Going on without kubectl: install 1.31 or later yourself") }
    }
}
