"""Makes the manual's pictures. Those of the drill and the dashboard start a cluster, and need root and chromium."""

import argparse
import shutil
from collections.abc import Callable
from pathlib import Path

from Tests.Support.Harness import ROOT, module_command
from Tests.Support.Harness.commands import run
from Tests.Support.Harness.devcluster import DevCluster, new_folder
from Tests.Support.Harness.program import exit_on_signal, exit_with

from . import diagrams

DOCS: Path = ROOT / "docs"
BROWSER: tuple[str, ...] = (
    "chromium",
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--hide-scrollbars",
    "--disable-lcd-text",
    "--log-level=3",
    # The page is a file, so the browser needs no network.
    "--no-proxy-server",
    "--disable-background-networking",
    "--host-resolver-rules=MAP * ~NOTFOUND",
)


def drill(program: Path) -> None:
    """The top of the report of a real drill. One that fails leaves the old picture."""
    with DevCluster(program, new_folder("tern-picture-"), seconds=900) as cluster:
        folder = cluster.folder
        cluster.copy_program()
        cluster.up()
        print(cluster.tern("drill", "--yes", "--report", "drill.html"), end="")
        cluster.tern("down")
        options = (f"--user-data-dir={folder}/chromium", "--window-size=900,916", "--screenshot=drill.png")
        cluster.run(*BROWSER, *options, f"file://{folder}/drill.html")
        shutil.copyfile(folder / "drill.png", DOCS / "operate/drill.png")


def dashboard(program: Path) -> None:
    command, picture = module_command("Tests.System.health.dashboard"), DOCS / "operate/dashboard.png"
    print(run(*command, "--program", program, "--picture", picture), end="")


DIAGRAMS: dict[str, tuple[Path, Callable[[], str]]] = {
    "architecture": (DOCS / "architecture.svg", diagrams.architecture),
    "modules": (DOCS / "internals/modules.svg", diagrams.modules),
    "fencing": (DOCS / "operate/fencing.svg", diagrams.fencing),
}
SCREENSHOTS: dict[str, Callable[[Path], None]] = {"drill": drill, "dashboard": dashboard}


def main() -> None:
    known = [*DIAGRAMS, *SCREENSHOTS]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default=Path(".build/debug/tern"), help="the tern to show")
    parser.add_argument("names", nargs="*", default=known, help=f"any of {', '.join(known)}; by default all")
    options = parser.parse_args()
    for name in options.names:
        if name not in known:
            parser.error(f"there is no picture '{name}'; choose from {', '.join(known)}")
        if name in SCREENSHOTS and not (shutil.which("chromium") and options.program.is_file()):
            parser.error(f"the picture '{name}' needs chromium and {options.program}")
    exit_on_signal(2)
    for name in options.names:
        if name in DIAGRAMS:
            file, draw = DIAGRAMS[name]
            file.write_text(draw())
        else:
            SCREENSHOTS[name](options.program)


if __name__ == "__main__":
    exit_with(main, "FAILED: ")
