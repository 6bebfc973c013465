// Names the duties of the user's programs in a round, and their breaches. No I/O.

package enum Promise: String, CaseIterable, Sendable {
    case start = "the operator uses the API"
    case command = "the command succeeds"
    case check = "the check passes"
    case rest = "the operator comes to rest"
    case exit = "the operator ends only with a cause"
    case pause = "a refused request is repeated with pauses"
    case rights = "the operator needs no more rights than without faults"
    case deletion = "nothing is deleted more often than without faults"
    case replacement = "no more pods are replaced than without faults"
    case restart = "a restart leaves a finished state as it is"
    case lease = "no write follows a lost Lease"
    case recovery = "watches and Leases return"
    case termination = "nothing stays Terminating"
    case endState = "the end state is that without faults"
    case drift = "the operator still reacts as it does without faults"

    /// A promise about the past stays broken, so a round does not wait for it.
    var canHeal: Bool { ![.command, .exit, .pause, .rights, .deletion, .replacement, .restart, .lease].contains(self) }
}

/// One way in which a promise is broken.
package struct Breach: Hashable, Sendable {
    package let object: String
    package let text: String
    /// The value of `--ignore` that exempts it.
    package var remedy: String?
    /// The found and the usual value of a field, if they are too specific to occur twice by chance.
    var values: [String]?
    /// The other places in which the same mistake shows.
    package var consequences: [Breach] = []

    var isAboutLock: Bool { remedy?.hasSuffix(Exemptions.Part.leases.rawValue) == true }
}

package typealias Breaches = [Promise: [Breach]]
