// Creates a pod's ResourceClaims from their templates, and records their names in the pod's status. No I/O.

import API

package enum DeviceClaimPlan {
    /// The annotation on a generated claim that names the entry of the pod's `spec.resourceClaims` that it belongs to.
    static let annotation = "resource.kubernetes.io/pod-claim-name"
    /// The maximum length of the `generateName` prefix, which leaves room for a hyphen and five random characters.
    private static let prefixBytesMax = 57

    /// `known` holds the claims that the pod names and `templates` its templates, both by name. `own` holds the claims
    /// that the pod owns.
    package static func changes(
        _ pod: PodView, known: [String: JSON], own: [JSON], templates: [String: JSON]
    ) -> [Change] {
        guard !pod.isBeingDeleted, !pod.isFinished else { return [] }
        var claimStatuses: [JSON] = []
        var changes: [Change] = []
        for entry in pod.deviceClaims.entries {
            guard let template = entry.template, !hasClaim(entry, pod, known) else { continue }
            if let claim = own.first(where: { $0.annotations[annotation] == entry.name && !$0.isBeingDeleted }) {
                claimStatuses.append(["name": .string(entry.name), "resourceClaimName": .string(claim.name)])
            } else if let templateObject = templates[template] {
                changes.append(.create(.resourceClaims, makeClaim(entry.name, templateObject, pod)))
            } else {
                let text = "PodResourceClaim \(entry.name): resource claim template \(Go.quote(template)): not found"
                changes += [
                    .event(pod, warning: true, "FailedResourceClaimCreation", text), .requeue(milliseconds: 30_000)
                ]
            }
        }
        if !claimStatuses.isEmpty {
            let patch: JSON = [
                "metadata": ["uid": .string(pod.uid)], "status": ["resourceClaimStatuses": .array(claimStatuses)]
            ]
            changes.append(.patch(.pods, Target(pod), subresource: "status", .strategic, patch))
        }
        return changes + reservations(pod, known)
    }

    /// Whether an entry with a template needs no new claim: the pod's status says that none is needed, or it names a
    /// claim that exists and that the pod owns.
    private static func hasClaim(_ entry: PodDeviceClaims.Entry, _ pod: PodView, _ known: [String: JSON]) -> Bool {
        guard entry.isResolved, let name = entry.claim else { return entry.isResolved }
        return known[name]?.controllerReference?["uid"]?.string == pod.uid
    }

    /// Reserves the allocated claims for a pod that is already on a node. This is needed if the pod bypassed the
    /// scheduler, which normally makes the reservations.
    private static func reservations(_ pod: PodView, _ known: [String: JSON]) -> [Change] {
        guard !pod.nodeName.isEmpty else { return [] }
        return pod.deviceClaims.entries.compactMap { entry in
            guard var claim = entry.claim.flatMap({ known[$0] }), !claim.isBeingDeleted,
                claim["status", "allocation"].map({ !$0.isNull }) ?? false
            else { return nil }
            if entry.template != nil && claim.controllerReference?["uid"]?.string != pod.uid { return nil }
            let consumers = claim["status", "reservedFor"]?.elements ?? []
            if consumers.contains(where: { $0["uid"]?.string == pod.uid }) { return nil }
            let consumer: JSON = ["resource": "pods", "name": .string(pod.name), "uid": .string(pod.uid)]
            claim["status", "reservedFor"] = .array(consumers + [consumer])
            return .updateStatus(.resourceClaims, claim)
        }
    }

    private static func makeClaim(_ entry: String, _ template: JSON, _ pod: PodView) -> JSON {
        var metadata: JSON = [
            "generateName": .string(namePrefix(pod.name, entry)), "namespace": .string(pod.namespace),
            "ownerReferences": [
                [
                    "apiVersion": "v1", "kind": "Pod", "name": .string(pod.name), "uid": .string(pod.uid),
                    "controller": true
                ]
            ]
        ]
        metadata["labels"] = template["spec", "metadata", "labels"]
        var annotations = template["spec", "metadata", "annotations"] ?? [:]
        annotations[annotation] = .string(entry)
        metadata["annotations"] = annotations
        return [
            "apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "metadata": metadata,
            "spec": template["spec", "spec"] ?? [:]
        ]
    }

    /// Builds a claim's `generateName` from the names of the pod and the entry. If the result is too long, both names
    /// are truncated in proportion to their lengths.
    package static func namePrefix(_ pod: String, _ entry: String) -> String {
        let fullName = "\(pod)-\(entry)-"
        let bytes = fullName.utf8.count
        guard bytes > prefixBytesMax else { return fullName }
        return "\(pod.prefix(pod.utf8.count * prefixBytesMax / bytes))-"
            + "\(entry.prefix(entry.utf8.count * prefixBytesMax / bytes))"
    }
}
