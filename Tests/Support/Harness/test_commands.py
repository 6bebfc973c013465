"""Tests of how a command ends."""

import unittest
from pathlib import Path

from . import Failure
from .commands import TOO_LONG, Commands, attempt, run


class Running(unittest.TestCase):
    def test_a_command_gets_the_folder_the_environment_and_the_input(self) -> None:
        commands = Commands(Path("/"), {"WORD": "a"})
        self.assertEqual(commands.run("sh", "-c", "read b; echo $PWD $WORD $b $0", 1, stdin="b\n"), "/ a b 1\n")

    def test_a_failure_has_the_status_and_both_streams(self) -> None:
        failing = ("sh", "-c", "echo out; echo error >&2; exit 3")
        self.assertRaisesRegex(Failure, "exit 3:\nout\nerror\n", run, *failing)
        self.assertEqual(attempt(*failing, merged=True).stdout, "out\nerror\n")

    def test_a_command_that_takes_too_long_fails_and_has_no_output(self) -> None:
        result = Commands(seconds=0.1).attempt("sh", "-c", "echo begun; exec sleep 60")
        self.assertEqual((result.returncode, result.stdout), (TOO_LONG, ""))
