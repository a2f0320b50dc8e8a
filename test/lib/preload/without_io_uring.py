"""without_io_uring.py COMMAND...: runs it as under a seccomp filter of a container that refuses io_uring_setup(2).

$REFUSED_SYSCALL can give the number of another call to refuse instead.
"""
import ctypes
import errno
import os
import struct
import sys

PR_SET_NO_NEW_PRIVS, PR_SET_SECCOMP, SECCOMP_MODE_FILTER = 38, 22, 2
IO_URING_SETUP = 425  # on every architecture
REFUSED = int(os.environ.get("REFUSED_SYSCALL", IO_URING_SETUP))
LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
ALLOW, REFUSE = 0x7fff0000, 0x00050000 | errno.EPERM

program = b"".join(struct.pack("HBBI", *each) for each in [
    (LOAD, 0, 0, 0), (JUMP_IF_EQUAL, 0, 1, REFUSED), (RETURN, 0, 0, REFUSE), (RETURN, 0, 0, ALLOW)])
code = ctypes.create_string_buffer(program, len(program))
filter = ctypes.create_string_buffer(struct.pack("HxxxxxxP", len(program) // 8, ctypes.addressof(code)))
libc = ctypes.CDLL(None, use_errno=True)
if libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) or libc.prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, filter, 0, 0):
    sys.exit(f"seccomp: {os.strerror(ctypes.get_errno())}")
os.execvp(sys.argv[1], sys.argv[1:])
