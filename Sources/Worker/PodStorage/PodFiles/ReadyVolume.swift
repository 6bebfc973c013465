// The result of preparing a pod's volume: a `ReadyVolume` that containers can mount, or a `VolumeError`.

/// A volume that can be mounted into containers.
package struct ReadyVolume: Sendable, Equatable {
    /// The volume's path on this machine.
    package var path: String
    /// Whether the volume is always mounted read-only, regardless of the container's `volumeMounts`.
    package var isReadOnly = false
    /// Whether the volume's files belong to this pod alone, so that they may carry the pod's SELinux label.
    package var isPodExclusive = true
    /// An image that the runtime mounts instead of a path.
    package var image = ""
    /// Whether the volume's content never changes, so that a missing subPath cannot appear later.
    package var isImmutable = false
    /// A raw device, for `volumeDevices` of containers.
    package var isDevice = false
    package init(path: String, isReadOnly: Bool = false, isPodExclusive: Bool = true) {
        self.path = path
        self.isReadOnly = isReadOnly
        self.isPodExclusive = isPodExclusive
    }
    package init(image: String) {
        self.init(path: "", isReadOnly: true, isPodExclusive: false)
        self.image = image
    }
}

/// An error in preparing a volume. The message appears in a `FailedMount` event.
package struct VolumeError: Error, Sendable, Equatable {
    package var message: String
    package init(_ message: String) { self.message = message }
}
