"""Impostor: a server that gives the same answer to every request."""

import http.server
import json
import threading


class Impostor:
    """`answer` is a function that writes to the connection. Without it, the answer is `body`.

    `body` can also be a function of the method and the path. `respond` replaces all of these: it
    gets the method, the path and the body of a request, and returns a status and JSON. `forward`
    also gets the headers, and returns a status and bytes.
    """

    def __init__(self, status=200, body=b"", answer=None, respond=None, forward=None):
        self.requests = []
        impostor = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def answer(self):
                length = int(self.headers.get("content-length", 0))
                request = self.command, self.path, self.rfile.read(length)
                impostor.requests.append((*request, self.headers))
                told, document = respond(*request) if respond else (status, None)
                if forward:
                    told, document = forward(*request, self.headers)
                self.send_response(told)
                self.end_headers()
                if forward:
                    self.wfile.write(document)
                elif respond:
                    self.wfile.write(json.dumps(document).encode())
                elif answer:
                    answer(self.wfile)
                else:
                    self.wfile.write(body(self.command, self.path) if callable(body) else body)

            do_GET = do_PUT = do_POST = do_DELETE = answer

            def log_message(self, *_):
                pass

        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        # A client may close a connection before it has the answer.
        self._server.handle_error = lambda *_: None
        self._server.socket.listen(128)
        self._server.daemon_threads = True
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()
        self.address = f"127.0.0.1:{self._server.server_port}"

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._server.shutdown()
        self._server.server_close()


def problem(status, code, **more):
    """A refusal, as a result of `respond`."""
    return status, {"type": "", "title": "", "status": status, "code": code, "detail": code, **more}


def as_node(method, path, _body, ttl_s=2):
    """The answers of a node on which each lock is free, as a result of `respond`."""
    if path == "/v1/leases:watch":
        return problem(503, "no_leader")
    if "/enter?" in path:
        return problem(404, "unknown_path")
    lease = {"id": "1", "ttl_ms": 1_000 * ttl_s}
    return 200, {**lease, "failed": [], "name": "a", "key": "a/1", "token": 7, "lease": "1"}
