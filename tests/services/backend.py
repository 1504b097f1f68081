"""Backend: an HTTP server that answers with its own address, so a client learns where its request went."""

import http.server
import os
import signal
import sys
import threading
import time

# A POST takes this long, so each instance has requests in flight when it is stopped.
WORK_S = 0.02


class Backend(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, ip, port):
        super().__init__((ip, port), Handler)
        self.ip, self.port, self.place = ip, port, f"{ip}:{port}"
        # This concerns only /health. So only discovery can keep requests away from a sick backend.
        self.is_healthy = True

    @classmethod
    def in_thread(cls, ip, port):
        backend = cls(ip, port)
        threading.Thread(target=backend.serve_forever, daemon=True).start()
        return backend

    def server_bind(self):
        # That of `HTTPServer` asks DNS for the name of the address.
        self.socket.bind(self.server_address)

    def handle_error(self, request, client_address):
        if not isinstance(sys.exception(), ConnectionError):
            super().handle_error(request, client_address)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        if self.path == "/metrics":
            self.answer(200, "backend_up 1\n")
        else:
            self.answer(500 if self.path == "/health" and not self.server.is_healthy else 200, self.server.place)

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        time.sleep(WORK_S)
        self.answer(200, self.server.place)

    def answer(self, status, text):
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    # It finishes no request after SIGTERM. So only the drain of dui protects the clients.
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    Backend(sys.argv[1], int(sys.argv[2])).serve_forever()
