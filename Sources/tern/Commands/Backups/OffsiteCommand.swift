// `tern offsite`: encrypted backups at a remote place. The leading master starts `run` on the schedule.
import API
import Admin
import ArgumentParser
import NetPKI
import Operations
import Program
import System

struct OffsiteCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "offsite", abstract: "Send encrypted backups to another place, on a schedule.",
        discussion: "'tern backup list' shows the backups that exist.",
        subcommands: [Enable.self, Run.self, Resume.self, Disable.self, Try.self])

    struct Enable: AsyncParsableCommand, ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "enable",
            abstract: "Turn on scheduled offsite backups, if a first backup succeeds.",
            discussion: "Every master needs age, rclone and restic. Repeat the command to change the settings.")

        @Argument(help: "A folder for this cluster alone, as rclone names it: REMOTE:PATH.") var remote: String
        @Option(help: "An age or SSH public key that encrypts all backups, including local ones. May be repeated.")
        var recipient: [String]
        @Option(help: "The rclone configuration file that defines the remote. The cluster keeps a copy.")
        var rcloneConfig: String
        @Option(help: "The backup schedule, in cron syntax and UTC.") var schedule: String = "0 3 * * *"
        @Option(help: "How many backups to keep, and how many copies of each volume.") var keep: Int = 14
        @Flag(
            inversion: .prefixedNo,
            help: """
                Also back up volumes of the StorageClass 'local'. [default: as before; initially on if restic is \
                installed]
                """)
        var volumes: Bool?
        @Option(help: "How long a pod may be frozen while its volumes are copied.")
        var pauseMax: TimeLength = TimeLength(seconds: 5)
        @OptionGroup var options: Options

        func validate() throws {
            guard keep >= 1 else { throw ValidationError("--keep is 1 or more") }
            guard (1...60).contains(pauseMax.seconds) else { throw ValidationError("--pause-max is from 1s to 60s") }
            // Options within the name would bring credentials into the log.
            guard remote.starts(with: #/[\w.+@ -]+:/#) else {
                throw ValidationError("the folder begins with a remote of the configuration, as in far:bucket/folder")
            }
            guard !recipient.contains(where: { $0.contains("AGE-SECRET-KEY") || $0.contains("PRIVATE KEY") }) else {
                throw ValidationError("--recipient is the public key: age-keygen -y FILE prints it")
            }
            let next: Int64?
            do { next = try CronSchedule(schedule).next(after: Int64(Timestamp.nowSeconds())) } catch {
                throw ValidationError("--schedule: \(error.message)")
            }
            guard next != nil else { throw ValidationError("--schedule names no time of the next five years") }
        }

        func run() async throws {
            var settings: OffsiteSettings = OffsiteSettings([:])
            (settings.remote, settings.recipients, settings.schedule, settings.keep) = (
                remote, recipient, schedule, keep
            )
            settings.rcloneConfiguration = try SavedText.read(rcloneConfig)
            settings.pauseSecondsMax = pauseMax.seconds
            try await options.backups().enable(settings, coversVolumes: volumes)
        }
    }

    struct Run: AsyncParsableCommand, ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "run", abstract: "Make a backup now.")

        @OptionGroup var options: Options

        func run() async throws { try await options.backups().run() }
    }

    struct Resume: AsyncParsableCommand, ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "resume",
            abstract: "Resume offsite backups, which pause after a restore.")

        @OptionGroup var options: Options

        func run() async throws { try await options.backups().resume() }
    }

    struct Disable: DestroyingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "disable",
            abstract: "Turn off offsite backups. Existing backups stay at the remote.")

        @OptionGroup var consent: ConsentOptions
        @OptionGroup var options: Options

        func run() async throws { try await options.backups().disable(consent: consent.value) }
    }

    /// A master's service runs this in its sandbox.
    struct Try: AsyncParsableCommand, ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "try",
            abstract: "Send a small file the way of a backup, with the settings on standard input.",
            shouldDisplay: false)

        @Option(help: "This master's name.") var name: String
        @OptionGroup var options: Options

        func run() async throws {
            try await options.backups().trySettings(
                OffsiteSettings(try JSON.parse(try Files.read("/dev/stdin"))), as: name)
        }
    }

    struct Options: ParsableArguments {
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions
        @OptionGroup(title: ClusterOptions.title) var store: StoreOption

        func backups() async throws -> OffsiteBackups {
            try await OffsiteBackups(try cluster.target(changes: true, store: store))
        }
    }
}
