"""`make test-release` on a Makefile of fake targets, and the plan that it derives from the real Makefile."""

import os
import re
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from . import plan

ROOT = Path(__file__).resolve().parents[2]
REAL_MAKEFILE = (ROOT / "Makefile").read_text(encoding="utf-8")
# Each target writes its name and variables to .build/calls. It fails if .build/fail-NAME exists, and first runs the
# script .build/do-NAME if there is one.
MAKEFILE = """\
call = @echo $@ $(RELEASE) $(SEED) $(FILTER) $(WHAT) >>.build/calls; \
    [ ! -e .build/do-$@ ] || sh .build/do-$@; [ ! -e .build/fail-$@ ]
build:
\t$(call)
\t@mkdir -p .build/release && echo '$(TERN_BUILD)' >.build/release/tern
up:
\t@mkdir -p .tern/log && echo 'PATH=$$PWD/.build:$$PATH KUBECONFIG=config' >.tern/env && echo line >.tern/log/m1.log
\t$(call)
down:
\t@rm -rf .tern
\t$(call)
test-one: ## the first
\t$(call)
chaos: ## needs `make up`: SEED=n
\t$(call)
bench:
\t$(call)
fuzz:
\t$(call)
"""
EVERY_CALL = ["build 1", "test-one 1", "up 1", "chaos 1 7", "down 1", "fuzz 1"]


class FakeTargets(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / ".build").mkdir()
        self.write("Makefile", MAKEFILE)
        self.write(".gitignore", ".build\n.tern\n")
        self.write("Package.swift")
        self.git("init", "-q")
        self.commit()

    def write(self, name: str, text: str = "") -> Path:
        path = self.folder / name
        path.write_text(text, encoding="utf-8")
        path.chmod(0o755)
        return path

    def git(self, *words: str) -> None:
        environment = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
        author = ["-c", "user.name=a", "-c", "user.email=a@example.com"]
        subprocess.run(["git", *author, *words], cwd=self.folder, env=environment, check=True, capture_output=True)

    def commit(self) -> None:
        self.git("add", ".")
        self.git("commit", "-q", "--allow-empty", "-m", "a commit")

    def start(self, *words: str, **variables: str) -> subprocess.Popen[str]:
        self.write(".build/calls")
        environment = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT), **variables}
        return subprocess.Popen(
            [sys.executable, "-B", "-m", "scripts.release", *words], cwd=self.folder, env=environment, text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def release(self, *words: str, status: int = 0, **variables: str) -> str:
        process = self.start(*words, **variables)
        output = process.communicate()[0]
        self.assertEqual(process.returncode, status, output)
        return output

    def calls(self) -> list[str]:
        return (self.folder / ".build/calls").read_text(encoding="utf-8").splitlines()

    def test_every_test_target_runs_on_the_release_build_and_has_a_row(self) -> None:
        output = self.release("--seed", "7")
        self.assertEqual(self.calls(), EVERY_CALL)
        for name in ["test-one", "chaos SEED=7", "fuzz"]:
            self.assertRegex(output, rf"\n{name} +passed +\d+:\d\d:\d\d +[0-9a-f]{{8}}\n")
        self.assertRegex(output, r"\nconformance +not run +E2E=FILE names no e2e.test\n")
        self.assertRegex(output, r"\n[0-9a-f]{40}, SEED=7: 3 passed, 0 failed, 1 not run\n$")

    def test_a_system_test_is_found_by_its_folder(self) -> None:
        self.write("Makefile", MAKEFILE + "test-system:\n\t@echo $(NAME) $(SEED) >>.build/calls\n")
        for name, text in [("plain", "## a test\n"), ("search", "## a test: SEED=n\n")]:
            (self.folder / "Tests/System" / name).mkdir(parents=True)
            self.write(f"Tests/System/{name}/run.sh", text)
        self.release("--seed", "7")
        self.assertEqual(self.calls(), [*EVERY_CALL, "plain", "search 7"])
        self.release("search", "--seed", "8")
        self.assertEqual(self.calls(), ["build 1", "search 8"])

    def test_variables_of_the_caller_reach_no_target(self) -> None:
        self.release("--seed", "7", FILTER="few", SEED="3", WHAT="a", MAKEFLAGS=" -- WHAT=b")
        self.assertEqual(self.calls(), EVERY_CALL)

    def test_a_failed_target_runs_again_with_its_seed_and_the_table_keeps_the_failure(self) -> None:
        failure = self.write(".build/fail-chaos")
        output = self.release(status=1)
        seed = re.findall(r"\nchaos SEED=(\d+) +FAILED", output)[0]
        self.assertEqual(self.calls()[-3:], [f"chaos 1 {seed}", "down 1", "fuzz 1"])
        self.assertTrue((self.folder / f".build/test-release/chaos-SEED={seed}-1.hosts/m1.log").exists())
        failure.unlink()
        self.assertRegex(self.release(), r"passed .* failed before: see \S+-1.log\n")
        self.assertEqual(self.calls(), ["build 1", "up 1", f"chaos 1 {seed}", "down 1"])
        self.release()
        self.assertEqual(self.calls(), [])

    def test_an_interrupted_target_cleans_up_and_the_next_call_begins_with_it(self) -> None:
        self.write(".build/fail-test-one")
        os.mkfifo(self.folder / ".build/begun")
        script = self.write(
            ".build/do-chaos",
            "trap 'echo cleaned >.build/ended; exit 1' TERM; echo >.build/begun; while :; do sleep 1; done")
        os.mkfifo(self.folder / ".build/ended")
        process = self.start("--seed", "7")
        (self.folder / ".build/begun").read_bytes()
        self.assertIn("runs already", self.release(status=1))
        process.send_signal(signal.SIGTERM)
        self.assertEqual((self.folder / ".build/ended").read_bytes(), b"cleaned\n")
        self.assertRegex(process.communicate()[0], r"\nchaos SEED=7 +not run\n")
        self.assertEqual((process.returncode, self.calls()), (130, ["down 1"]))
        script.unlink()
        self.release(status=1)
        self.assertEqual(self.calls(), ["build 1", "up 1", "chaos 1 7", "down 1", "fuzz 1", "test-one 1"])

    def test_other_sources_or_another_seed_begin_anew(self) -> None:
        self.release("--seed", "6")
        self.release("--seed", "7")
        self.assertEqual(self.calls(), EVERY_CALL)
        self.write("Package.swift", "changed")
        self.commit()
        self.assertNotIn("SEED=7:", self.release())
        self.assertEqual(len(self.calls()), len(EVERY_CALL))

    def test_a_commit_that_mends_a_test_keeps_the_results_and_the_program(self) -> None:
        failure = self.write(".build/fail-fuzz")
        self.release("--seed", "7", status=1)
        program = (self.folder / ".build/release/tern").read_text(encoding="utf-8")
        self.assertRegex(program, r"^[0-9a-f]{40} \d+ clean$")
        failure.unlink()
        self.write("a test")
        (self.folder / "chaos/Simulation/ClusterSimulation").mkdir(parents=True)
        self.write("chaos/Simulation/ClusterSimulation/Laws.swift")
        self.write("chaos/check.sh")
        self.commit()
        self.assertRegex(self.release(), r"\nfuzz +passed .* tests of [0-9a-f]{8}; failed before")
        self.assertEqual(self.calls(), ["build 1", "fuzz 1"])
        self.assertEqual((self.folder / ".build/release/tern").read_text(encoding="utf-8"), program)

    def test_a_tree_with_changes_runs_everything_and_spares_the_saved_results(self) -> None:
        self.release("--seed", "7")
        change = self.write("new")
        for _ in range(2):
            self.assertIn("no clean commit", self.release("--seed", "7"))
            self.assertEqual(self.calls(), EVERY_CALL)
        change.unlink()
        self.assertIn("SEED=7: 3 passed", self.release())
        self.assertEqual(self.calls(), [])

    def test_a_target_during_which_the_tree_changes_does_not_count(self) -> None:
        self.write(".build/do-test-one", "touch new")
        output = self.release(status=1)
        self.assertIn("the tree has changed during test-one", output)
        self.assertIn("0 passed", output)

    def test_no_target_runs_without_the_build_or_its_cluster(self) -> None:
        failure = self.write(".build/fail-build")
        self.assertIn("the release build has failed", self.release(status=1))
        self.assertEqual(self.calls(), ["build 1"])
        failure.rename(self.folder / ".build/fail-up")
        self.release("chaos", status=1)
        self.assertEqual(self.calls(), ["build 1", "up 1", "down 1"])

    def test_the_cluster_of_a_user_stays(self) -> None:
        (self.folder / ".tern").mkdir()
        self.assertIn("run make down first", self.release(status=1))
        self.assertEqual(self.calls(), [])

    def test_conformance_gets_a_cluster_and_its_images_and_can_fail(self) -> None:
        e2e, image = self.write(".build/e2e.test"), self.write(".build/an image.tar")
        self.write(".build/tern", '#!/bin/sh\necho "tern $1 $2 <$3>" >>.build/calls')
        self.write(".build/ginkgo", '#!/bin/sh\nprintf "%s\\n" "$*" >>.build/calls; exit 1')
        output = self.release("conformance", "--e2e", str(e2e), "--image", str(image), status=1)
        suite = rf"--procs=8 --timeout=4h --focus=\[Conformance\] {e2e} -- --provider=skeleton --kubeconfig=config"
        self.assertEqual(self.calls(), ["build 1", "up 1", f"tern image load <{image}>", suite, "down 1"])
        self.assertRegex(output, r"\nconformance +FAILED")

    def test_bad_input_is_refused_before_the_build(self) -> None:
        self.assertIn("bench is no test target", self.release("bench", status=1))
        self.assertIn("conformance cannot run", self.release("conformance", status=1))
        self.assertIn("absent is no file", self.release("--e2e", "absent", status=2))
        self.assertIn("is no number", self.release("--seed=-1", status=2))
        (self.folder / ".build/test-release").mkdir()
        self.write(".build/test-release/results.json", "{}")
        self.assertIn("is damaged", self.release(status=1))
        self.assertEqual(self.calls(), [])


class RealMakefile(unittest.TestCase):
    runs = plan.target_runs(REAL_MAKEFILE, plan.system_tests(ROOT), 7)

    def test_every_target_is_run_or_known_to_be_no_test(self) -> None:
        others = "help up down build install deb tarball check pictures lint format flags bench test-release".split()
        targets = set(re.findall(r"^([a-z][\w-]*):", REAL_MAKEFILE, re.MULTILINE))
        targets |= {each.name for each in ROOT.glob("Tests/System/*/") if each.name != "__pycache__"}
        self.assertEqual({run.target for run in self.runs}, targets - {*others, "test-system", "model"})
        self.assertLessEqual({*plan.VARIANTS, *plan.OWN_BUILDS}, targets)

    def test_searches_get_the_seed_and_chaos_gets_a_cluster(self) -> None:
        seeded = {run.target for run in self.runs if "SEED=7" in run.command}
        self.assertEqual(seeded, set("test-install adopt example verdict sim twin chaos fuzz".split()))
        self.assertEqual([run.target for run in self.runs if run.needs_cluster], ["chaos"])

    def test_the_help_of_the_targets_and_of_the_system_tests_fits_on_a_screen(self) -> None:
        environment = plan.environment(dict(os.environ), REAL_MAKEFILE)
        for target, names in [("help", {"up", "test-system"}), ("test-system", set(plan.system_tests(ROOT)))]:
            result = subprocess.run(["make", target], cwd=ROOT, env=environment, capture_output=True, text=True)
            lines = result.stdout.splitlines()
            self.assertLessEqual(names, {line.split()[0] for line in lines})
            self.assertLessEqual(len(lines), 24)
            self.assertEqual([line for line in lines if len(line) > 80], [])

    def test_only_the_listed_targets_name_the_quick_build(self) -> None:
        for run in self.runs:
            words = ["make", "--dry-run", *run.command.split()[1:]]
            environment = plan.environment(dict(os.environ), REAL_MAKEFILE)
            recipe = subprocess.run(words, cwd=ROOT, env=environment, capture_output=True, text=True, check=True).stdout
            if run.target not in plan.OWN_BUILDS:
                self.assertNotRegex(recipe, r"\bquick\b|\.build/debug", run.name)
