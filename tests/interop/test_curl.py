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
