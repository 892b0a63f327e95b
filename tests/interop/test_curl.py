"""`trial init --request` sends what the real curl sends."""

import os
import subprocess
import sys
from pathlib import Path

from harness import HERE, TRIAL

FILES = HERE / "init"
RECORDER = [sys.executable, FILES / "recorder.py"]


def test_a_server_gets_the_same_requests_from_curl_and_from_trial(tmp_path: Path) -> None:
    (tmp_path / "body.json").write_bytes('\ufeff{\r\n"n": 1}\n'.encode())
    with subprocess.Popen([*RECORDER, "0", tmp_path / "curl"], stdout=subprocess.PIPE, text=True) as server:
        try:
            port = server.stdout.readline().strip()
            script = (FILES / "curl-lines.sh").read_text().replace("ADDRESS", f"localhost:{port}")
            (tmp_path / "lines.sh").write_text(script)
            subprocess.run(["bash", "-e", "lines.sh"], cwd=tmp_path, env={"PATH": os.environ["PATH"]}, check=True)
        finally:
            server.kill()
    init = [TRIAL, "init", "--exec", "--request", "lines.sh", "--", *RECORDER, port, tmp_path / "trial"]
    subprocess.run(init, cwd=tmp_path, check=True)

    expected = (tmp_path / "curl").read_text().splitlines()
    assert len(expected) == script.count("\ncurl ")
    assert (tmp_path / "trial").read_text().splitlines()[: len(expected)] == expected


def test_a_redirect_is_named_and_what_is_kept_has_no_secret(tmp_path: Path) -> None:
    request = "curl -L localhost:8080/moved?token=made-up-query"
    init = [TRIAL, "init", "--exec", "--request", request, "--", *RECORDER, "8080", os.devnull, "--token=made-up-flag"]
    done = subprocess.run(init, cwd=tmp_path, capture_output=True, text=True)
    assert "GET /moved is redirected to /new?token=[redacted]" in done.stderr
    kept = "".join(path.read_text() for path in (tmp_path / "scenario.init").rglob("*.*"))
    assert "${secret:COMMAND_TOKEN}" in kept and "/moved?token=[redacted]" in kept
    assert "made-up" not in kept + done.stdout + done.stderr
