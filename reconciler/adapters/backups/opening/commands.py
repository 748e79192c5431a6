"""Short calls of other programs, each with a deadline."""

from __future__ import annotations

import os
import subprocess

from reconciler.resources.errors import BackupError

_COMMAND_SECONDS = 120.0
_SBIN = ("/usr/sbin", "/sbin")
"""Root's PATH lacks them after a plain `su`, and under cron."""


class CommandFailed(BackupError):
    """It ran to its end, with a status other than 0."""


def output_of(*command: str) -> str:
    """What it prints. Raises BackupError."""
    try:
        done = subprocess.run(
            command,
            capture_output=True,
            errors="replace",
            check=False,
            timeout=_COMMAND_SECONDS,
            stdin=subprocess.DEVNULL,
            env={**os.environ, "PATH": os.pathsep.join([*os.get_exec_path(), *_SBIN])},
        )
    except FileNotFoundError as error:
        raise BackupError(f"there is no command '{command[0]}' here", cure="install it") from error
    except subprocess.TimeoutExpired as error:
        raise BackupError(f"{command[0]} did not end within {_COMMAND_SECONDS:g} s") from error
    if done.returncode:
        said = done.stderr.strip().partition("\n")[0]
        raise CommandFailed(said or f"{command[0]} ended with status {done.returncode}")
    return done.stdout
