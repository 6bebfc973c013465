// The root file system of a development host: the machine's files, with the host's own changes on top (overlayfs). The
// changes are stored in the host's data directory, so they survive a kill and are deleted with the cluster. A host must
// never write to the machine's disks outside the cluster's directory.

enum HostRoot {
    /// Replaces the root of a new mount namespace with private propagation, and leaves `/run` empty but for
    /// `/run/program`. `$0` is the program, `$TERN_CLONE` the cluster's directory, `$TERN_DATA` the host's.
    static let script = #"""
        mount -t tmpfs -o mode=755 tmpfs /run
        new=/run/root; mkdir $new
        # Mounts an overlay of the file system at $1 in the new root, and stores its changes below $2.
        layer() {
          changes=$2/$(printf %s "$1" | tr / %)
          mkdir -p "$changes/upper" "$changes/work" && ln -sfn "$1" /run/lower &&
            chown --reference="$1" "$changes/upper" && chmod --reference="$1" "$changes/upper" &&
            (cd "$changes" && mount -t overlay -o lowerdir=/run/lower,upperdir=upper,workdir=work overlay "$new$1")
        }
        # Stores the changes in the host's data directory, or in memory if overlayfs cannot write to that disk.
        overlay() { layer "$1" "$TERN_DATA/root" || layer "$1" /run/overlay; }
        overlay /
        # An overlay ends at a mount point, so each further local file system gets its own. Others may hang, and the
        # state of the machine's services is of no use to a host.
        kinds='ext[234]|xfs|btrfs|zfs|f2fs|bcachefs|tmpfs|overlay'
        # Lists the mount points of these types, parents first. Escapes such as \040 become \0040, for printf %b.
        sed -En 's/\\/\\0/g; s/^[^ ]+ ([^ ]+) ('$kinds') .*/\1/p' /proc/mounts | LC_ALL=C sort -u > /run/disks
        while read -r disk; do
          disk=$(printf %b "$disk")
          case $disk/ in
          // | /proc/* | /sys/* | /dev/* | /run/* | /etc/?* | /var/lib/?* | /var/log/?* | "$TERN_CLONE"/*) continue;;
          esac
          [ -d "$disk" ] && [ -d "$new$disk" ] || continue
          overlay "$disk" || echo "host $TERN_HOST: the machine's $disk is left out"
        done < /run/disks
        mount -t tmpfs -o mode=755 tmpfs $new/run
        # An overlay keeps showing a file that the machine has replaced, but a restart must find the new program.
        # The link is made before the machine's folders are mounted, so that it cannot replace the program itself.
        mkdir $new/run/program; mount --bind -o ro "${0%/*}/" $new/run/program
        mkdir -p "$new${0%/*}"; ln -sfn "/run/program/${0##*/}" "$new$0"
        # `.tern` may be a symbolic link to another disk.
        state=$(readlink -f "$TERN_CLONE/.tern"); case $state in "$TERN_CLONE"/*) state=;; esac
        for shared in /proc /sys /dev "$TERN_CLONE" ${state:+"$state"}; do
          mkdir -p "$new$shared"; mount --rbind "$shared" "$new$shared"
        done
        # Switches to the new root, and detaches the machine's.
        mkdir $new/run/machine
        cd $new; pivot_root . run/machine; cd /
        umount -l /run/machine; rmdir /run/machine
        """#
}
