// `tern notify`: where the masters send the changes of the verdict, and their sign of life (decision 0085).
import Admin
import ArgumentParser
import Daemons
import Health
import Operations
import Program

extension NoticeFormat: ExpressibleByArgument {}

struct NotifyCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "notify", abstract: "Send changes of the health status to Alertmanager, ntfy or Slack.",
        subcommands: [Show.self, Enable.self, Test.self, Resume.self, Disable.self], defaultSubcommand: Show.self)

    struct Show: ReportingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "show",
            abstract: "Show where notifications go, without the secret parts of the URLs.",
            discussion: "Exits with 1 if the leader's last message was not delivered, or if the cluster was restored.")

        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func report() async throws -> CommandReport {
            try await ClusterNotices(try cluster.target(changes: false)).show()
        }
    }

    struct Enable: AsyncParsableCommand, ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "enable",
            abstract: "Turn on notifications, if a test message from each running master arrives.",
            discussion: "A URL may have USER:PASSWORD@ before its host. Repeat the command to replace all settings.")

        @Argument(help: "The URL to notify when the health status changes.") var url: String?
        @Option(help: "The form of a message. [default: alertmanager or slack if the URL is theirs, otherwise ntfy]")
        var format: NoticeFormat?
        @Option(
            help: """
                The URL of a dead man's switch. The leader sends it regular heartbeats (GET), unless the health status \
                is 'failing'.
                """)
        var aliveUrl: String?
        @Option(help: "The time between two calls of --alive-url.") var aliveEvery: TimeLength = TimeLength(seconds: 60)
        @Option(help: "The name of this cluster in messages.") var name: String = "tern"
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func validate() throws {
            guard url != nil || aliveUrl != nil else { throw ValidationError("give a URL, --alive-url, or both") }
            guard [url, aliveUrl].compactMap(\.self).allSatisfy({ NoticeURL($0) != nil }) else {
                throw ValidationError(NoticeURL.rule)
            }
            guard url != nil || format == nil else { throw ValidationError("--format needs a URL for the messages") }
            guard NoticeSettings.aliveSecondsRange.contains(aliveEvery.seconds) else {
                throw ValidationError("--alive-every is from 1s to 1d")
            }
            guard name.wholeMatch(of: #/[A-Za-z0-9._-]{1,63}/#) != nil else {
                throw ValidationError("--name has 1 to 63 letters, digits, dots, hyphens and underscores")
            }
        }

        func run() async throws {
            let receiver: NoticeURL? = url.flatMap { NoticeURL($0) }
            let settings = NoticeSettings(
                name: name, url: receiver, format: format ?? receiver?.likelyFormat ?? .ntfy,
                aliveURL: aliveUrl.flatMap { NoticeURL($0) }, aliveSeconds: aliveEvery.seconds)
            try await ClusterNotices(try cluster.target(changes: true)).enable(settings)
        }
    }

    struct Test: AsyncParsableCommand, ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "test",
            abstract: "Make each master send a test message, and a heartbeat to --alive-url.")

        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func run() async throws { try await ClusterNotices(try cluster.target(changes: true)).test() }
    }

    struct Resume: AsyncParsableCommand, ActingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "resume",
            abstract: "Resume notifications, which pause after a restore.")

        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func run() async throws { try await ClusterNotices(try cluster.target(changes: true)).resume() }
    }

    struct Disable: DestroyingCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "disable",
            abstract: "Turn off notifications and heartbeats, and delete the stored URLs.")

        @OptionGroup var consent: ConsentOptions
        @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

        func run() async throws {
            try await ClusterNotices(try cluster.target(changes: true)).disable(consent: consent.value)
        }
    }
}
