"""Prints the kit's share: all of a test's time but its body, which leaves the start, the checks and the end."""

import time

import pytest

bodies = []


@pytest.hookimpl(wrapper=True)
def pytest_pyfunc_call():
    began = time.perf_counter()
    try:
        return (yield)
    finally:
        bodies.append(time.perf_counter() - began)


def pytest_terminal_summary(terminalreporter):
    reports = [each for kind in terminalreporter.stats.values() for each in kind if isinstance(each, pytest.TestReport)]
    if bodies:
        whole = sum(report.duration for report in reports)
        share = (whole - sum(bodies)) / len(bodies) * 1000
        terminalreporter.line(f"{len(bodies)} tests in {whole:.2f} s; the kit adds {share:.1f} ms to a test")
