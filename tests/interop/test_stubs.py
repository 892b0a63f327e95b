"""The HTTP stub, the mail server and the labels of gRPC, with curl, smtplib and grpcio."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from harness import HERE, ROOT, TRIAL

COLLECTION = ROOT / "scenarios/programs/bugs"


def trials(verb: str, scenario: Path, out: Path, *flags: str) -> list[Any]:
    command = [TRIAL, verb, str(scenario), "--exec", "--json", "--no-plots", "--out", str(out), *flags]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode in (0, 1), done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


def run(folder: Path, text: str, *command: str) -> tuple[Any, str]:
    """Returns the result of one trial, and what its command printed."""
    scenario = folder / "stubs.toml"
    scenario.write_text(f'time = "virtual"\n{text}')
    [result] = trials("run", scenario, folder / "out", "--seed", "0", "--", *command)
    return result, (folder / "out/stubs/0/command.log").read_text()


@pytest.mark.parametrize("header", ["Idempotency-Key", "X-Request-Id"])
def test_a_retry_charges_again_unless_it_has_the_idempotency_header(header: str, tmp_path: Path) -> None:
    scenario = """
        allow = [{ requirement = "fault 2 (kill)", reason = "the stub must remember the charge between two calls" }]
        faults = [
            { at = "0s", for = "2s", drop = { from = "client bank/1", to = "client external", exchange = "POST /charges", response = true } },
            { at = "3s", for = "1s", kill = "client bank/1" },
        ]
        pipelines = [{ source = "echo A-7", sink = { stub = "bank" }, match = "json:order", guarantee = "exactly-once" }]
        [[programs]]
        name = "bank"
        stub = { kind = "http", idempotency_header = "Idempotency-Key", responses = [{ body = "ch_${id}" }] }
    """  # noqa: E501
    charge = f"curl -s --noproxy bank -m 1 -H '{header}: k' -H 'Transfer-Encoding: chunked' -d order=A-7 bank/charges"
    result, printed = run(tmp_path, scenario, "sh", "-c", f"sleep 0.5; {charge} || sleep 5; {charge}")
    if header == "Idempotency-Key":
        assert (result["verdict"], printed.strip()) == ("pass", "ch_1")
    else:
        assert (result["verdict"], printed.strip()) == ("violation", "ch_2")
        assert "duplicate-output" in result["signature"]


@pytest.mark.parametrize("size", [10, 5_000_000])
def test_a_rejected_request_never_reaches_its_server(size: int, tmp_path: Path) -> None:
    scenario = """
        programs = [{ name = "bank", stub = { kind = "http", responses = [{ body = "ch_${id}" }] } }]
        [[faults]]
        at = "0s"
        for = "5s"
        http_error = { from = "client external", to = "client bank/1", exchange = "POST /charges", status = 429 }
    """
    caller = f"""if True:
        import http.client, time
        bank = http.client.HTTPConnection("bank")
        for wait, path in [(1, "/refunds"), (0, "/charges"), (0, "/charges"), (5, "/charges")]:
            time.sleep(wait)
            bank.request("POST", path, b"x" * ({size} if wait == 0 else 1))
            response = bank.getresponse()
            print(response.status, response.read().decode())
    """
    result, printed = run(tmp_path, scenario, sys.executable, "-c", caller)
    assert printed.split() == ["200", "ch_1", "429", "429", "200", "ch_2"]
    assert run(tmp_path, scenario, sys.executable, "-c", caller)[0]["digest"] == result["digest"]


SENDER = """
import email.message, smtplib
with smtplib.SMTP("mail", 587) as server:
    server.login("shop", "any password")
    for encoding in ["base64", "quoted-printable"]:
        mail = email.message.EmailMessage()
        mail["Subject"] = "Grüße"
        mail.set_content("." * 70 + f" order-{encoding}", cte=encoding)
        assert f"order-{encoding}" not in mail.as_string()
        server.send_message(mail, "shop@example.org", "ada@example.org")
"""


@pytest.mark.parametrize(("order", "verdict"), [("order-quoted-printable", "pass"), ("order-unsent", "violation")])
def test_ids_are_found_in_encoded_mails(order: str, verdict: str, tmp_path: Path) -> None:
    scenario = f"""
        programs = [{{ name = "mail", stub = "smtp" }}]
        pipelines = [{{ source = "echo order-base64; echo {order}", sink = {{ stub = "mail" }}, match = "contains" }}]
    """
    result, printed = run(tmp_path, scenario, sys.executable, "-c", SENDER)
    assert (result["verdict"], printed) == (verdict, "")


def test_a_hunt_finds_the_second_mail(tmp_path: Path) -> None:
    flags = ["--trials", "15", "--fail-fast", "--no-shrink"]
    results = trials("hunt", COLLECTION / "mailer-mark-after-send.toml", tmp_path, *flags)
    assert any(result["verdict"] == "violation" and "duplicate-output" in result["signature"] for result in results)


def test_the_correct_mailer_survives_a_hunt(tmp_path: Path) -> None:
    results = trials("hunt", COLLECTION / "mailer.toml", tmp_path, "--trials", "15", "--no-shrink")
    assert {result["verdict"] for result in results} <= {"pass", "allowed"}
    [summary] = json.loads((tmp_path / "summary.json").read_text())["scenarios"]
    faults = summary["row"]["derived"]["faults"].values()
    assert any("mail/1 message" in fault["step"] and fault["took_effect"]["now"] for fault in faults)


def test_a_fault_meets_the_reply_to_one_of_two_overlapping_grpc_calls(tmp_path: Path) -> None:
    peer = [sys.executable, str(HERE / "stubs/grpc_peer.py")]
    scenario = f"""
        programs = [{{ name = "api", command = {json.dumps([*peer, "serve"])}, ready = {{ port = 50051 }} }}]
        [[faults]]
        at = "0s"
        when = "calls(external, api) >= 5"
        for = "3s"
        hold = {{ from = "client api/1", to = "client external", exchange = "shop.Payments/Charge", response = true }}
    """
    _, printed = run(tmp_path, scenario, *peer, "call")
    assert printed.splitlines() == ["OK OK", "OK OK", "OK DEADLINE_EXCEEDED", "OK OK"]
