// Validates the name of a storage or device driver.
import API
import Objects

enum DriverNames {
    static let bytesMax = 63

    static func check(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        if name.isEmpty { return issues.required(path) }
        if name.utf8.count > bytesMax { issues.tooLong(path, bytesMax: bytesMax) }
        issues.invalid(path, .string(name), Names.dnsSubdomain(name.lowercased()))
    }
}
