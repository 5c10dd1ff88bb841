"""Loads library.c, and declares its functions and those of os/os.h."""
import ctypes
import os
from ctypes import c_bool, c_char_p, c_int, c_int64, c_size_t, c_ssize_t, c_uint64, c_void_p

DIRECTORY = os.environ["SLOTWIRE_NODESIM"]
STATUS_RUNNING = -1

# The nodes find their system calls among the global symbols.
c = ctypes.PyDLL(os.path.join(DIRECTORY, "lab.so"), ctypes.RTLD_GLOBAL, use_errno=True)
now_ns, trace_hash, packets_dropped = (c_uint64.in_dll(c, name) for name in ("now_ns", "trace_hash", "packets_dropped"))


class Entry(ctypes.Structure):
    _fields_ = [("path", c_char_p), ("data", c_void_p), ("inode", c_uint64), ("len", c_uint64), ("modified_ns", c_int64),
                ("changed_ns", c_int64), ("is_directory", c_bool)]


# Any other function takes and returns only int, or takes bytes as a pointer.
for name, result, *arguments in (
        ("os_advance", None, c_uint64), ("os_read", c_ssize_t, c_int, c_void_p, c_size_t),
        ("os_write", c_ssize_t, c_int, c_char_p, c_size_t), ("process_status", c_int, c_void_p),
        ("process_kill", None, c_void_p), ("process_terminate", None, c_void_p), ("process_resume", None, c_void_p),
        ("process_pause", None, c_void_p, c_uint64), ("lab_begin", None, c_uint64, c_int), ("lab_wall_ns", c_int64),
        ("lab_start", c_void_p, c_int, c_char_p, c_void_p, c_void_p), ("lab_pid", c_int, c_void_p),
        ("lab_commands", c_char_p, c_size_t), ("lab_allocations", c_void_p, c_int), ("lab_file_get", c_bool, c_int, c_int, c_void_p)):
    getattr(c, name).restype, getattr(c, name).argtypes = result, arguments


def strings(words):
    """Returns an array that ends with NULL."""
    return (c_char_p * (len(words) + 1))(*map(os.fsencode, words))
