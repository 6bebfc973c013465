// Installs the programs that the development cluster needs besides `tern`, using the scripts in <prefix>/share/tern. In
// a clone of the repository these scripts are absent, and `make up` has already installed the programs.
import Program
import System

struct InstalledTools {
    var layout: Layout
    var program = executablePath()

    /// `<prefix>/share/tern` of a program in `<prefix>/bin`.
    private var scriptDirectory: String { "\(Files.parent(of: Files.parent(of: program)))/share/tern" }
    private var binDirectory: String { "\(layout.root)/bin" }

    /// A failed installation is only reported, because the machine may have what is needed from another source.
    func ensure(_ report: (String) -> Void) throws {
        let packages = "\(scriptDirectory)/packages.sh"
        guard Files.exists(packages) else { return }
        report("Cluster in \(layout.baseDirectory)")
        if !layout.isOnLoopback {
            let output = try Subprocess.attempt(["sh", packages], timeoutSeconds: 1800).output
            for line in output.split(separator: "\n") { report(String(line)) }
        }
        try Files.makeDirectory(binDirectory)
        if Subprocess.find("kubectl") == nil, !Files.exists("\(binDirectory)/kubectl") { report("Fetching kubectl") }
        let result = try Subprocess.attempt(["sh", "\(scriptDirectory)/kubectl.sh", binDirectory], timeoutSeconds: 600)
        if result.status != 0 { report("Going on without kubectl: install 1.31 or later yourself") }
    }
}
