"""Rules, which outlive their deletion here so that their hits can still be checked."""

import json
from typing import Any

from ._aio import with_aio
from ._http import Http, given, route
from ._types import Match, RuleOptions
from ._views import camel

__tracebackhide__ = True


class Rule:
    """Injects a fault into matching requests. A rule that never fires fails the test, unless it is optional."""

    def __init__(self, http: Http, api: str | None, then: dict[str, object], options: RuleOptions) -> None:
        rest: dict[str, Any] = dict(options)
        self.optional: bool = rest.pop("optional", False)
        when = given(api=api, **{camel(name): rest.pop(name, None) for name in [*Match.__annotations__, "key"]})
        body = {camel(name): value for name, value in rest.items()} | {"when": when, "then": then}
        self._add(http, "rules", body)

    @classmethod
    def _injected(cls, http: Http, body: object) -> Rule:
        rule = cls.__new__(cls)
        rule.optional = False
        rule._add(http, "test/rule", body)
        return rule

    def _add(self, http: Http, path: str, body: object) -> None:
        self._http = http
        self._view: dict[str, Any] = http.call("POST", path, body)
        self._gone = False
        self.id: str = self._view["id"]

    @property
    def hits(self) -> int:
        """How many times the rule has fired. To wait for a hit, use `expect(rule=..., hits=...)`."""
        refresh(self._http, [self])
        return int(self._view["hits"])

    @with_aio
    def release(self) -> None:
        """Deletes the rule and unblocks the requests it holds. Calling it again has no effect."""
        refresh(self._http, [self])
        if not self._gone:
            self._view, self._gone = self._http.call("DELETE", route("rules", self.id)), True

    def __repr__(self) -> str:
        said = {name: self._view[name] for name in ("when", "then", "at", "after", "times")}
        return f"<Rule {self.id} {json.dumps(given(**said), ensure_ascii=False)}>"


def refresh(http: Http, rules: list[Rule]) -> None:
    """Reads the hits, and notes which rules have gone."""
    if living := [rule for rule in rules if not rule._gone]:
        views = {view["id"]: view for view in http.call("GET", "rules")["rules"]}
        for rule in living:
            rule._view, rule._gone = views.get(rule.id, rule._view), rule.id not in views


def with_ids(fields: Any) -> dict[str, Any]:
    """A subject or a filter as the API takes it."""
    forms: dict[str, Any] = {"rule": lambda rule: getattr(rule, "id", rule), "requests": with_ids, "isr": list}
    return {camel(name): forms[name](value) if name in forms else value for name, value in given(**fields).items()}
