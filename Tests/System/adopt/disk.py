"""A machine's own file system, which forgets in a power cut what was not synced."""

import fcntl
import os
import shutil
import struct
from pathlib import Path

from Tests.Support.Harness.commands import run

EXT4_IOC_SHUTDOWN = 0x8004587D
WITHOUT_FLUSH = 2
LOOP_MAJOR = 7
FOLDERS = ["etc", "etc.work", "var"]


class Disk:
    def __init__(self, folder: Path) -> None:
        self.folder, self.image, self.path = folder, folder / "disk.img", folder / "disk"

    def attach(self) -> None:
        if self.path.is_mount():
            return
        if not self.image.exists():
            self.path.mkdir(parents=True)
            run("mkfs.ext4", "-q", self.image, "16G")
        run("mount", "-o", "loop,noinit_itable", self.image, self.path)
        for name in FOLDERS:
            (self.path / name).mkdir(exist_ok=True)
            if not (self.folder / name).is_symlink():
                (self.folder / name).symlink_to(self.path / name)

    def halt(self) -> None:
        """No further write reaches the image."""
        descriptor = os.open(self.path, os.O_RDONLY)
        try:
            if os.major(os.fstat(descriptor).st_dev) != LOOP_MAJOR:
                raise RuntimeError(f"{self.path} is not the machine's disk")
            fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
        finally:
            os.close(descriptor)

    def recover(self) -> None:
        """After `halt`. Other mount namespaces still hold the halted file system, so a copy takes its place."""
        run("umount", "--lazy", self.path)
        copy = self.image.with_suffix(".next")
        run("cp", "--sparse=always", self.image, copy)
        copy.rename(self.image)
        self.attach()

    def discard(self) -> None:
        """Keeps only the logs."""
        if not self.path.is_mount():
            return
        try:
            if (self.path / "var/log").exists():
                shutil.copytree(self.path / "var/log", self.folder / "log", symlinks=True)
        finally:
            run("umount", "--lazy", self.path)
            self.image.unlink()
