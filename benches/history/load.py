"""Migrates an empty database, and fills it with a week of successful deliveries. large.sql describes them.

The webhooks belong to 2,000 endpoints, one for each of `customer-0` to `customer-1999`. A million rows take about 4 GB.
"""

import argparse
import os
import subprocess
from pathlib import Path

HERE = Path(__file__).parent


def load(program: Path, url: str, rows: int, receiver: str) -> None:
    """The URLs of the endpoints begin with `receiver`."""
    # No settings file keeps those of an installed service out.
    migrate = [str(program), "migrate", "--database-url", url]
    subprocess.run(migrate, env={"POSTRIDER_SETTINGS": os.devnull}, check=True, stdout=subprocess.DEVNULL)
    variables = ["--set=ON_ERROR_STOP=1", f"--set=rows={rows}", f"--set=receiver={receiver}"]
    files = [f"--file={HERE / name}" for name in ("load.sql", "messages.sql", "large.sql")]
    psql = ["psql", "-qX", *variables, *files, "--command=vacuum analyze", url]
    subprocess.run(psql, check=True, stdout=subprocess.DEVNULL)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="a build of postrider, 0.3.0 or later")
    parser.add_argument("url", help="the database")
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--receiver", default="https://hooks.example", help="the start of the endpoints' URLs")
    arguments = parser.parse_args()
    load(arguments.program.resolve(), arguments.url, arguments.rows, arguments.receiver)


if __name__ == "__main__":
    main()
