"""What a failed test prints."""

from datetime import datetime
from typing import Any

from ._errors import Error, printable
from ._http import Http
from ._rules import Rule, refresh


def report(http: Http, rules: list[Rule], log: list[str]) -> str:
    sections: dict[str, list[str]] = {}
    try:
        refresh(http, rules)
        sections["Rules"] = [f"{rule!r} hits={rule._view['hits']}" for rule in rules]
        events = http.call("GET", "events")["events"][-50:]
        sections["Last events"] = [f"{_time(event)} {event['text']}" for event in events]
        sections["Last requests"] = [_request(request) for request in http.call("GET", "requests")["requests"][-50:]]
    except Error as error:
        # The test's own failure matters more, and the log may tell why the cluster is silent.
        sections["The cluster is not responding"] = [str(error)]
    resets = (at for at, line in enumerate(log) if "INFO The cluster was reset to " in line)
    sections["Last lines of the log"] = log[max(resets, default=0) :]
    blocks = ([f"{title}:", *map(printable, lines)] for title, lines in sections.items() if lines)
    return "\n".join("\n  ".join(block) for block in blocks)


def _time(entry: dict[str, Any]) -> str:
    return datetime.fromtimestamp(entry["time"] / 1000).time().isoformat("milliseconds")


def _request(request: dict[str, Any]) -> str:
    words = [_time(request), f"{request['api']} v{request['version']}", request["state"], f"node={request['node']}"]
    words += [f"{name}={request[name]}" for name in ("client", "group", "error", "rule") if request.get(name)]
    return " ".join(words + [f"{topic['topic']}{topic['partitions']}" for topic in request["topics"]])
