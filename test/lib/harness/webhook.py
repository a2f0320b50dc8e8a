"""webhook.py DIRECTORY: appends each POST to DIRECTORY/alerts, or fails it with 503 while DIRECTORY/refuse exists."""

import http.server
import sys
from pathlib import Path

directory = Path(sys.argv[1])


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        assert self.headers["Content-Type"] == "application/json" and self.path == "/hook?a=[1]"
        refused = (directory / "refuse").exists()
        with open(directory / ("refused" if refused else "alerts"), "ab") as file:
            file.write(body + b"\n")
        self.send_response(503 if refused else 204)
        self.end_headers()


server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
(directory / "port").write_text(str(server.server_port))
server.serve_forever()
