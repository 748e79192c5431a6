"""The daemon's own log: on stderr, one line a record, as text or as JSON; and for the cluster log."""

from __future__ import annotations

import json
import logging
import sys
from datetime import UTC, datetime

from reconciler.adapters.logs.handler import ClusterLogHandler
from reconciler.resources.errors import VclError
from vcld.config import LogConfig, LogFormat


class JsonFormatter(logging.Formatter):
    """time, level, logger, message, and the traceback if there is one."""

    def format(self, record: logging.LogRecord) -> str:
        line = {
            "time": datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds"),
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": record.getMessage(),
        }
        if record.exc_info:
            line["traceback"] = self.formatException(record.exc_info)
        return json.dumps(line, ensure_ascii=False)


class Repeats(logging.Filter):
    """Lets a line about an error pass once a minute: loops try again every second, for as long as a store is
    away or a host is fenced."""

    def __init__(self) -> None:
        super().__init__()
        self._minute = 0
        self._said: set[str] = set()

    def filter(self, record: logging.LogRecord) -> bool:
        if not any(isinstance(each, VclError) for each in record.args or ()):
            return True
        if (minute := int(record.created // 60)) != self._minute:
            self._minute, self._said = minute, set()
        words = record.getMessage()
        new = words not in self._said
        self._said.add(words)
        return new


def set_up(config: LogConfig) -> ClusterLogHandler:
    """Log to stderr from now on, and to the cluster log when there is one."""
    said = ClusterLogHandler()
    handler = logging.StreamHandler(sys.stderr)
    if config.format is LogFormat.JSON:
        handler.setFormatter(JsonFormatter())
    else:
        handler.setFormatter(
            logging.Formatter("%(asctime)s %(levelname)-7s %(message)s", datefmt="%Y-%m-%d %H:%M:%S")
        )
    handler.addFilter(Repeats())
    said.addFilter(Repeats())
    root = logging.getLogger()
    root.handlers[:] = [handler, said]
    root.setLevel(config.level.value.upper())
    logging.getLogger("aiohttp.access").setLevel(logging.WARNING)
    logging.getLogger("watchdog").setLevel(logging.INFO)  # at debug it tells every look at a file
    return said
