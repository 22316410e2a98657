"""Runs `make mutants`, which tests/README.md describes. It starts in the repository's root, with a PostgreSQL."""

import argparse
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from areas import AREAS, NOT_RUN, SUITES, Area, Suite
from build import build
from judge import Test, judge, measure
from results import Fate, Results
from sample import Mutant, draw


def build_viable(mutants: list[Mutant], results: Results) -> dict[str, str]:
    """Builds until the compiler rejects no more mutants. Returns the test programs."""
    while True:
        viable = [mutant for mutant in mutants if results.fate(mutant) != Fate.UNVIABLE]
        print(f"Building {len(viable)} mutants. Those that do not compile are dropped.")
        built = build(viable, {suite.binary for suite in SUITES})
        if not built.rejected:
            return built.programs
        for mutant in built.rejected:
            results.add_fate(mutant, Fate.UNVIABLE)


def list_tests(program: str, *options: str) -> list[str]:
    output = subprocess.check_output([program, "--list", "--format=terse", *options], text=True)
    return [line.removesuffix(": test") for line in output.splitlines()]


def tests_of(suite: Suite, program: str) -> list[Test]:
    ignored = set(list_tests(program, "--ignored"))
    listed = list_tests(program, *(f"--skip={name}" for name in NOT_RUN))
    names = [name for name in listed if name not in ignored]
    for prefix in suite.prefixes:
        if not any(name.startswith(prefix) for name in names):
            sys.exit(f"No test of {suite.binary} begins with {prefix}. Correct the suite in scripts/mutants/areas.py.")
    return [Test(suite.binary, program, name) for name in names if name.startswith(suite.prefixes)]


def run_suite(suite: Suite, program: str, mutants: list[Mutant], results: Results, threads: int) -> None:
    survivors = results.survivors([mutant for mutant in mutants if mutant.area in suite.areas])
    if not survivors:
        return
    tests = [test for test in tests_of(suite, program) if test.label not in results.finished_tests]
    print(f"{suite.binary}: {len(tests)} tests for {len(survivors)} mutants")
    with ThreadPoolExecutor(threads) as pool:
        unmeasured = [test for test in tests if test.label not in results.baselines]
        list(pool.map(lambda test: measure(test, results), unmeasured))
        tests.sort(key=lambda test: results.baselines[test.label].seconds)
        list(pool.map(lambda test: judge(test, survivors, results), tests))


def print_row(area: Area, mutants: list[Mutant], results: Results) -> None:
    fates = [results.fate(mutant) for mutant in mutants if mutant.area == area]
    print(f"{area.name:10}" + "".join(f"{fates.count(fate):11}" for fate in Fate))


def report(mutants: list[Mutant], results: Results) -> None:
    print()
    for fate in (Fate.TIMED_OUT, Fate.MISSED):
        for description in sorted(mutant.description for mutant in mutants if results.fate(mutant) == fate):
            print(f"{fate}: {description}")
    print(f"\n{'area':10}" + "".join(f"{fate:>11}" for fate in Fate))
    for area in AREAS:
        print_row(area, mutants, results)
    print(f"\n{results.file} names the test that caught each mutant. Delete that file to start again.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, required=True, help="chooses the sample")
    parser.add_argument("--threads", type=int, required=True, help="the number of tests that run at once")
    arguments = parser.parse_args()
    # End at once, so that no thread takes an interrupted test for a failed one.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    mutants = [mutant for area in AREAS for mutant in draw(area, arguments.seed)]
    results = Results(mutants)
    programs = build_viable(mutants, results)
    for suite in SUITES:
        run_suite(suite, programs[suite.binary], mutants, results, arguments.threads)
    report(mutants, results)


if __name__ == "__main__":
    main()
