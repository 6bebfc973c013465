// CEL device selectors of `ResourceClaim` and `DeviceClass`. They have one variable, `device`, whose attributes and
// capacities are grouped by domain. The API server validates selectors, and the scheduler evaluates them. No I/O.
import API

/// A device in the form in which selectors see it: the value of the variable `device`.
package struct CELDevice: Sendable {
    fileprivate let value: CELValue

    /// `attributes` and `capacity` have the format of a ResourceSlice. A name without a domain gets the driver's name
    /// as its domain.
    package init(
        driver: String, allowsMultipleAllocations: Bool, attributes: JSON?, capacity: JSON?
    ) throws(CELFailure) {
        var own: [(String, CELValue)] = []
        for member in attributes?.object?.members ?? [] {
            do throws(CELFailure) { own.append((member.key, try Self.attribute(member.value))) } catch {
                throw CELFailure("attribute \(member.key): \(error.message)")
            }
        }
        var amounts: [(String, CELValue)] = []
        for member in capacity?.object?.members ?? [] {
            amounts.append((member.key, .quantity(Quantity(member.value["value"]) ?? .zero)))
        }
        var device = CELEntries()
        try device.set(.string("driver"), .string(driver))
        try device.set(.string("allowMultipleAllocations"), .bool(allowsMultipleAllocations))
        try device.set(.string("attributes"), Self.byDomain(own, driver))
        try device.set(.string("capacity"), Self.byDomain(amounts, driver))
        value = .map(.entries(device))
    }

    private static func attribute(_ value: JSON) throws(CELFailure) -> CELValue {
        if let number = value["int"]?.int { return .int(number) }
        if let flag = value["bool"]?.bool { return .bool(flag) }
        if let text = value["string"]?.string { return .string(text) }
        guard let text = value["version"]?.string else { throw CELFailure("unsupported attribute value") }
        do throws(CELFailure) { return .version(try SemanticVersion(text)) } catch {
            throw CELFailure("parse semantic version: \(error.message)")
        }
    }

    /// Groups values by the domain in their names. Looking up a domain that the device does not have gives an empty
    /// map, so that an expression need not check for it.
    private static func byDomain(_ values: [(String, CELValue)], _ driver: String) throws(CELFailure) -> CELValue {
        var domains: [String: CELEntries] = [:]
        for (name, value) in values {
            let parts = name.split(separator: "/", maxSplits: 1).map(String.init)
            let (domain, id) = parts.count == 2 ? (parts[0], parts[1]) : (driver, name)
            var entries = domains[domain] ?? CELEntries()
            try entries.set(.string(id), value)
            domains[domain] = entries
        }
        var all = CELEntries(fallback: .map(.entries(CELEntries())))
        for (domain, entries) in domains.sorted(by: { $0.key < $1.key }) {
            try all.set(.string(domain), .map(.entries(entries)))
        }
        return .map(.entries(all))
    }
}

/// A compiled selector.
package struct CELDeviceSelector: Sendable {
    /// Kubernetes' cost limit for one evaluation, and for the estimated cost of a new expression.
    package static let costMax: UInt64 = 1_000_000
    private let program: CELProgram

    /// The reason why a selector is invalid, worded as in Kubernetes.
    package struct Flaw: Error, Sendable, Hashable {
        package let message: String
    }

    private static let environment: CELEnvironment = {
        func domains(_ value: CELSchema) -> CELSchema { .map(.map(value, sizeMax: 32), sizeMax: 32) }
        let attribute = CELSchema(.dynamic, .dynamic, sizeMax: 64)
        let amount = CELSchema(type: .object("kubernetes.Quantity"))
        let device = CELSchema.object(
            "kubernetes.DRADevice",
            [
                .init(name: "driver", schema: CELSchema(.string, .string, sizeMax: 63)),
                .init(name: "allowMultipleAllocations", schema: .bool),
                .init(name: "attributes", schema: domains(attribute)),
                .init(name: "capacity", schema: domains(amount))
            ])
        return CELEnvironment.kubernetes.extended(bindings: true).declaring("device", device)
    }()

    package init(_ text: String) throws(Flaw) {
        do throws(CELCompileError) { program = try Self.environment.compile(text) } catch {
            throw Flaw(message: error.detail)
        }
        guard program.type == .bool || program.type == .dynamic else {
            throw Flaw(message: "must evaluate to bool or the unknown type, not \(program.type.declared)")
        }
    }

    /// Whether the estimated cost exceeds the limit. The API server rejects such a selector when it is new.
    package var isTooComplex: Bool { program.cost.max > Self.costMax }

    package func matches(_ device: CELDevice) -> (result: Result<Bool, CELFailure>, cost: UInt64) {
        let outcome = program.evaluate(["device": .value(device.value)], costMax: Self.costMax)
        switch outcome.result {
        case .success(.bool(let isMatch)): return (.success(isMatch), outcome.cost)
        case .success(let value):
            let type = value.runtimeType.declared
            return (.failure(CELFailure("CEL result of type \(type) could not be converted to bool")), outcome.cost)
        case .failure(let failure): return (.failure(failure), outcome.cost)
        }
    }
}
