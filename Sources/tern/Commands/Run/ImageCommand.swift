// `tern image load FILE...` loads image archives into every worker of the development cluster, elsewhere into the
// worker of this machine; `tern image list` shows the images.
import API
import ArgumentParser
import DevCluster
import Machine
import Operations
import Program

struct ImageCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "image",
        abstract: "Load and list images on this machine's worker, or on the development cluster's workers.",
        subcommands: [Load.self, List.self])

    struct Load: ActingCommand {
        static let configuration = CommandConfiguration(
            commandName: "load",
            abstract: "Import image archives into this machine's worker, or the development cluster's workers.",
            discussion: """
                In a cluster made with 'tern init' and 'tern join', run it on each worker that needs the images. \
                Accepts archives from 'docker save' and OCI layouts, also compressed with gzip, zstd, xz or bzip2.
                """)
        @Argument(help: "The image archives to import.")
        var files: [String]
        @Option(help: "The name of an image whose archive has none: example.com/app:1")
        var name: String?

        func validate() throws {
            guard name == nil || files.count == 1 else { throw ValidationError("--name is for a single archive") }
        }

        func run() throws {
            let layout = try Layout.withImages()
            for file in files {
                try SavedArchive.open(file.hasPrefix("/") ? file : "\(currentDirectory())/\(file)") { archive in
                    if let layout { return try layout.loadImages(archive, name: name) }
                    for line in try archive.load(name: name, LocalWorkerImages.run) { printLine(line) }
                }
            }
        }
    }

    struct List: ReportingCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the images on this machine's worker, or on each worker of the development cluster.")
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text

        func report() throws -> CommandReport {
            let workers = try Layout.withImages()?.workersByImage()
            let names = try
                (workers.map { Array($0.keys) } ?? ImageNames.parse(try LocalWorkerImages.run(["list", "-q"]))).sorted()
            let heading = Terminal.showsOutput ? ["IMAGE", workers == nil ? "" : "WORKERS"] : nil
            let entries: [JSON] = names.map { name in
                var entry: JSON = ["name": .string(name)]
                entry["workers"] = workers?[name].map { JSON(strings: $0) }
                return entry
            }
            let table = TextTable(heading, names.map { [$0, workers?[$0]?.joined(separator: ",") ?? ""] })
            return CommandReport(table.text, ["images": .array(entries)])
        }
    }
}
