"""Hides the programs that scripts/needs.txt does not list for `make test`, so that a test that calls one fails on every
machine and not only on a new one.

What remains are the files of the listed packages, of Debian's essential ones and of Swift, and kubectl. PATH gets a
folder of links to them. Tern also searches the standard folders, so these are covered too where mounts can be made.
"""

import os
import shutil
import stat
import subprocess
import sys
from pathlib import Path

STANDARD_FOLDERS = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"]
PYTHON_PACKAGES = Path("/usr/lib/python3/dist-packages")


def output(*words: str) -> list[str]:
    """dpkg fails for a package that is not installed, and still lists the others."""
    return subprocess.run(words, capture_output=True, text=True, check=False).stdout.splitlines()


def declared(purposes: list[str]) -> set[str]:
    """The names of the programs that a machine has after it has installed the packages of these purposes."""
    listing = subprocess.check_output(["sh", "scripts/packages.sh", "--list", *purposes], text=True)
    lines = [line.split() for line in listing.splitlines()]
    states = output("dpkg-query", "--show", "--showformat", "${Essential} ${binary:Package}\n")
    packages = [line[0] for line in lines] + [line.split()[1] for line in states if line.startswith("yes ")]
    files = [Path(file) for file in output("dpkg-query", "--listfiles", *packages)]
    names = {file.name for file in files if str(file.parent) in STANDARD_FOLDERS}
    return names | {sign for line in lines for sign in line[1:] if ":" not in sign} | {"kubectl", "swift", "clang"}


def programs(names: set[str]) -> dict[str, Path]:
    """The file of each name. Python is this interpreter, since the one on PATH may be a script that needs others."""
    found = {name: Path(path).absolute() for name in names if (path := shutil.which(name))}
    return found | {"python3": Path(sys.executable)}


def chain(path: Path) -> list[Path]:
    """The path and every link behind it, as with `awk` in Debian's alternatives."""
    path = path.parent.resolve() / path.name
    return [path, *(chain(path.parent / path.readlink()) if path.is_symlink() else [])]


def covers(kept: set[Path], folder: Path) -> list[str]:
    """Fills the folder with overlayfs' marks for deleted files, and returns the commands that mount them."""
    commands = []
    for number, real in enumerate(sorted({Path(each).resolve() for each in STANDARD_FOLDERS if Path(each).is_dir()})):
        (folder / str(number)).mkdir(parents=True)
        # A toolchain in /usr has its own programs among the others.
        for file in real.iterdir():
            if file not in kept and not file.name.startswith(("swift", "clang")):
                os.mknod(folder / str(number) / file.name, stat.S_IFCHR)
        commands.append(f"mount -t overlay -o ro,lowerdir={number}:{real} overlay {real}")
    return commands + ([f"mount -t tmpfs -o ro tmpfs {PYTHON_PACKAGES}"] if PYTHON_PACKAGES.is_dir() else [])


def narrowed(purposes: list[str], folder: Path, can_mount: bool) -> list[str]:
    """The words to put before a command, so that it sees only the declared programs. `folder` gets the files for it."""
    if not shutil.which("dpkg-query"):
        print("Without dpkg, the tests see every program of this machine.")
        return []
    folder = folder.absolute()
    visible = programs(declared(purposes))
    (folder / "bin").mkdir(parents=True)
    for name, path in visible.items():
        (folder / "bin" / name).symlink_to(path)
    words = ["env", f"PATH={folder / 'bin'}"]
    if not can_mount:
        return words
    try:
        mounts = covers({link for path in visible.values() for link in chain(path)}, folder / "covers")
        script = " && ".join(['(cd "$0"', *mounts]) + ') && exec "$@"'
        covering = ["unshare", "--mount", "sh", "-c", script, str(folder / "covers")]
        subprocess.run([*covering, "true"], capture_output=True, text=True, check=True)
    except (OSError, subprocess.CalledProcessError) as error:
        reason = error.stderr if isinstance(error, subprocess.CalledProcessError) else str(error)
        print(f"Only PATH is narrowed for the tests, since the standard folders cannot be covered: {reason.strip()}")
        return words
    return [*covering, *words]
