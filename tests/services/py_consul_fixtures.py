"""Replaces the `conftest.py` of py-consul, which starts a container of Consul for each test."""

import consul
import pytest


@pytest.fixture
def consul_port():
    """The port of an agent without keys and sessions, and its version, which these tests do not read."""
    client = consul.Consul()
    for session in client.session.list()[1]:
        client.session.destroy(session["ID"])
    client.kv.delete("", recurse=True)
    return client.http.port, None
