// The entry point of the `tern` executable. The library `Commands` has all commands.
import Commands

@main
enum Main {
    static func main() async { await Tern.execute(Array(CommandLine.arguments.dropFirst())) }
}
