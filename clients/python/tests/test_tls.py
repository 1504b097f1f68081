"""Tests of the client with real nodes and TLS."""

import os
import subprocess
from typing import Any

import pytest
from cluster import binary

import dui


@pytest.fixture
def self_signed(tmp_path):
    """Makes the files that a user would make for a first try. Each call makes new ones."""
    made = []

    def make():
        out = tmp_path / str(len(made))
        made.append(out)
        subprocess.run([binary(), "tls", "self-signed", "--name", "dui.example", "--out", out], check=True)
        return out

    return make


def test_a_node_is_believed_by_its_authority_and_knows_its_client_by_a_certificate(
    start, connect, self_signed, from_env
):
    ours, theirs = self_signed(), self_signed()
    ann = start(
        f"py-tls-{os.getpid()}", "ann", "--tls-cert", ours / "server.pem", "--tls-key", ours / "server.key",
        "--client-ca", ours / "ca.pem", "--token-file", ours / "tokens",
    )  # fmt: skip
    address = f"https://localhost:{ann.client.rpartition(':')[2]}"
    with pytest.raises(dui.Untrusted, match="ca_file"):
        connect(address).this()

    def believing(**options):
        return connect(address, ca_file=str(ours / "ca.pem"), **options)

    with pytest.raises(dui.Problem) as refused:
        believing().this()
    assert refused.value.code == "no_token"
    believing(certificate_files=(str(ours / "client.pem"), str(ours / "client.key"))).put("k", "v")
    pair = {"DUI_CLIENT_CERT": ours / "client.pem", "DUI_CLIENT_KEY": ours / "client.key"}
    with from_env(DUI_ADDR=address, DUI_CA_FILE=ours / "ca.pem", **pair) as client:
        client.put("k", "v")
    with pytest.raises(dui.Error):
        believing(certificate_files=(str(theirs / "client.pem"), str(theirs / "client.key"))).this()
    with pytest.raises(dui.Problem) as refused:
        connect(ann.client).this()
    assert refused.value.code == "tls_needed"
    with pytest.raises(dui.BadCertificate, match="BEGIN CERTIFICATE"):
        connect(address, ca_file=str(ours / "server.key"))


def test_a_port_without_tls_is_named(start, connect):
    ann = start(f"py-plain-{os.getpid()}", "ann")
    with pytest.raises(dui.Untrusted, match="http://"):
        connect(f"https://{ann.client}").this()


def test_with_a_ca_only_loopback_is_plain_by_default(connect: Any, self_signed: Any) -> None:
    ca_file = str(self_signed() / "ca.pem")
    for given, base in {
        "a.example:1": "https://a.example:1", "[fd00::7]:1": "https://[fd00::7]:1",
        "http://a.example:1": "http://a.example:1", "https://localhost:1": "https://localhost:1",
        "localhost:1": "http://127.0.0.1:1", "127.0.0.2:1": "http://127.0.0.2:1", "[::1]:1": "http://[::1]:1",
    }.items():  # fmt: skip
        assert connect(given, ca_file=ca_file).address == base


def test_a_client_certificate_is_used_on_loopback_too_or_the_address_is_refused(connect: Any, self_signed: Any) -> None:
    files = self_signed()
    options = {"ca_file": str(files / "ca.pem"), "certificate_files": (files / "client.pem", files / "client.key")}
    for given in "localhost:1", "127.0.0.1:1", "[::1]:1":
        assert connect(given, **options).address == f"https://{given}"
    with pytest.raises(dui.BadAddress, match="certificate would not be used"):
        connect("http://127.0.0.1:1", **options)
