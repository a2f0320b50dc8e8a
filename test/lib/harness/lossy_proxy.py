"""lossy_proxy.py PORT LINK: passes connections on to that port of this machine, one at a time, and prints its own. If a request has
the word in it that the symbolic link LINK says, the link is removed, and the connection ends in place of the answer."""
import contextlib
import os
import select
import socket
import sys


def pass_on(client, server, link):
    doomed = False
    while True:
        for source in select.select([client, server], [], [])[0]:
            data = source.recv(1 << 20)
            if not data or (doomed and source is server):
                return
            if source is client and os.path.islink(link) and os.readlink(link).encode() in data:
                os.unlink(link)
                doomed = True
            (server if source is client else client).sendall(data)


with socket.create_server(("127.0.0.1", 0)) as listener:
    print(listener.getsockname()[1], flush=True)
    while True:
        with contextlib.suppress(ConnectionError), listener.accept()[0] as client, \
                socket.create_connection(("127.0.0.1", int(sys.argv[1]))) as server:
            pass_on(client, server, sys.argv[2])
