// The loop of `tern address`. It takes part in the election for the shared address, follows its device, and reports
// each second whether this machine could hold the address.
import API
import KernelNetwork
import Operations
import Program
import System

package struct AddressService {
    /// The master's runtime directory.
    private let directory: String
    private var lastWriteError: FileError?

    package init(directory: String) { self.directory = directory }

    /// Ends when the master offers this address no more. systemd starts it again for the next offer.
    package mutating func run() throws {
        guard let address = try offer()?.address else { return }
        do {
            while try serve(address) { printError("the device of \(address) has changed") }
        } catch {
            report(address, problem: "\(error)")
            throw error
        }
    }

    /// Returns true if the address now belongs on another device, or the device has another MAC address.
    private mutating func serve(_ address: IPAddress) throws -> Bool {
        let shared: SharedAddress = try SharedAddress(address, now: Int64(monotonicMilliseconds()))
        var (nextReport, hasChanged): (Int, Bool) = (0, false)
        while !hasChanged, !Signals.haveArrived, let offer = try offer(), offer.address == address {
            let (wasHeld, now): (Bool, Int) = (shared.isHeld, monotonicMilliseconds())
            try shared.step(canServe: now < offer.end, now: Int64(now))
            if wasHeld != shared.isHeld { printError("this master \(wasHeld ? "gives up" : "holds") \(address)") }
            guard now >= nextReport else { continue }
            nextReport = now + AddressReport.intervalMilliseconds
            switch try shared.inspectDevice() {
            case .usable: report(address, problem: nil)
            case .down: report(address, problem: "the device for \(address) is down or has no carrier")
            case .changed: hasChanged = true
            }
        }
        try shared.leave()
        return hasChanged
    }

    private func offer() throws -> AddressOffer? {
        do { return AddressOffer(text: try Files.text("\(directory)/\(AddressOffer.file)")) } catch {
            if error.isMissing { return nil }
            throw error
        }
    }

    /// The address is held also if the report cannot be written.
    private mutating func report(_ address: IPAddress, problem: String?) {
        let report = AddressReport(address, time: monotonicMilliseconds(), problem: problem)
        do throws(FileError) {
            try Files.write(report.text, to: AddressReport.path(beside: directory))
            lastWriteError = nil
        } catch {
            if lastWriteError?.code != error.code { printError("the master gets no report: \(error)") }
            lastWriteError = error
        }
    }
}
