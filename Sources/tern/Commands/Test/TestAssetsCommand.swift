// `tern test assets`: writes a folder that makes envtest start Tern. `EnvtestCommand` is what its scripts run.
import ArgumentParser
import Controllers
import Daemons
import Envtest
import Program
import System

struct TestAssetsCommand: ActingCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "assets", abstract: "Write a folder for KUBEBUILDER_ASSETS, so that envtest suites run on Tern.",
        discussion: "Prints the folder's full path: KUBEBUILDER_ASSETS=$(tern test assets bin/tern) go test ./...")

    @Argument(help: "The folder; it is created if it is missing.") var directory: String
    @Option(
        parsing: .unconditional,
        help: "The controllers to run, such as garbagecollector,namespace, or * for all. [default: none]")
    var controllers: String?

    private var words: [String] { (controllers ?? "").split { $0 == "," || $0 == " " }.map(String.init) }

    func validate() throws {
        guard !directory.isEmpty else { throw ValidationError("the folder's name is empty") }
        let choice: ControllerChoice
        do { choice = try ControllerChoice(only: words) } catch { throw ValidationError("--controllers: \(error)") }
        if let name = choice.missing.first { throw ValidationError("--controllers: Tern has no \(name)") }
    }

    func run() throws {
        let folder = AssetFolder(directory)
        try folder.write(command: [executablePath(), EnvtestCommand.name] + words.map { "--controller=\($0)" })
        if try !folder.linkKubectl() { printError("warning: kubectl is not installed, so tests that run it will fail") }
        guard let path = Files.realPath(directory) else { throw FileError("find", directory) }
        printLine(path)
    }
}
