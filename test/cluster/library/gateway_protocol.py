import hashlib
import http.client
import json
import os
import socket
import subprocess
import time
import unittest
import urllib.parse
from pathlib import Path

from time_limits import HANG_SECONDS

SERVED = Path(os.environ["MNT"], "served")
USER, OTHER = "2001", "2002"
MIB = 1 << 20


def send(method, url, body=None, headers=None):
    parts = urllib.parse.urlsplit(url)
    connection = http.client.HTTPConnection(parts.netloc, timeout=120)
    connection.request(method, f"{parts.path}?{parts.query}", body, headers or {})
    return connection.getresponse()


def url_of(op, path, at="127.0.0.1:9870", user=USER, **parameters):
    query = urllib.parse.urlencode({"op": op, **({"user.name": user} if user else {}), **parameters})
    return f"http://{at}/webhdfs/v1{urllib.parse.quote(path)}?{query}"


def call(method, op, path, body=None, headers=None, **parameters):
    """Follows a redirect. Returns the JSON or the data of the response, or the status and the exception."""
    response = send(method, url_of(op, path, **parameters), headers=headers)
    if response.status == 307:
        response.read()
        response = send(method, response.headers["Location"], body)
    content = response.read()
    if response.status >= 400:
        error = json.loads(content)["RemoteException"]
        assert error["javaClassName"].endswith("." + error["exception"]) and error["message"]
        return response.status, error["exception"]
    return json.loads(content) if response.headers["Content-Type"] == "application/json" else content


def eventually(condition):
    deadline = time.monotonic() + HANG_SECONDS
    while not condition():
        assert time.monotonic() < deadline, "the condition did not become true"
        time.sleep(0.05)


CHECKING_PORT = 9874  # of the gateway with --check-local-users and a short timeout


def connect(host="127.0.0.1", port=CHECKING_PORT, uid=0):
    """Returns a connection whose socket belongs to that user."""
    os.seteuid(uid)
    try:
        connection = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
    finally:
        os.seteuid(0)
    connection.settimeout(120)
    connection.connect((host, port))
    return connection


def head_of(method, target, headers=""):
    return f"{method} /webhdfs/v1{target} HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n".encode()


def response_on(connection, request):
    """Returns the status and the body, and closes the connection."""
    with connection:
        connection.sendall(request)
        response = http.client.HTTPResponse(connection)
        response.begin()
        return response.status, response.read()


DENIED, MISSING = (403, "AccessControlException"), (404, "FileNotFoundException")
INVALID, EXISTS = (400, "IllegalArgumentException"), (403, "FileAlreadyExistsException")
TRUE, FALSE = {"boolean": True}, {"boolean": False}


class Gateway(unittest.TestCase):
    def test_create_append_and_open(self):
        path = "/data/a b+c%é&?#.txt"
        self.assertEqual(send("PUT", url_of("CREATE", path)).status, 307)
        self.assertFalse((SERVED / "data").exists())
        location = call("PUT", "create", path, noredirect="true", permission="600")["Location"]
        self.assertEqual(send("PUT", location, b"0123").status, 201)
        self.assertEqual(call("POST", "APPEND", path, iter([b"456", b"789"])), b"")
        file = SERVED / path[1:]
        self.assertEqual((file.read_bytes(), file.stat().st_uid, file.stat().st_mode), (b"0123456789", 2001, 0o100600))
        for wanted, extent in (
            (b"234", {"offset": 2, "length": 3}),
            (b"89", {"offset": 8, "length": 9}),
            (b"", {"offset": 10}),
        ):
            self.assertEqual(call("GET", "OPEN", path, **extent), wanted)
        self.assertEqual(call("GET", "OPEN", path, offset=11), (403, "IOException"))
        self.assertEqual(call("GET", "OPEN", path, offset="1k"), INVALID)
        self.assertEqual(call("GET", "OPEN", path, user=OTHER), DENIED)
        self.assertEqual([call("GET", "OPEN", each) for each in ("/data", "/gone")], [MISSING] * 2)
        self.assertEqual(call("PUT", "CREATE", path, b"new"), EXISTS)
        self.assertEqual(call("PUT", "CREATE", path, b"new", overwrite="true", user=OTHER), DENIED)
        self.assertEqual(call("PUT", "CREATE", path + "/x", b""), (403, "ParentNotDirectoryException"))
        self.assertEqual(call("PUT", "CREATE", path, b"new", overwrite="True"), b"")
        self.assertEqual(call("POST", "TRUNCATE", path, newlength=2), TRUE)
        self.assertEqual((os.listdir(file.parent), file.read_bytes()), ([file.name], b"ne"))
        file.write_bytes(b"from the mount")
        self.assertEqual(call("GET", "OPEN", path), b"from the mount")

    def test_checksums_equal_those_of_hdfs(self):
        # HDFS 3.3.4 gave these for the same files.
        one_block = "MD5-of-0MD5-of-512CRC32C", "000002000000000000000000"
        several_blocks = "MD5-of-262144MD5-of-512CRC32C", "000002000000000000040000"
        for size, (algorithm, sizes), md5 in (
            (0, ("MD5-of-0MD5-of-0CRC32", "0" * 24), "70bc8f4b72a86921468bf8e8441dce51"),
            (5, one_block, "343a325a63d05d3949041c3784cf068f"),
            (512, one_block, "e6e61fbd4c76a34aad61c16d8e9352dd"),
            (999, one_block, "4ca3656a36c4048b2857b5f7c1938179"),
            (128 * MIB, one_block, "1d249ac772eef4c8a2b3847636c7bf92"),
            (256 * MIB + 1, several_blocks, "929769f510746b44c1726a9dad8eddfa"),
        ):
            (SERVED / "summed").write_bytes(bytes(each % 251 for each in range(1000)))
            os.truncate(SERVED / "summed", size)
            body = send("GET", call("GET", "GETFILECHECKSUM", "/summed", noredirect="true")["Location"]).read()
            self.assertEqual(
                json.loads(body), {"FileChecksum": {"algorithm": algorithm, "bytes": sizes + md5, "length": 28}}
            )
            self.assertEqual(body.index(b"{"), size // (32 * MIB))

    def test_a_checksum_needs_a_readable_file(self):
        call("PUT", "CREATE", "/private", b"1", permission="600")
        self.assertIn("FileChecksum", call("GET", "GETFILECHECKSUM", "/private", at="127.0.0.1:9873"))
        self.assertEqual(call("GET", "GETFILECHECKSUM", "/private", user=OTHER, data="true"), DENIED)
        self.assertEqual([call("GET", "GETFILECHECKSUM", each) for each in ("/", "/gone")], [MISSING] * 2)

    def test_a_long_checksum_blocks_no_request_and_can_fail(self):
        (SERVED / "endless").write_bytes(b"1")
        os.truncate(SERVED / "endless", 1 << 40)
        one_thread = "127.0.0.1:9871"
        response = send("GET", url_of("GETFILECHECKSUM", "/endless", at=one_thread, data="true"))
        self.assertEqual(call("POST", "TRUNCATE", "/endless", at=one_thread, user="root", newlength=0), TRUE)
        self.assertRaises(http.client.IncompleteRead, response.read)

    def test_a_broken_upload_replaces_nothing(self):
        call("PUT", "CREATE", "/broken/f", b"precious")
        target = url_of("CREATE", "/broken/f", overwrite="true", data="true").partition("9870")[2]
        for framing in "Content-Length: 100\r\n\r\nshort", "Transfer-Encoding: chunked\r\n\r\n5\r\nshort\r\n":
            with socket.create_connection(("127.0.0.1", 9870)) as connection:
                connection.sendall(f"PUT {target} HTTP/1.1\r\nHost: localhost\r\n{framing}".encode())
                eventually(lambda: len(os.listdir(SERVED / "broken")) == 2)
            eventually(lambda: os.listdir(SERVED / "broken") == ["f"])
            self.assertEqual((SERVED / "broken/f").read_bytes(), b"precious")

    def test_malformed_uploads_are_refused(self):
        call("PUT", "MKDIRS", "/malformed")
        chunked = "Transfer-Encoding: chunked\r\n"
        for headers, body in (
            ("Content-Length: -1\r\n", b""),
            ("Content-Length: 1\r\nContent-Length: 2\r\n", b"12"),
            ("Transfer-Encoding: gzip\r\n", b""),
            (f"A: {'a' * 65536}\r\n", b""),
            (chunked, b"1\r\n12\r\n0\r\n\r\n"),
            (chunked, b"10000000000000000\r\n\r\n"),
        ):
            head = head_of("PUT", "/malformed/f?op=CREATE&data=true&user.name=2001", headers)
            self.assertIn(response_on(connect(port=9870), head + body)[0], (400, 413, 501), headers[:50])
            eventually(lambda: not os.listdir(SERVED / "malformed"))

    def test_a_refused_upload_gets_its_error(self):
        call("PUT", "CREATE", "/refused", b"")
        target, length = "/refused?op=CREATE&data=true", f"Content-Length: {8 * MIB}\r\n"
        waiting = head_of("PUT", target, length + "Expect: 100-continue\r\n")
        for request in waiting, head_of("PUT", target, length) + bytes(8 * MIB):
            self.assertEqual(response_on(connect(port=9870), request)[0], 403)

    def test_a_download_that_fails_is_incomplete(self):
        call("PUT", "CREATE", "/shrinks", bytes(32 * MIB), replication=1)
        response = send("GET", url_of("OPEN", "/shrinks", data="true"))
        call("POST", "TRUNCATE", "/shrinks", newlength=0)
        self.assertRaises(http.client.IncompleteRead, response.read)

    def test_a_listing_in_several_chunks(self):
        (SERVED / "many").mkdir()
        names = [f"{number:0200}" for number in range(200)]
        for name in names:
            os.mknod(SERVED / "many" / name)
        response = send("GET", url_of("LISTSTATUS", "/many"))
        self.assertTrue(response.chunked)
        self.assertEqual([each["pathSuffix"] for each in json.load(response)["FileStatuses"]["FileStatus"]], names)

    def test_curl_uploads_in_one_command(self):
        Path("upload").write_bytes(data := os.urandom(3 * MIB))
        subprocess.run(["curl", "-sfL", "--noproxy", "*", "-T", "upload", url_of("CREATE", "/curl")], check=True)
        self.assertTrue((SERVED / "curl").read_bytes() == data)

    def test_status_and_listings(self):
        for name in "cab":
            call("PUT", "CREATE", f"/tree/sub/{name}", name.encode() * 10, replication=1)
        (SERVED / "tree/link").symlink_to("sub/a")
        (SERVED / "tree/dangling").symlink_to("nowhere")
        call("PUT", "SETTIMES", "/tree/sub/a", modificationtime=1500, accesstime=2500)
        call("PUT", "SETTIMES", "/tree/sub/a", modificationtime=-1, accesstime=3500)
        call("PUT", "SETPERMISSION", "/tree/sub/a", permission="1640")
        self.assertEqual(call("PUT", "SETOWNER", "/tree/sub/a", owner="root"), DENIED)
        call("PUT", "SETOWNER", "/tree/sub/a", at="127.0.0.1:9871", user="root", group="root")
        status = call("GET", "GETFILESTATUS", "/tree/sub/a")["FileStatus"]
        self.assertEqual(status.pop("fileId"), (SERVED / "tree/sub/a").stat().st_ino)
        times = {"accessTime": 3500, "modificationTime": 1500}
        owners = {"owner": USER, "group": "root", "permission": "1640"}
        rest = {"blockSize": 128 * MIB, "length": 10, "pathSuffix": "", "replication": 1, "type": "FILE"}
        self.assertEqual(status, times | owners | rest)

        def listing(path):
            statuses = call("GET", "LISTSTATUS", path)["FileStatuses"]["FileStatus"]
            return [(each["pathSuffix"], each["type"]) for each in statuses]

        self.assertEqual(listing("/tree"), [("dangling", "SYMLINK"), ("link", "FILE"), ("sub", "DIRECTORY")])
        self.assertEqual(listing("/tree/sub/"), [("a", "FILE"), ("b", "FILE"), ("c", "FILE")])
        self.assertEqual(listing("/tree/sub/a"), [("", "FILE")])
        self.assertEqual(call("PUT", "SETREPLICATION", "/tree/sub/b", replication=3), TRUE)
        self.assertEqual(call("PUT", "SETREPLICATION", "/tree/sub", replication=3), FALSE)
        self.assertEqual(call("PUT", "SETREPLICATION", "/tree/sub/b", replication=2, user=OTHER), DENIED)
        summary = call("GET", "GETCONTENTSUMMARY", "/tree")["ContentSummary"]
        self.assertEqual(
            [summary[each] for each in ("directoryCount", "fileCount", "length", "spaceConsumed")], [2, 5, 30, 50]
        )
        (block,) = call("GET", "GETFILEBLOCKLOCATIONS", "/tree/sub/b")["BlockLocations"]["BlockLocation"]
        self.assertEqual((block["offset"], block["length"], block["hosts"]), (0, 10, ["node0", "node1", "node2"]))
        self.assertEqual(block["topologyPaths"][1], "/rack1/node1")
        call("PUT", "CREATE", "/tree/two", b"x", replication=2)
        self.assertEqual(call("GET", "GETFILESTATUS", "/tree/two")["FileStatus"]["replication"], 2)

    def test_the_summary_comes_from_totals(self):
        def summary(user=USER):
            reply = call("GET", "GETCONTENTSUMMARY", "/counted", user=user)
            keys = ("directoryCount", "fileCount", "length", "spaceConsumed")
            return reply if isinstance(reply, tuple) else [reply["ContentSummary"][each] for each in keys]

        call("PUT", "CREATE", "/counted/closed/a", b"x" * 10, replication=2)
        self.assertEqual(summary(OTHER), [2, 1, 10, 20])
        # A walk fails at this directory, so only the totals can answer.
        call("PUT", "SETPERMISSION", "/counted/closed", permission="0")
        eventually(lambda: summary() == [2, 1, 10, 20])
        self.assertEqual(summary(OTHER), DENIED)
        os.link(SERVED / "counted/closed/a", SERVED / "counted/link")
        eventually(lambda: summary() == DENIED)

    def test_names_change_as_in_hdfs(self):
        self.assertEqual([call("PUT", "MKDIRS", "/names/d/e", permission=700) for _ in range(2)], [TRUE] * 2)
        self.assertEqual([(SERVED / each).stat().st_mode for each in ("names/d", "names/d/e")], [0o40755, 0o40700])
        for name in "fg":
            call("PUT", "CREATE", f"/names/{name}", name.encode())
        self.assertEqual(call("PUT", "MKDIRS", "/names/f"), EXISTS)
        for source, target in ("f", "g"), ("gone", "h"), ("f", "gone/f"), ("d", "d/e"):
            self.assertEqual(call("PUT", "RENAME", f"/names/{source}", destination=f"/names/{target}"), FALSE)
        self.assertEqual(call("PUT", "RENAME", "/names/f", destination="/names/g", renameoptions="OVERWRITE"), b"")
        self.assertEqual(call("PUT", "RENAME", "/names/g", destination="/names/d"), TRUE)
        self.assertEqual((SERVED / "names/d/g").read_bytes(), b"f")
        call("PUT", "CREATE", "/kept/f", b"")
        (SERVED / "names/link").symlink_to("../kept")
        self.assertEqual(call("DELETE", "DELETE", "/names"), (403, "PathIsNotEmptyDirectoryException"))
        (SERVED / "names/d").chmod(0o777)
        self.assertEqual(call("DELETE", "DELETE", "/names/d", recursive="true", user=OTHER), DENIED)
        self.assertTrue((SERVED / "names/d/g").exists())
        self.assertEqual(
            [call("DELETE", "DELETE", each, recursive="true") for each in ("/names", "/names", "/")],
            [TRUE, FALSE, FALSE],
        )
        self.assertEqual(((SERVED / "names").exists(), (SERVED / "kept/f").exists()), (False, True))

    def test_for_whom_it_acts(self):
        def user(**request):
            result = call("GET", "GETHOMEDIRECTORY", "/", **request)
            return result if isinstance(result, tuple) else result["Path"].removeprefix("/user/")

        self.assertEqual([user(), user(user=None), user(doas=OTHER)], [USER, "nobody", OTHER])
        for name in "root", "0", "0x0", "no-such-user", "4294967296":
            self.assertEqual(user(user=name), DENIED)
        self.assertEqual(user(doas="root"), DENIED)
        self.assertEqual(user(headers={"Host": "site.invalid"}), DENIED)
        self.assertEqual(user(headers={"Origin": "http://site.invalid"}), DENIED)
        self.assertEqual([user(at="10.99.0.1:9871", user=each) for each in (USER, "root")], ["nobody"] * 2)
        self.assertEqual([user(at="10.98.0.1:9871", user=each) for each in (USER, "root")], [USER, "root"])
        self.assertEqual(call("PUT", "MKDIRS", "/new", at="127.0.0.1:9873"), DENIED)
        self.assertEqual(call("GET", "CHECKACCESS", "/", fsaction="rwx"), b"")
        self.assertEqual(call("GET", "CHECKACCESS", "/", fsaction="-w-", at="127.0.0.1:9873"), DENIED)

    def test_local_users_are_checked(self):
        def user(uid, query, host="127.0.0.1"):
            status, body = response_on(connect(host, uid=uid), head_of("GET", f"/?op=GETHOMEDIRECTORY&{query}"))
            return json.loads(body)["Path"].removeprefix("/user/") if status == 200 else status

        has_v6 = Path("/proc/net/if_inet6").exists() and Path("/proc/net/if_inet6").read_text()
        for host in ["127.0.0.1", "127.0.0.2", "10.98.0.1"] + (["::1", "::ffff:127.0.0.1"] if has_v6 else []):
            for uid, query, wanted in (
                (2001, "user.name=2001", USER),
                (2001, "", USER),
                (2001, "user.name=2002", 403),
                (2001, "user.name=2001&doas=2002", 403),
                (2001, "user.name=2003&doas=2002", 403),
                (1, "user.name=daemon", "daemon"),
                (2003, "user.name=2003&doas=2002", OTHER),
                (2003, "user.name=2002", OTHER),
                (2003, "doas=root", 403),
                (0, "user.name=2002", OTHER),
                (0, "", "nobody"),
            ):
                self.assertEqual(user(uid, query, host), wanted, (host, uid, query))
        self.assertEqual(user(2001, "user.name=2002", "10.99.0.1"), "nobody")

    def test_a_closed_socket_does_not_count_as_root(self):
        def gateway_has_closed(port):
            return not subprocess.check_output(["ss", "-Htn", f"sport = {CHECKING_PORT} and dport = {port}"])

        with connect(uid=2001) as connection:
            port = connection.getsockname()[1]
            # The request leaves only with the close.
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            connection.sendall(head_of("PUT", f"/closed?op=MKDIRS&user.name={OTHER}"))
        eventually(lambda: gateway_has_closed(port))
        self.assertFalse((SERVED / "closed").exists())

    def test_paused_writers_block_no_request_and_time_out(self):
        call("PUT", "MKDIRS", "/paused")
        writers = [connect(), connect(port=9871), connect(port=9871)]  # that gateway has one thread
        query = f"op=CREATE&data=true&user.name={USER}"
        for number, writer in enumerate(writers):
            head = head_of("PUT", f"/paused/{number}?{query}", "Transfer-Encoding: chunked\r\n")
            writer.sendall(head + b"1\r\na\r\n")
        for writer in reversed(writers[1:]):
            self.assertEqual(response_on(writer, b"1\r\nb\r\n0\r\n\r\n")[0], 201)
        status, body = response_on(writers[0], b"")
        self.assertEqual((status, b"Timed out" in body), (400, True))
        files = {each.name: each.read_text() for each in (SERVED / "paused").iterdir()}
        self.assertEqual(files, {"1": "ab", "2": "ab"})

    def test_a_paused_reader_times_out(self):
        call("PUT", "CREATE", "/unread", bytes(16 * MIB), replication=1)
        response = send("GET", url_of("OPEN", "/unread", at=f"127.0.0.1:{CHECKING_PORT}", data="true"))
        established = ["ss", "-Htn", "state", "established", f"sport = {CHECKING_PORT}"]
        eventually(lambda: not subprocess.check_output(established))
        self.assertRaises(http.client.IncompleteRead, response.read)

    def test_requests_of_hadoops_client(self):
        for name in "b", "a", "é":
            call("PUT", "CREATE", f"/hadoop/{name}", b"12345", replication=1)
        self.assertEqual(response_on(connect(), head_of("GET", "/hadoop/é?op=OPEN&data=true")), (200, b"12345"))
        self.assertIn(b"UTF-8", response_on(connect(), head_of("GET", "/hadoop/??op=OPEN"))[1])
        for accept, wanted in ("*/*", None), ("application/json", "application/json"):
            response = send("GET", url_of("GETFILESTATUS", "/"), headers={"User-Agent": "Java/17", "Accept": accept})
            self.assertEqual(response.headers["Content-Type"], wanted)
        for after, wanted in ("", ["a", "b", "é"]), ("b", ["é"]), ("é", []):
            listing = call("GET", "LISTSTATUS_BATCH", "/hadoop", startAfter=after)["DirectoryListing"]
            names = [each["pathSuffix"] for each in listing["partialListing"]["FileStatuses"]["FileStatus"]]
            self.assertEqual((names, listing["remainingEntries"]), (wanted, 0))
        self.assertEqual(call("GET", "LISTSTATUS_BATCH", "/gone"), MISSING)
        self.assertEqual(call("GET", "GETFILELINKSTATUS", "/hadoop/a")["FileStatus"]["length"], 5)
        self.assertEqual(call("GET", "GETSERVERDEFAULTS", "/")["FsServerDefaults"]["trashInterval"], 0)
        self.assertEqual(call("GET", "GETTRASHROOT", "/hadoop"), {"Path": f"/user/{USER}/.Trash"})
        self.assertEqual(call("GET", "GETQUOTAUSAGE", "/hadoop")["QuotaUsage"]["fileAndDirectoryCount"], 4)
        space = call("GET", "GETSTATUS", "/")["FsStatus"]
        self.assertTrue(0 < space["remaining"] <= space["capacity"] - space["used"], space)
        (block,) = call("GET", "GET_BLOCK_LOCATIONS", "/hadoop/a")["LocatedBlocks"]["locatedBlocks"]
        self.assertEqual(block["block"]["numBytes"], 5)
        self.assertRegex(block["locations"][0]["hostName"], "^node")
        self.assertEqual(call("PUT", "RENAME", "/hadoop/a", destination="/hadoop/b", renameoptions="TO_TRASH"), EXISTS)
        self.assertEqual(call("PUT", "RENAME", "/hadoop/a", destination="/hadoop/c", renameoptions="TO_TRASH"), b"")
        self.assertEqual(call("PUT", "RENAME", "/hadoop/c", destination="/hadoop/d", renameoptions="SWAP"), INVALID)
        self.assertEqual(call("PUT", "CREATE", "/hadoop/no/f", b"", createparent="false"), MISSING)
        self.assertEqual(call("PUT", "CREATE", "/hadoop/b", b"", createflag="CREATE,OVERWRITE"), b"")

    def test_bad_requests_and_paths_that_try_to_leave(self):
        (SERVED.parent / "secret").write_text("outside")
        for number, target in enumerate(["../secret", SERVED.parent / "secret", "/mnt/trainfs/secret", ".."]):
            (SERVED / f"out{number}").symlink_to(target)
        self.assertEqual(
            [call("GET", "OPEN", each) for each in ("/out0", "/out1", "/out2", "/out3/secret")], [MISSING] * 4
        )
        for path in "/../secret", "/%2e%2e/secret", "/a%2f..%2f..%2fsecret", "/a%00b", "/a%zz", "x":
            self.assertEqual(send("GET", f"http://127.0.0.1:9870/webhdfs/v1{path}?op=OPEN").status, 400, path)
        self.assertEqual(call("PUT", "RENAME", "/out0", destination="/../moved"), INVALID)
        self.assertEqual(call("GET", "DELETE", "/out0"), INVALID)
        self.assertEqual(call("PUT", "SETPERMISSION", "/", permission="4755"), INVALID)
        self.assertEqual(call("GET", "GETACLSTATUS", "/"), (400, "UnsupportedOperationException"))
        self.assertEqual(send("GET", "http://127.0.0.1:9870/").status, 404)

    def test_memory_does_not_grow_with_a_file(self):
        def peak():
            lines = Path(f"/proc/{os.environ['GATEWAY_PID']}/status").read_text().splitlines()
            return next(int(line.split()[1]) << 10 for line in lines if line.startswith("VmHWM"))

        piece, count, before = os.urandom(MIB), int(os.environ["MEBIBYTES"]), peak()
        self.assertEqual(call("PUT", "CREATE", "/large", (piece for _ in range(count)), replication=1), b"")
        response = send("GET", url_of("OPEN", "/large", data="true"))
        digests = [hashlib.md5(each).digest() for each in iter(lambda: response.read(MIB), b"")]
        self.assertEqual(digests, [hashlib.md5(piece).digest()] * count)
        self.assertLess(peak() - before, 64 * MIB)


unittest.main()
