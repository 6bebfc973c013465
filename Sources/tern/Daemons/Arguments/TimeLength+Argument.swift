// Lets a flag take a `TimeLength`.
import ArgumentParser
import Program

extension TimeLength: ExpressibleByArgument {
    package init?(argument: String) { self.init(argument) }

    package var defaultValueDescription: String { "\(seconds)s" }
}
