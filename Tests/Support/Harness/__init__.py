"""What the Python harnesses of Tests, bench and scripts share. README.md has the modules."""


class Failure(RuntimeError):
    """A command, a request or a wait has failed. The message says enough without a traceback."""
