// The part of `tern undelete` that gives claims their volumes again.
import API
import APIClient
import LocalVolumes
import Operations
import Polling
import Program

struct VolumeUndeletion {
    private static let leavingSecondsMax: Int = 30

    let client: RESTClient
    /// The PersistentVolumes of the claims before their deletion, by name.
    let pastVolumes: [String: JSON]

    /// The selected claims that existed at `time` and whose volumes are kept, with those volumes.
    static func keptClaims(
        _ selection: Selection, at time: Double, _ client: RESTClient
    ) async throws -> (claims: [DeletedObject], volumes: [String: JSON]) {
        let survey: KeptVolumeClient.Survey = try await KeptVolumeClient(client: client).survey()
        for silence in survey.silences { printError("warning: a further volume may be kept, because \(silence)") }
        var (claims, volumes): ([String: DeletedObject], [String: JSON]) = ([:], [:])
        for (node, kept) in survey.volumes.reversed() where kept.existed(at: time) {
            guard selection.contains(.persistentVolumeClaims, namespace: kept.claim.namespace, name: kept.claim.name),
                let volume = kept.volume(ofNode: node), kept.claim["spec", "volumeName"]?.string == kept.name
            else { continue }
            let claim: DeletedObject = DeletedObject(resource: .persistentVolumeClaims, tree: kept.claim)
            (claims[claim.key], volumes[kept.name]) = (claim, volume)
        }
        return (Array(claims.values), volumes)
    }

    /// Makes the claim's PersistentVolume wait for it. Returns a note if the claim will not get its volume.
    func prepare(_ claim: JSON) async throws -> String? {
        guard let name = claim["spec", "volumeName"]?.string else { return nil }
        let way: VolumeReturn? = try await Wait(seconds: Self.leavingSecondsMax).value {
            let present: JSON? = try await client.find(.persistentVolumes, name: name)
            let way: VolumeReturn = VolumeReturn(claim: claim, past: pastVolumes[name], present: present)
            return try await carryOut(way) ? way : nil
        }
        switch way {
        case nil: throw CommandFailure("the PersistentVolume \(name) is still being deleted: repeat this later")
        case .gone: return "its volume is gone; \(Self.acceptAdvice(claim))"
        case .taken(let owner): return "it stays Pending, because its volume now belongs to \(owner)"
        default: return nil
        }
    }

    /// Returns false if the PersistentVolume is changing, so that it must be read again.
    private func carryOut(_ way: VolumeReturn) async throws -> Bool {
        do throws(StatusError) {
            if case .create(let volume) = way {
                _ = try await client.create(.persistentVolumes, namespace: nil, volume)
            }
            if case .reserve(let volume) = way {
                _ = try await client.update(.persistentVolumes, namespace: nil, name: volume.name, volume)
            }
            return way != .leaving
        } catch {
            guard error.isConflict || error.isAlreadyExists || error.isNotFound else { throw error }
            return false
        }
    }

    /// Has the worker of a local volume put it back, after the claim was created. Returns what became of the data.
    func finish(_ claim: JSON) async -> String? {
        guard let name = claim["spec", "volumeName"]?.string else { return nil }
        do {
            guard let node = try await client.find(.persistentVolumes, name: name)?.annotations[LocalStorage.node]
            else {
                return "with its volume \(name)"
            }
            return try await KeptVolumeClient(client: client).bringBack(name, on: node)
                ? "with its data" : "\(node) no longer has its data, so its pods wait; \(Self.acceptAdvice(claim))"
        } catch {
            return "\(error); the data returns only if a pod mounts it within a day after its node has set it aside"
        }
    }

    private static func acceptAdvice(_ claim: JSON) -> String {
        "for an empty one: tern volume accept-loss \(claim.namespace)/\(claim.name)"
    }
}
