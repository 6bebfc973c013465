import API
import Testing
import Turns
import WhatIf

private typealias Object = (resource: GroupVersionResource, json: JSON)
private let hostname = "kubernetes.io/hostname"

private func node(_ name: String, cpu: String = "4", taint: String? = nil) -> Object {
    let labels = JSON([hostname: name, "zone": "a", "tern.local/fencing": "true"])
    var node: JSON = ["metadata": ["name": .string(name), "labels": labels]]
    node["status", "allocatable"] = JSON(["cpu": cpu, "memory": "8Gi", "pods": "110"])
    node["status", "addresses"] = [JSON(["address": "address-\(name)"])]
    if let taint { node["spec", "taints"] = [JSON(["key": taint, "effect": "NoSchedule"])] }
    return (.nodes, node)
}

/// The pod `web-1` belongs to the controller `web`.
private func pod(
    _ name: String, on node: String, cpu: String = "1", of kind: String? = "ReplicaSet", isReady: Bool = true,
    _ spec: JSON = [:]
) -> Object {
    let owner = String(name.prefix { $0 != "-" })
    var pod: JSON = ["metadata": JSON(["name": name, "namespace": "shop", "uid": name]), "spec": spec]
    pod["metadata", "labels"] = JSON(["app": owner])
    if let kind {
        var reference = JSON(["kind": kind, "name": owner, "uid": owner])
        reference["controller"] = true
        pod["metadata", "ownerReferences"] = [reference]
    }
    pod["spec", "nodeName"] = .string(node)
    pod["spec", "containers"] = [["name": "c", "resources": ["requests": JSON(["cpu": cpu])]]]
    pod["status", "conditions"] = [JSON(["type": "Ready", "status": isReady ? "True" : "False"])]
    return (.pods, pod)
}

private func volume(_ spec: JSON) -> [Object] {
    var volume: JSON = ["metadata": ["name": "v"], "spec": spec, "status": ["phase": "Bound"]]
    volume["spec", "claimRef"] = ["namespace": "shop", "name": "data"]
    let metadata: JSON = [
        "name": "data", "namespace": "shop", "annotations": ["pv.kubernetes.io/bind-completed": "yes"]
    ]
    return [
        (.persistentVolumes, volume), (.persistentVolumeClaims, ["metadata": metadata, "spec": ["volumeName": "v"]])
    ]
}

private func volume(at key: String, _ value: String) -> [Object] {
    let term: JSON = ["matchExpressions": [["key": .string(key), "operator": "In", "values": [.string(value)]]]]
    return volume(["nodeAffinity": ["required": ["nodeSelectorTerms": [term]]]])
}

private let claiming: JSON = ["volumes": [["name": "d", "persistentVolumeClaim": ["claimName": "data"]]]]

private func losses(_ objects: [Object], voters: [Quorum.Voter]? = nil) throws -> [MachineLoss] {
    var picture = ClusterPicture()
    for object in objects { try picture.add(object.json, of: object.resource) }
    return picture.losses(among: Quorum(voters ?? [Quorum.Voter(name: "x", host: "x", isReady: true, peers: [])]))
}

/// The loss of `w1`, in a cluster that also has `w2`.
private func loss(_ objects: [Object], other: Object = node("w2")) throws -> MachineLoss {
    try losses([node("w1"), other] + objects)[0]
}

@Suite struct MachineLossTests {
    @Test func `a replacement needs a registry if no free node has its image, or if it always pulls`() throws {
        var (web, holder) = (pod("web-1", on: "w1"), node("w3", cpu: "2"))
        web.json["spec", "containers"] = [["name": "c", "image": "web:1"]]
        #expect(try loss([web]).noImage.map(\.reason) == ["w2 does not have web:1"])
        #expect(try loss([web]).text.contains("  no image      shop/web-1: w2 does not have web:1"))
        holder.json["status", "images"] = [["names": ["docker.io/library/web:1"], "sizeBytes": 1]]
        #expect(try loss([web, holder]).noImage == [])
        var mounting = web
        mounting.json["spec", "volumes"] = [["name": "v", "image": ["reference": "data:1"]]]
        #expect(try loss([mounting, holder]).noImage.count == 1)
        var full = node("w2")
        full.json["status", "images"] = .array((0..<50).map { ["names": [.string("other:\($0)")]] })
        #expect(try loss([web], other: full).noImage == [])
        web.json["spec", "containers"] = [["name": "c", "image": "web:1", "imagePullPolicy": "Always"]]
        #expect(try loss([web, holder]).noImage.map(\.reason) == ["the pull policy of web:1 is Always"])
    }

    @Test func `the control plane survives if linked, ready masters are left as a majority`() throws {
        func survivals(_ peers: [Set<String>], unready: String = "") throws -> [Bool] {
            let voters = zip(["m1", "m2", "m3"], peers).map {
                Quorum.Voter(name: $0, host: $0, isReady: $0 != unready, peers: $1)
            }
            return try losses([node("w1")], voters: voters).map(\.controlPlaneSurvives)
        }
        let all: Set<String> = ["m1", "m2", "m3"]
        #expect(try survivals([all, all, all]) == [true, true, true, true])
        #expect(try survivals([all, all, all], unready: "m3") == [false, false, true, true])
        #expect(try survivals([all, ["m1"], all]) == [false, true, true, true])
        #expect(try survivals([all, all]) == [false, false, true])
    }

    @Test func `a master whose API is silent still votes for those that hear its store`() throws {
        func survivals(m3Hears peers: Set<String>) throws -> [Bool] {
            let silent = ["m1", "m2"].map { Quorum.Voter(name: $0, host: $0, isReady: false, peers: nil) }
            let voters = silent + [Quorum.Voter(name: "m3", host: "m3", isReady: true, peers: peers)]
            return try losses([node("w1")], voters: voters).map(\.controlPlaneSurvives)
        }
        #expect(try survivals(m3Hears: ["m1", "m2"]) == [true, true, false, true])
        #expect(try survivals(m3Hears: ["m1"]) == [false, true, false, true])
    }

    @Test func `a master and a node with one address are one machine`() throws {
        let found = try losses(
            [node("w1")], voters: [Quorum.Voter(name: "m1", host: "address-w1", isReady: true, peers: [])])
        #expect(found.map(\.text) == ["if w1 dies: the control plane STOPS, so no pod is replaced"])
    }

    @Test func `a workload is named if all its ready replicas are on the machine`() throws {
        let deployment: JSON = ["kind": "Deployment", "name": "front", "controller": true]
        let set: JSON = [
            "metadata": ["name": "one", "namespace": "shop", "uid": "one", "ownerReferences": [deployment]]
        ]
        let found = try loss([
            (.replicaSets, set), pod("one-1", on: "w1"), pod("one-2", on: "w2", isReady: false), pod("two-1", on: "w1"),
            pod("two-2", on: "w2"), pod("agent-1", on: "w1", of: "DaemonSet"),
            pod("batch-1", on: "w1", cpu: "0", of: "Job")
        ])
        #expect(found.text == "if w1 dies: the control plane survives\n  all replicas  Deployment shop/front")
    }

    @Test func `displaced pods use up the room one after another, the highest priority first`() throws {
        let pods = [pod("a-1", on: "w1", cpu: "2"), pod("b-1", on: "w1", cpu: "2", ["priority": 5])]
        #expect(try loss(pods).noRoom.isEmpty)
        let found = try loss(pods, other: node("w2", cpu: "3")).noRoom
        #expect(found.map(\.name) == ["shop/a-1"])
        #expect(
            found.first?.reason == "0/2 nodes are available: 1 Insufficient cpu, 1 node(s) had untolerated taint(s).")
    }

    @Test func `the victim of a preemption needs room too`() throws {
        let found = try loss([pod("vip-1", on: "w1", cpu: "3", ["priority": 5]), pod("low-1", on: "w2", cpu: "3")])
        #expect(found.noRoom.map(\.name) == ["shop/low-1"])
        #expect(found.noRoom.first?.reason.hasPrefix("preempted by shop/vip-1; 0/2") == true)
    }

    @Test func `taints, anti-affinity and spreading over the dead node keep a pod out`() throws {
        #expect(try loss([pod("web-1", on: "w1")], other: node("w2", taint: "gpu")).noRoom.count == 1)
        let term: JSON = ["labelSelector": ["matchLabels": ["app": "web"]], "topologyKey": .string(hostname)]
        var spread = term
        (spread["maxSkew"], spread["whenUnsatisfiable"]) = (1, "DoNotSchedule")
        let apart: JSON = ["affinity": ["podAntiAffinity": ["requiredDuringSchedulingIgnoredDuringExecution": [term]]]]
        for spec in [apart, ["topologySpreadConstraints": [spread]]] {
            #expect(try loss([pod("web-1", on: "w1", spec), pod("web-2", on: "w2", spec)]).noRoom.count == 1)
            #expect(try loss([pod("web-1", on: "w1", spec)]).noRoom.isEmpty)
        }
    }

    @Test func `a pod follows the pod that it needs, whichever is placed first`() throws {
        let term: JSON = ["labelSelector": ["matchLabels": ["app": "z"]], "topologyKey": .string(hostname)]
        let near: JSON = ["affinity": ["podAffinity": ["requiredDuringSchedulingIgnoredDuringExecution": [term]]]]
        #expect(try loss([pod("a-1", on: "w1", near), pod("z-1", on: "w1")]).noRoom.isEmpty)
    }

    @Test func `a volume that only the machine reaches is named, and its pod finds no room`() throws {
        let found = try loss(volume(at: hostname, "w1") + [pod("db-1", on: "w1", claiming)])
        #expect(found.tree["onlyVolumes"] == [["name": "shop/data", "reason": "used by ReplicaSet shop/db"]])
        #expect(found.noRoom.first?.reason.contains("PersistentVolume's node affinity") == true)
        let zonal = try loss(volume(at: "zone", "a") + [pod("db-1", on: "w1", claiming)])
        #expect(zonal.onlyVolumes.isEmpty && zonal.noRoom.isEmpty)
    }

    @Test func `pods that nothing replaces are named with the reason`() throws {
        let pinned: JSON = ["metadata": ["uid": "pinned"], "spec": ["template": ["spec": ["nodeName": "w1"]]]]
        let pods: [Object] = [
            (.replicaSets, pinned), pod("attached-1", on: "w1", claiming), pod("bare", on: "w1", of: nil),
            pod("db-1", on: "w1", of: "StatefulSet"), pod("pinned-1", on: "w1"),
            pod("fenced-1", on: "w1", of: "StatefulSet", ["nodeSelector": ["tern.local/fencing": "true"]]),
            pod("tolerant-1", on: "w1", ["tolerations": [["operator": "Exists"]]])
        ]
        let found = try loss(pods + volume(["csi": ["driver": "disk"], "accessModes": ["ReadWriteOnce"]]))
        #expect(
            found.notReplaced.map(\.name)
                == ["attached-1", "bare", "db-1", "pinned-1", "tolerant-1"].map { "shop/\($0)" })
        #expect(Set(found.notReplaced.map(\.reason)).count == 5 && found.noRoom.isEmpty)
    }

    @Test func `a replacement needs a device of its own on another node`() throws {
        func slice(_ node: String) -> Object {
            let pool: JSON = ["name": .string(node), "generation": 1, "resourceSliceCount": 1]
            let spec: JSON = ["driver": "gpu", "nodeName": .string(node), "pool": pool, "devices": [["name": "d"]]]
            return (.resourceSlices, ["metadata": ["name": .string(node)], "spec": spec])
        }
        let request: JSON = [
            "name": "r", "exactly": ["deviceClassName": "gpu", "allocationMode": "ExactCount", "count": 1]
        ]
        let claim: JSON = ["metadata": ["name": "c", "namespace": "shop"], "spec": ["devices": ["requests": [request]]]]
        var user = pod("ml-1", on: "w1", ["resourceClaims": [["name": "g", "resourceClaimTemplateName": "t"]]])
        user.json["status", "resourceClaimStatuses"] = [["name": "g", "resourceClaimName": "c"]]
        let objects: [Object] = [
            (.deviceClasses, ["metadata": ["name": "gpu"]]), (.resourceClaims, claim), slice("w1"), user
        ]
        #expect(try loss(objects).noRoom.first?.reason.contains("cannot allocate all claims") == true)
        #expect(try loss(objects + [slice("w2")]).noRoom.isEmpty)
    }

    @Test func `the text counts what it leaves out, and too many nodes give no answer`() throws {
        let found = try loss((1...12).map { pod("p\($0)", on: "w1", of: nil) })
        #expect(found.text.hasSuffix("not replaced  and 2 more, which -o json lists") && found.notReplaced.count == 12)
        #expect(throws: ClusterPicture.TooLarge.self) {
            try losses((0...ClusterPicture.nodesMax).map { node("w\($0)") })
        }
    }
}
