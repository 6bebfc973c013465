// What a claim of the class `local` holds, and by how much that exceeds its size. No I/O.
import Health
import NodeHost
import Pods

/// What a file system can run out of.
package enum DiskResource: Sendable, CaseIterable { case bytes, inodes }

extension FileSystemUsage {
    func total(_ resource: DiskResource) -> Int64 { resource == .bytes ? disk.totalBytes : inodes }
    func free(_ resource: DiskResource) -> Int64 { resource == .bytes ? disk.freeBytes : freeInodes }

    /// Whether less than this share is free. Some file systems have no fixed number of inodes, and never lack them.
    func hasLess(_ resource: DiskResource, than share: Double) -> Bool {
        Double(free(resource)) < Double(total(resource)) * share
    }
}

/// One measurement of a volume's directory.
package struct VolumeSample: Sendable, Equatable {
    package var used: DirectoryUsage
    /// The file system that holds the directory, at the end of the measurement.
    package var fileSystem: FileSystemUsage
    /// By the steady clock.
    package var beganAt: Nanoseconds

    package init(used: DirectoryUsage, fileSystem: FileSystemUsage, beganAt: Nanoseconds) {
        (self.used, self.fileSystem, self.beganAt) = (used, fileSystem, beganAt)
    }

    func used(_ resource: DiskResource) -> Int64 { resource == .bytes ? used.bytes : used.inodes }
}

package struct ClaimUsage: Sendable, Equatable {
    /// A claim is a threat while less than this share of its disk is free: twice the default eviction threshold.
    private static let shortShares: [DiskResource: Double] = [.bytes: 0.3, .inodes: 0.1]
    /// A threat ends only when the free share is so many times as large, so that the verdict does not flap.
    private static let recoveryFactor: Double = 1.1

    package let namespace: String
    package let name: String
    /// The name of its PersistentVolume.
    package let volume: String
    package var sizeBytes: Int64
    package var sample: VolumeSample

    package init(namespace: String, name: String, volume: String, sizeBytes: Int64, sample: VolumeSample) {
        (self.namespace, self.name, self.volume) = (namespace, name, volume)
        (self.sizeBytes, self.sample) = (sizeBytes, sample)
    }

    var key: String { "\(namespace)/\(name)" }

    /// What pods can write before the claim reaches its size or the disk is full.
    var availableBytes: Int64 { max(0, min(sizeBytes - sample.used.bytes, sample.fileSystem.disk.freeBytes)) }

    /// What it holds beyond its size. Of the inodes, a claim may have the share that its size has of the disk.
    func excess(_ resource: DiskResource) -> Int64 {
        guard resource == .inodes else { return max(0, sample.used.bytes - sizeBytes) }
        let (inodes, bytes) = (sample.fileSystem.inodes, sample.fileSystem.disk.totalBytes)
        guard inodes > 0, sizeBytes < bytes else { return 0 }
        let allowed = Double(inodes) * Double(sizeBytes) / Double(bytes)
        return Int64(max(0, Double(sample.used.inodes) - allowed))
    }

    /// Whether the excess is a hundredth of the file system or more. A smaller one is not the cause of a full disk.
    func isBurden(_ resource: DiskResource) -> Bool { excess(resource) > sample.fileSystem.total(resource) / 100 }

    /// The entry for the Node; nil within the size. Many small files are usual, so they count only as a threat.
    package func finding(wasThreat: Bool) -> OverSizeClaim? {
        let short = DiskResource.allCases.first { resource in
            let share = Self.shortShares[resource, default: 0] * (wasThreat ? Self.recoveryFactor : 1)
            return isBurden(resource) && sample.fileSystem.hasLess(resource, than: share)
        }
        guard short != nil || excess(.bytes) > 0 else { return nil }
        return OverSizeClaim(
            namespace: namespace, name: name, volume: volume, sizeBytes: sizeBytes, used: sample.used(short ?? .bytes),
            threat: short.map { $0 == .bytes ? .fillsDisk : .usesUpInodes } ?? .harmless)
    }
}

/// A claim as one of a pod's volumes.
package struct MountedClaim: Sendable, Equatable {
    /// The volume's name in the pod.
    package var name: String
    package var isReadOnly: Bool
    package var usage: ClaimUsage

    package init(name: String, isReadOnly: Bool = false, usage: ClaimUsage) {
        (self.name, self.isReadOnly, self.usage) = (name, isReadOnly, usage)
    }
}
