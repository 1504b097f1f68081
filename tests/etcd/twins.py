"""Twins: a new dui and a new etcd, which get the same requests and must give the same answers.

An answer is the whole response, or the code and text of an error. What cannot be the same is taken out: the ids of
cluster and member, the term, login tokens, the time that has passed for a lease, and the order of leases and of their
keys. So is the revision in two headers, where dui has one and etcd has 0: of a nested transaction, and of a compacted
watch.
"""

import contextlib
import functools
import http.client
import importlib
import itertools
import json
import queue
import shutil
import site
import sys
import threading
import time

from tests.etcd import messages
from tests.harness import lab, net, nodes, stores

PATIENCE_S = 20
# etcd drops a request for progress while a watch catches up. So it is repeated after this time.
PROGRESS_S = 0.03
IDENTITY = ("cluster_id", "member_id", "raft_term")
# The watch id of a response for the whole stream, or for a watch that is refused.
NO_WATCH = -1
UNAVAILABLE = 14
FAST_HASHES = ("--bcrypt-cost", 4)


class Differ(AssertionError):
    def __init__(self, what, request, ours, theirs):
        super().__init__(f"{what}: {request}\n  dui:  {ours}\n  etcd: {theirs}")


@functools.cache
def grpc():
    """grpcio, from the environment of `make tools`. Its threads stay in the network namespace of the first call."""
    site.addsitedir(str(lab.target() / f"python/lib/python3.{sys.version_info.minor}/site-packages"))
    try:
        return importlib.import_module("grpc")
    except ImportError as error:
        raise lab.CannotRun(f"{error}: make tools") from None


class Side:
    """A client of one store. It sends the token of the last login of `user`, or else that of `access`."""

    def __init__(self, place, access):
        self.began, self.shows_all_revisions = time.monotonic(), False
        self.place, self.user, self.tokens = place, None, {None: access.token} if access.token else {}
        self.gateway = nodes.connection_to(place, PATIENCE_S, access.tls)
        options = [("grpc.enable_http_proxy", 0)]
        if access.ca:
            self.channel = grpc().secure_channel(place, grpc().ssl_channel_credentials(access.ca.read_bytes()), options)
        else:
            self.channel = grpc().insecure_channel(place, options)

    def close(self):
        self.gateway.close()
        self.channel.close()

    def login(self, header):
        return {header: self.tokens[self.user]} if self.user in self.tokens else {}

    def metadata(self):
        return list(self.login("token").items())

    def by_grpc(self, path, request, **options):
        method, asked, answered = messages.ALL_METHODS[path]
        try:
            response = self.channel.unary_unary(method)(messages.encode(asked, request), PATIENCE_S, self.metadata(),
                                                        **options)
        except grpc().RpcError as error:
            return {"code": error.code().value[0], "message": error.details()}
        return self.keep_token(request, self.comparable(messages.decode(answered, response)))

    def by_json(self, path, request, headers=None):
        try:
            self.gateway.request("POST", f"/v3/{path}", messages.to_json(request),
                                 self.login("Authorization") | (headers or {}))
            response = self.gateway.getresponse()
            answer = json.loads(response.read())
            if isinstance(error := answer.get("error"), dict):
                # The error of a stream. dui also has the status and the fields of etcd's own builds of 3.5.
                return {"error": {"code": error["code"], "message": error["message"]}}
            return {"status": response.status, **self.keep_token(request, self.comparable(answer))}
        except (OSError, ValueError, http.client.HTTPException) as error:
            self.gateway.close()
            return {"no answer": repr(error)}

    def keep_token(self, request, answer):
        if "token" in answer:
            self.tokens[request["name"]], answer["token"] = answer["token"], "a token"
        return answer

    def comparable(self, answer):
        if isinstance(answer, list):
            return [self.comparable(part) for part in answer]
        if not isinstance(answer, dict):
            return answer
        answer = {name: self.comparable(part) for name, part in answer.items() if name not in IDENTITY}
        if "message" in answer and answer.get("error") == answer["message"]:
            # The releases of etcd repeat the text there. Debian's build has an older gateway, which does not.
            del answer["error"]
        if not self.shows_all_revisions:
            if "response_txn" in answer:
                answer["response_txn"]["header"].pop("revision", None)
            if "compact_revision" in answer:
                answer["header"].pop("revision", None)
        for unordered in answer.keys() & {"keys", "leases"}:
            answer[unordered].sort(key=repr)
        if "grantedTTL" in answer:
            passed_s = int(answer["grantedTTL"]) - int(answer.get("TTL", 0))
            if 0 <= passed_s <= time.monotonic() - self.began + 1:
                answer["TTL"] = "the rest"
        return answer


class Stream:
    """A stream of watches.

    `seen` has the responses for each watch id, with a list of events for each revision. `progress` has the revisions
    that the store has reported for the whole stream.
    """

    def __init__(self, side):
        self.side, self.seen, self.progress = side, {}, set()
        self.requests, self.responses = queue.SimpleQueue(), queue.SimpleQueue()
        method = side.channel.stream_stream(messages.METHODS["watch"][0])
        self.call = method(iter(self.requests.get, None), metadata=side.metadata())
        threading.Thread(target=self._receive, daemon=True).start()

    def close(self):
        self.requests.put(None)
        self.call.cancel()

    def send(self, **request):
        self.requests.put(messages.encode("Watch", request))

    def create(self, **watch):
        """Returns the response that says whether the watch exists."""
        self.send(create_request=watch)
        return self.until(f"an answer to {watch}", lambda response: "created" in response)

    def cancel(self, watch_id):
        self.send(cancel_request={"watch_id": watch_id})
        self.until(f"the end of watch {watch_id}", lambda response: "canceled" in response
                   and response.get("watch_id", 0) == watch_id)

    def catch_up(self, revision):
        """Waits until the store says that it has sent all events up to this revision."""
        self.until(f"progress up to revision {revision}",
                   lambda response: is_progress(response) and response["header"]["revision"] >= revision,
                   meanwhile=lambda: self.send(progress_request={}))

    def until(self, what, holds, meanwhile=lambda: None):
        deadline = time.monotonic() + PATIENCE_S
        meanwhile()
        while time.monotonic() < deadline:
            try:
                response = self.responses.get(timeout=PROGRESS_S)
            except queue.Empty:
                meanwhile()
                continue
            self._note(response)
            if holds(response):
                return response
        self.seen[f"not within {PATIENCE_S} s"] = what
        return {}

    def _note(self, response):
        if is_progress(response):
            self.progress.add(response["header"]["revision"])
            return
        watch_id = response.get("watch_id", 0)
        seen = self.seen.setdefault(watch_id, [])
        if "events" in response:
            # A store may put any number of revisions into one response.
            by_revision = itertools.groupby(response["events"], lambda event: event["kv"]["mod_revision"])
            seen.extend(list(events) for _, events in by_revision)
        elif "compact_revision" in response:
            seen.append(response)
            # etcd reports no progress until the client has cancelled such a watch. dui has forgotten it by then.
            self.send(cancel_request={"watch_id": watch_id})
        elif not ("canceled" in response and seen and "compact_revision" in seen[-1]):
            seen.append(response)

    def _receive(self):
        try:
            for octets in self.call:
                self.responses.put(self.side.comparable(messages.decode("Watched", octets)))
        except grpc().RpcError as error:
            self.responses.put({"code": error.code().value[0], "message": error.details()})


def is_progress(response):
    return response.keys() == {"header", "watch_id"} and response["watch_id"] == NO_WATCH


class Twins(contextlib.ExitStack):
    """Both stores, with one member each. They end with the context.

    A cluster of `dui init` demands a token before `auth enable` too, and etcd does not. So with `has_users`,
    dui runs without tokens.
    """

    def __init__(self, binary, etcd_flags=(), has_users=False):
        super().__init__()
        self.binary, self.etcd_flags, self.has_users = binary, etcd_flags, has_users

    def __enter__(self):
        with contextlib.ExitStack() as ends:
            stage = lab.Stage("twins", self.binary)
            ends.callback(shutil.rmtree, stage.dir)
            ends.callback(stage.end_processes)
            both = (stores.Dui(stage, 1, stage.dir / "dui", 20_000, key_files=self.has_users),
                    stores.Etcd(stage, 1, stage.dir / "etcd", 21_000, (*FAST_HASHES, *self.etcd_flags)))
            for store in both:
                store.leader()
            self.sides = [ends.enter_context(contextlib.closing(Side(store.places[0], store.access))) for store in both]
            self.dui, self.etcd = self.sides
            for side in self.sides:
                net.wait_for("a first read", lambda side=side: "header" in side.by_grpc("kv/range", {"key": b"a"}))
            self.push(ends.pop_all())
        return self

    def by_grpc(self, path, request, **options):
        """Returns the answer of both."""
        return same(f"gRPC {path}", request, *(side.by_grpc(path, request, **options) for side in self.sides))

    def by_json(self, path, request, headers=None):
        """Returns the answer of both."""
        return same(f"JSON {path}", request, *(side.by_json(path, request, headers) for side in self.sides))

    @contextlib.contextmanager
    def acting_as(self, user):
        """Both clients send the token of this user. With None, they send no token."""
        before = self.etcd.user
        self.dui.user = self.etcd.user = user
        try:
            yield
        finally:
            self.dui.user = self.etcd.user = before

    @contextlib.contextmanager
    def streams(self):
        with contextlib.ExitStack() as ends:
            yield [ends.enter_context(contextlib.closing(Stream(side))) for side in self.sides]


def same(what, request, ours, theirs):
    if ours != theirs or "no answer" in theirs or ("code" in theirs and theirs["code"] == UNAVAILABLE):
        raise Differ(what, request, ours, theirs)
    return theirs
