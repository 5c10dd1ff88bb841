"""Shows each node's simulated disk as the real directory LAB_DIR/node-I. The directory is updated when the test is about
to access it, and the test's changes go to the disk before the nodes run again."""
import contextlib
import ctypes
import itertools
import os
import re
import sys
from dataclasses import dataclass

from tests.nodesim.lab.library import Entry, c

LAB = os.environ["LAB_DIR"]
LOG = "/slotwire.log"  # the node's standard output, which is not on its disk
TOOL_HOST = 11  # HOSTS_MAX - 1
NODE_PATH = re.compile(re.escape(LAB) + r"/node-(\d+)")
EVENTS = {"open", "os.listdir", "os.scandir", "os.mkdir", "os.remove", "os.rename", "os.rmdir", "os.truncate", "os.chown"}

mirrors = {}  # by the node's number
shown = {}  # those that the test has accessed since the nodes last ran
known_times = set()


@dataclass
class Copy:
    fd: int  # keeps the number of the real inode from being reused
    inode: int = 0
    simulated: tuple = ()
    real: tuple = ()


def version(status):
    return status.st_mtime_ns, status.st_ctime_ns, status.st_size


def entries_of(host):
    entries = itertools.takewhile(lambda pair: c.lab_file_get(host, pair[0], ctypes.byref(pair[1])),
                                  ((index, Entry()) for index in itertools.count()))
    return {os.fsdecode(entry.path): entry for _, entry in entries if entry.path != b"/"}


def tool_files():
    """Returns {path: content} for the files that "slotwire cluster" has written."""
    return {path: ctypes.string_at(entry.data, entry.len) for path, entry in entries_of(TOOL_HOST).items()
            if not entry.is_directory}


def copy_to_tool_host(directory, path):
    """Gives "slotwire cluster" the files of a real directory under this path."""
    c.lab_file_put(TOOL_HOST, ctypes.byref(Entry(os.fsencode(path), is_directory=True, modified_ns=c.lab_wall_ns())))
    for file in sorted(directory.iterdir()):
        data = file.read_bytes()
        entry = Entry(os.fsencode(path + "/" + file.name), ctypes.cast(data, ctypes.c_void_p), len=len(data),
                      modified_ns=c.lab_wall_ns())
        c.lab_file_put(TOOL_HOST, ctypes.byref(entry))


class Mirror:
    def __init__(self, number):
        self.host, self.root, self.copies = number - 1, "%s/node-%d" % (LAB, number), {}
        os.mkdir(self.root)
        mirrors[number] = self

    def entries(self):
        return entries_of(self.host)

    def show(self):
        entries = self.entries()
        for path in sorted(self.copies, reverse=True):
            if path not in entries or entries[path].inode != self.copies[path].inode:
                (os.rmdir if os.path.isdir(self.root + path) else os.remove)(self.root + path)
                os.close(self.copies.pop(path).fd)
        for path, entry in sorted(entries.items()):
            if path not in self.copies or self.copies[path].simulated != (entry.changed_ns, entry.len):
                self.write(path, entry)

    def write(self, path, entry):
        if entry.is_directory:
            os.makedirs(self.root + path, exist_ok=True)
        else:
            with open(self.root + path, "wb") as file:
                file.write(ctypes.string_at(entry.data, entry.len))
            os.utime(self.root + path, ns=(entry.modified_ns,) * 2)
            known_times.add(entry.modified_ns)
        fd = self.copies[path].fd if path in self.copies else os.open(self.root + path, os.O_RDONLY)
        self.copies[path] = Copy(fd, entry.inode, (entry.changed_ns, entry.len), version(os.fstat(fd)))

    def store(self):
        found = {os.path.join(directory, name)[len(self.root):]: os.stat(os.path.join(directory, name))
                 for directory, directories, names in os.walk(self.root) for name in directories + names}
        for path in sorted(self.copies, reverse=True):
            if path not in found or found[path].st_ino != os.fstat(self.copies[path].fd).st_ino:
                c.lab_file_remove(self.host, os.fsencode(path))
                os.close(self.copies.pop(path).fd)
        for path in sorted(found.keys() - {LOG}):
            is_directory = os.path.isdir(self.root + path)
            if path not in self.copies or not is_directory and self.copies[path].real != version(found[path]):
                self.read(path, is_directory, found[path].st_mtime_ns)

    def read(self, path, is_directory, modified_ns):
        """A copy that has preserved a simulated time keeps it. A real time becomes the simulated present."""
        with contextlib.nullcontext() if is_directory else open(self.root + path, "rb") as file:
            data = file.read() if file else b""
        entry = Entry(os.fsencode(path), ctypes.cast(data, ctypes.c_void_p), len=len(data), is_directory=is_directory,
                      modified_ns=modified_ns if modified_ns in known_times else c.lab_wall_ns())
        c.lab_file_put(self.host, ctypes.byref(entry))
        self.write(path, self.entries()[path])


def show(number):
    if number in mirrors and number not in shown:
        shown[number] = mirrors[number]
        mirrors[number].show()


def store():
    for mirror in shown.values():
        mirror.store()
    shown.clear()


def before_access(*paths):
    for path in map(str, paths):
        if (match := NODE_PATH.match(path)) and not path.endswith(LOG):
            show(int(match[1]))


def install():
    sys.addaudithook(lambda event, arguments: event in EVENTS and before_access(*arguments[:2]))
    for name in "stat", "lstat":  # they raise no audit event
        setattr(os, name, lambda path, *, real=getattr(os, name), **options: before_access(path) or real(path, **options))
