"""Tests real clients that connect in odd ways, such as with an `:authority` that is no valid URI authority."""

import json
import shutil
import subprocess
import unittest

from tests.harness import lab, net, story
from tests.harness.story import setUpModule  # noqa: F401

PATIENCE_S = 60

# Writes and reads over one connection. Later calls name the authority by its index in the
# HPACK table. Some calls have so much metadata that they need a CONTINUATION frame.
GRPCIO = r"""
import sys, grpc
channel = grpc.insecure_channel(sys.argv[1], [("grpc.enable_http_proxy", 0)])
put, get = (channel.unary_unary(f"/etcdserverpb.KV/{name}") for name in ("Put", "Range"))
for n in range(20):
    put(b"\x0a\x01k\x12\x02%02d" % n, metadata=[("filler", "~" * 1000 * n)])
    print(get(b"\x0a\x01k").partition(b"\x2a\x02")[2][:2].decode())
"""


def run(*argv):
    return subprocess.run(argv, capture_output=True, text=True, timeout=PATIENCE_S, check=False)


class Binary(unittest.TestCase):
    def start(self, stage):
        """Starts a manager. Returns its HOST:PORT."""
        stage.spawn([story.binary(), "run", "--discovery", "none"])
        return "127.0.0.1:7777"

    def setUp(self):
        stage = lab.Stage("authority")
        self.addCleanup(shutil.rmtree, stage.dir)
        self.addCleanup(stage.end_processes)
        self.address = self.start(stage)
        put = ("etcdctl", "--endpoints", self.address, "put", "first", "value")
        net.wait_for("a first write", lambda: run(*put).returncode == 0, PATIENCE_S)

    def output(self, *argv):
        done = run(*argv)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def test_etcdctl_with_a_scheme_in_the_endpoint(self):
        etcdctl = ("etcdctl", "--endpoints", f"http://{self.address}", "--dial-timeout=20s", "--command-timeout=20s")
        [status] = json.loads(self.output(*etcdctl, "endpoint", "status", "-w", "json"))
        self.assertEqual(status["Status"]["leader"], status["Status"]["header"]["member_id"])
        [hashed] = json.loads(self.output(*etcdctl, "endpoint", "hashkv", "-w", "json"))
        self.assertIn("hash", hashed["HashKV"])
        self.assertIn("Finished defragmenting", self.output(*etcdctl, "defrag"))

    def test_grpcio_with_two_addresses_of_which_the_first_is_down(self):
        python = lab.target() / "python" / "bin" / "python"
        values = self.output(python, "-c", GRPCIO, f"ipv4:///127.0.0.1:1,{self.address}")
        self.assertEqual(values.split(), [f"{n:02}" for n in range(20)])


class Embedded(Binary):
    def start(self, stage):
        out = stage.dir / "address"
        out.touch()
        stage.spawn([lab.target() / "debug" / "examples" / "etcd"], out=str(out))
        net.wait_for("the address", lambda: out.read_text().endswith("\n"), PATIENCE_S)
        return out.read_text().strip().removeprefix("http://")


class Handshakes(unittest.TestCase):
    def start(self):
        """Starts a manager with TLS. Returns the folder of its certificates, and a command of etcdctl."""
        stage = lab.Stage("certificates", story.binary())
        self.addCleanup(shutil.rmtree, stage.dir)
        self.addCleanup(stage.end_processes)
        tls, files = stage.certificates("localhost")
        stage.spawn([stage.binary, "run", "--discovery", "none", "--client-port", 7801, "--peer-port", 7802,
                     "--health-port", 7803, *tls])
        etcdctl = ("etcdctl", "--endpoints", "https://localhost:7801", "--cacert", files / "ca.pem")
        net.wait_for("a first write", lambda: run(*etcdctl, "put", "k", "v").returncode == 0, PATIENCE_S)
        return files, etcdctl

    def test_a_handshake_has_the_curve_that_the_client_prefers_and_no_second_round(self):
        self.start()
        for offered, chosen in ("X25519:P-256:P-384", "X25519"), ("P-256:P-384", "prime256v1"), ("P-384", "secp384r1"):
            said = net.sh("openssl", "s_client", "-msg", "-groups", offered, "-connect", "127.0.0.1:7801", stdin="")
            self.assertRegex(said, f"Temp Key: .*{chosen}")
            self.assertEqual(said.count("ClientHello"), 1, offered)

    def test_a_certificate_of_any_kind_is_ignored_by_a_node_without_a_ca_file(self):
        files, etcdctl = self.start()
        # etcd makes certificates with P-521. Its client sends one even if the node asks for another issuer.
        for kind in "ec -pkeyopt ec_paramgen_curve:P-521", "ec -pkeyopt ec_paramgen_curve:P-384", "ed25519", "rsa:2048":
            net.sh("openssl", "req", "-x509", "-newkey", *kind.split(), "-noenc", "-subj", "/CN=other",
                   "-keyout", files / "other.key", "-out", files / "other.pem")
            done = run(*etcdctl, "--cert", files / "other.pem", "--key", files / "other.key", "get", "k")
            self.assertEqual(done.stdout, "k\nv\n", f"{kind}: {done.stderr}")


if __name__ == "__main__":
    unittest.main(verbosity=2)
