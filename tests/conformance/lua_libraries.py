#!/usr/bin/env python3
"""Runs the same keyless scripts on slotwire's Lua environment and on redis-server, and compares the results.

usage: lua_libraries.py LUA_RUN|HOST:PORT [--cases N] [--seed S] [--only NAME]

LUA_RUN is the program that runs the environment without a node. HOST:PORT is a node that accepts EVAL."""
import argparse
import os
import random
import socket
import struct
import subprocess
import sys
import tempfile
import time

from tests.conformance import generate_lua, oracle
from tests.lib.seed import default_seed
from tests.lib.size import test_size

# Runs ARGV[1] and returns its results as text, including the order of table entries unless that depends on addresses.
SCRIPT = r"""
local function show(v, depth)
  if type(v) == 'string' then return #v .. ':' .. v end
  if type(v) == 'number' then return v ~= v and 'nan' or string.format('%.17g', v) end
  if type(v) == 'function' then return 'function' end
  if type(v) ~= 'table' then return tostring(v) end
  if depth > 40 then return '...' end
  local parts, by_address = {}, false
  for key, value in pairs(v) do
    parts[#parts + 1] = show(key, depth + 1) .. '=' .. show(value, depth + 1)
    by_address = by_address or type(key) == 'table'
  end
  if by_address then table.sort(parts) end
  return '{' .. table.concat(parts, ' ') .. '}'
end
local function results(...)
  local parts = {}
  for i = 1, select('#', ...) do parts[i] = show((select(i, ...)), 0) end
  return table.concat(parts, ', ')
end
local f, why = loadstring(ARGV[1], '@user_script')
if not f then return why end
return results(pcall(f))
"""
# Edge cases, one script per line.
EDGES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "lua_edges.txt")
BATCH = 100


class Program:
    def __init__(self, program, directory):
        name = os.path.join(directory, "script.lua")
        with open(name, "w", encoding="ascii") as f:
            f.write(SCRIPT)
        self.process = subprocess.Popen([program, name], stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def run(self, texts):
        out = []
        for text in texts:
            self.process.stdin.write(struct.pack("<I", len(text)) + text)
            self.process.stdin.flush()
            length = self.process.stdout.read(4)
            if len(length) < 4:
                sys.exit(f"ended with {self.process.wait()} in: {text}")
            out.append(self.process.stdout.read(struct.unpack("<I", length)[0]))
        return out

    def close(self):
        self.process.stdin.close()
        if self.process.wait() != 0:
            sys.exit(f"ended with {self.process.returncode}")


class Node:
    def __init__(self, sock):
        self.sock = sock
        self.file = sock.makefile("rb")

    def run(self, texts):
        script = SCRIPT.encode()
        head = b"*4\r\n$4\r\nEVAL\r\n$%d\r\n%s\r\n$1\r\n0\r\n" % (len(script), script)
        self.sock.sendall(b"".join(head + b"$%d\r\n%s\r\n" % (len(text), text) for text in texts))
        return [self.reply() for _ in texts]

    def reply(self):
        line = self.file.readline()
        if not line:
            sys.exit("the connection has ended")
        if line[:1] != b"$":
            return line
        return self.file.read(int(line[1:]) + 2)[:-2]

    def close(self):
        self.sock.close()


class Redis(Node):
    def __init__(self, directory):
        path = os.path.join(directory, "redis.sock")
        self.process = subprocess.Popen(
            ["redis-server", "--port", "0", "--unixsocket", path, "--save", "", "--dir", directory, "--logfile", "log"],
            env={**os.environ, "LC_ALL": "C"})
        sock = socket.socket(socket.AF_UNIX)
        for _ in range(200):
            try:
                sock.connect(path)
                break
            except OSError:
                time.sleep(0.05)
        super().__init__(sock)

    def close(self):
        super().close()
        self.process.terminate()
        self.process.wait()


def open_ours(name, directory):
    host, colon, port = name.rpartition(":")
    return Node(socket.create_connection((host, int(port)), 60)) if colon else Program(name, directory)


def compare(ours, theirs, texts):
    different = 0
    for text, a, b in zip(texts, ours.run(texts), theirs.run(texts)):
        if a != b:
            different += 1
            start = max(0, next((i for i, (x, y) in enumerate(zip(a, b)) if x != y), 0) - 60)
            print(f"{text.decode('latin1')[:2000]}\n  ours:   {a[start:start + 200]}\n  theirs: {b[start:start + 200]}")
    return different


def main():
    arguments = argparse.ArgumentParser()
    arguments.add_argument("ours")
    arguments.add_argument("--cases", type=int, default=test_size(6000, 20000))
    arguments.add_argument("--seed", type=int, default=default_seed())
    arguments.add_argument("--only")
    a = arguments.parse_args()
    generator = generate_lua.Generator(random.Random(a.seed), a.only)
    print(f"seed {a.seed}")
    with tempfile.TemporaryDirectory() as directory:
        theirs = Redis(directory)
        try:
            ours = open_ours(a.ours, directory)
            with open(EDGES, "rb") as f:
                different = compare(ours, theirs, [text for text in f.read().splitlines() if not oracle.omits_script(text.decode("latin1"))])
            for done in range(0, a.cases, BATCH):
                if different > 20:
                    break
                texts = [generator.case().encode("latin1") for _ in range(min(BATCH, a.cases - done))]
                different += compare(ours, theirs, texts)
            ours.close()
        finally:
            theirs.close()
    print(f"{different} differences")
    return different != 0


if __name__ == "__main__":
    sys.exit(main())
