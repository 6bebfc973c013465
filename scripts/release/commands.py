"""Runs the commands of `make test-release` in the current folder, and tells which commit and program they test."""

import hashlib
import os
import signal
import subprocess
from pathlib import Path

from .plan import Run, make

PROGRAM = Path(".build/release/tern")
# The excluded parts of chaos are tests: no package contains them.
SOURCES = [
    "Sources", "chaos", "packaging", "Package.*", "scripts/build.sh", ":(exclude)*.md",
    ":(exclude)chaos/Simulation/ClusterSimulation", ":(exclude)chaos/check.sh",
]
COMMAND_SECONDS_MAX = 12 * 3600
CLEAN_UP_SECONDS_MAX = 120


def git(*words: str) -> str:
    return subprocess.run(["git", *words], stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def clean_commit() -> str | None:
    """The commit of this tree; None if the tree has changes, or is no clone."""
    if not Path(".git").exists():
        return None
    return None if git("--no-optional-locks", "status", "--porcelain") else git("rev-parse", "HEAD")


def sources_commit() -> str | None:
    """The last commit of a clean tree that changes the programs or their packages."""
    return clean_commit() and (git("rev-list", "-1", "HEAD", "--", *SOURCES) or None)


def stamp_flags(commit: str) -> str:
    """The MAKEFLAGS with which a later commit of the same sources builds the very program of this one."""
    seconds = git("log", "-1", "--no-show-signature", "--format=%ct", commit)
    return rf" -- TERN_BUILD={commit}\ {seconds}\ clean"


def program_digest() -> str:
    if not PROGRAM.exists():
        return "missing"
    with PROGRAM.open("rb") as program:
        return hashlib.file_digest(program, "sha256").hexdigest()[:8]


def end(process: subprocess.Popen[bytes]) -> None:
    """Ends the process with its group, which gets time to remove its machines and mounts."""
    os.killpg(process.pid, signal.SIGTERM)
    try:
        process.wait(CLEAN_UP_SECONDS_MAX)
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def succeeds(command: str, log: Path, environment: dict[str, str]) -> bool:
    """Appends the command and its output to the log."""
    with log.open("a", encoding="utf-8", buffering=1) as output:
        print(f"$ {command}", file=output)
        # With the trap, the shell outlives the command's clean-up after SIGTERM.
        process = subprocess.Popen(
            ["sh", "-c", f"trap 'exit 143' TERM; {command}"], stdin=subprocess.DEVNULL, stdout=output,
            stderr=subprocess.STDOUT, env=environment, start_new_session=True)
        try:
            return process.wait(COMMAND_SECONDS_MAX) == 0
        except subprocess.TimeoutExpired:
            print(f"stopped after {COMMAND_SECONDS_MAX} s", file=output)
            return False
        finally:
            if process.poll() is None:
                end(process)


def passes(run: Run, log: Path, environment: dict[str, str]) -> bool:
    """A run that needs a cluster gets a new one, which is removed also after an interruption."""
    if not run.needs_cluster:
        return succeeds(run.command, log, environment)
    try:
        has_passed = succeeds(make("up"), log, environment) and succeeds(run.command, log, environment)
    finally:
        # The hosts' logs would go with the cluster.
        succeeds(f"cp -RT .tern/log {log.with_suffix('.hosts')}", log, environment)
        is_removed = succeeds(make("down"), log, environment)
    return has_passed and is_removed
