"""The README and the manual show what the wheel's `trial` really does."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urljoin
from urllib.request import ProxyHandler, Request, build_opener

import pytest
from pages import NUMBERS, ROOT, Reader, blocks, first_missing_line

README = (ROOT / "README.md").read_text()


@pytest.fixture(scope="session")
def environment(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """The variables of a shell in which the first commands of install.md have installed the wheel."""
    folder = tmp_path_factory.mktemp("install")
    subprocess.run(["strip", "-o", folder / "trial", os.environ["TRIAL"]], check=True)
    subprocess.run([ROOT / "sim/packages/build", folder / "trial", folder, "wheel"], check=True)
    ignored = ("TRIAL", "GITHUB_", "PYTHON", "COLUMNS")
    variables = {name: value for name, value in os.environ.items() if not name.startswith(ignored)}
    variables["PIP_CONSTRAINT"] = (ROOT / "tests/interop/requirements.txt").as_uri()
    variables["XDG_CACHE_HOME"] = str(folder / "cache")
    Reader(folder, variables).run(next(blocks("docs/install.md")).text)
    yield variables | {"PATH": f"{folder}/.venv/bin:{variables['PATH']}"}
    shutil.rmtree(folder)


def test_readme(tmp_path: Path, environment: dict[str, str]) -> None:
    shutil.copytree(ROOT / "scenarios", tmp_path / "scenarios")
    Reader(tmp_path, environment).follow("README.md")


def test_the_stored_report_is_of_the_picture() -> None:
    assert "(reports/examples/report.html)" in README
    assert "lost, as expected" in (ROOT / "reports/examples/report.html").read_text()


def test_play_offers_the_tour_outside_the_checkout(tmp_path: Path, environment: dict[str, str]) -> None:
    command = ["trial", "play", "--no-open"]
    with subprocess.Popen(command, cwd=tmp_path, env=environment, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout is not None
            [address] = re.findall(r"http://\S+", server.stdout.readline())
            opener = build_opener(ProxyHandler({}))
            page = opener.open(address).read().decode()
            [choices] = re.findall(r'id="data"[^>]*>(.*?)</script>', page, re.DOTALL)
            first = json.loads(choices)[0]
            question = json.dumps({key: first[key] for key in ("name", "text", "seed")}).encode()
            request = Request(urljoin(address, "run"), question, {"Content-Type": "application/json"})
            answer = json.load(opener.open(request))
            assert '"is_playable":true' in opener.open(urljoin(address, answer["report"])).read().decode()
        finally:
            server.terminate()


def test_cluster_tutorial(tmp_path: Path, environment: dict[str, str]) -> None:
    Reader(tmp_path, environment).follow("docs/tutorial-cluster.md")
    plot = tmp_path / "results/orders/0/throughput.svg"
    [digest] = set(re.findall(r"digest \w{16}", plot.read_text()))
    assert digest in (ROOT / "docs/throughput.svg").read_text(), f"the plot is of another trial: copy {plot} to docs/"


def test_drill_tutorial(tmp_path: Path, environment: dict[str, str]) -> None:
    Reader(tmp_path, environment | {"CLONE": str(ROOT)}).follow("docs/tutorial-drill.md")


def test_sizing_tutorial(tmp_path: Path, environment: dict[str, str]) -> None:
    Reader(tmp_path, environment).follow("docs/tutorial-sizing.md")
    plot = tmp_path / "sizes/grid-billing.svg"
    assert plot.read_text() == (ROOT / "docs/sizing.svg").read_text(), f"copy {plot} to docs/sizing.svg"
    assert (tmp_path / "change/billing/baseline.png").is_file()
    assert "worse" in (tmp_path / "change/baseline.md").read_text()


def test_service_tutorial(tmp_path: Path, environment: dict[str, str]) -> None:
    reader = Reader(tmp_path, environment | {"CLONE": str(ROOT)}, varying=NUMBERS)
    reader.follow("docs/tutorial-service.md")
    reader.run("check-jsonschema --builtin-schema vendor.github-workflows .github/workflows/trial.yml")


def test_shrinking_example(tmp_path: Path, environment: dict[str, str]) -> None:
    Reader(tmp_path, environment).follow("docs/hunting.md")


def test_mutate(tmp_path: Path, environment: dict[str, str]) -> None:
    Reader(tmp_path, environment).follow("docs/mutate.md")


def test_recipes(tmp_path: Path, environment: dict[str, str]) -> None:
    Reader(tmp_path, environment).follow("docs/recipes.md")
    summaries = [json.loads(file.read_text()) for file in tmp_path.glob("trial-runs/[0-9]*/summary.json")]
    assert len(summaries) == sum(block.language == "console" for block in blocks("docs/recipes.md"))
    for row in (scenario["row"] for summary in summaries for scenario in summary["scenarios"]):
        anomalies = {frozenset(seed.get("anomalies", {})) for seed in row["figures"]}
        assert len(anomalies) == 1, f"the outcome of {row['scenario']} depends on the seed: {anomalies}"


def test_each_figure_of_the_readme_is_where_it_links_to() -> None:
    figures = re.findall(r"(?<!!)\[([^]\n]*\d[^]\n]*)\]\(([^)#]+)#?([^)]*)\)", README)
    assert figures
    for figure, page, anchor in figures:
        text = (ROOT / page).read_text().lower()
        if anchor:
            text = text.split(f"\n## {anchor.replace('-', ' ')}\n")[1].split("\n## ")[0]
        assert f" {figure} " in " ".join(text.split()), f"{page} does not say `{figure}`"


def test_the_contents_list_every_page() -> None:
    listed = re.findall(r"\]\((.*?)\)", (ROOT / "docs/SUMMARY.md").read_text())
    assert sorted([*listed, "SUMMARY.md"]) == sorted(page.name for page in ROOT.glob("docs/*.md"))


@pytest.mark.parametrize(
    ("shown", "missing"),
    [
        ("orders pass 120 s 9.9 s\n…\nlost …", None),
        ("orders pass 121 s 1.5 s", "orders pass 121 s 1.5 s"),
        ("lost 3", "lost 3"),
        ("lost 3 records\nnote", "note"),
    ],
)
def test_shown_output_may_be_abridged_but_not_wrong(shown: str, missing: str | None) -> None:
    assert first_missing_line(shown, "orders  pass  120 s  1.5 s\nnote\nlost 3 records") == missing
