#!/usr/bin/env python3
"""The node truncates only what a crash can leave, and keeps a copy. It changes no file of an AOF that it refuses.

Runs in a lab with one node. Arguments select scenarios."""
import os
import pathlib
import random
import shutil
import subprocess

from tests.lib.aof_node import FOLDER, LAB, NODE, connect, lab, rewrite, rewritten
from tests.lib.cases import selected
from tests.lib.cluster import end_with, expect
from tests.lib.resp import encode
from tests.lib.seed import default_seed
from tests.lib.size import test_size

DIRECTORY = pathlib.Path(NODE)
MANIFEST, SINGLE = "appendonlydir/appendonly.aof.manifest", "appendonly.aof"
BASE, INCR, TAIL = ("appendonlydir/appendonly.aof." + name for name in ("%d.base.aof", "%d.incr.aof", "tail-%d"))
KEPT_MAX = 16
SET = encode(("SET", "a", "1"))
# Each unit is applied entirely or not at all, and adds this many keys.
UNITS = [(SET, 1), (b"#TS:17\r\n", 0),
         (encode(("MULTI",)) + encode(("SET", "b", "\r\n*1\r\n")) + encode(("EXEC",)), 1), (encode(("INCR", "c")), 1)]
WHOLE = b"".join(unit for unit, _ in UNITS)


def listing(base, *increments):
    lines = ["file appendonly.aof.%d.base.aof seq %d type b\n" % (base, base)] if base else []
    lines += ["file appendonly.aof.%d.incr.aof seq %d type i\n" % (seq, seq) for seq in increments]
    return "".join(lines).encode()


def one_increment(data):
    return {MANIFEST: listing(None, 1), INCR % 1: data}


def files():
    paths = [*DIRECTORY.glob("appendonlydir/*"), *DIRECTORY.glob("appendonly.aof*")]
    return {str(path.relative_to(DIRECTORY)): path.read_bytes() for path in paths if path.suffix not in (".lock", ".covers")}


def install(given):
    shutil.rmtree(FOLDER, ignore_errors=True)
    for name in files():
        (DIRECTORY / name).unlink()
    os.mkdir(FOLDER)
    for name, data in given.items():
        (DIRECTORY / name).write_bytes(data)


def start():
    """Starts and kills the node. Returns its number of keys, or None if it has refused to start."""
    if subprocess.run([LAB, "node", "1", "start"], check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT).returncode:
        return None
    keys = connect().call("DBSIZE")
    lab("kill")
    return keys


def expect_logged(text):
    last_lines = (DIRECTORY / "slotwire.log").read_text(errors="replace")[-4000:]
    expect("%r in %s" % (text, last_lines), text in last_lines, True)


def expect_refused(given):
    install(given)
    expect("the start from %r" % given, start(), None)
    expect("the files", files(), given)


def prefixes():
    done, keys = b"", 0
    for unit, added in UNITS:
        for length in range(1, len(unit)):
            tail = unit[:length] + bytes(length % 3 * 50)
            install(one_increment(done + tail))
            expect("the keys with the tail %r" % tail, start(), keys)
            expect("the copy", files()[TAIL % 1], tail)
            expect("the file", files()[INCR % 1].removesuffix(encode(("SELECT", 0))), done)
        done, keys = done + unit, keys + added


def conversions():
    for data in (WHOLE.replace(b"\r\n", b"\r"), WHOLE.replace(b"\n", b"\r\n"), b"\xef\xbb\xbf" + WHOLE,
                 WHOLE.decode().encode("utf-16"), WHOLE + b"\x1a", WHOLE + bytes(9) + b"value", b"not an AOF",
                 WHOLE.replace(b"EXEC", b"#XEC"), WHOLE.replace(b"$4\r\nEXEC", b"$400\r\nEXEC"),
                 WHOLE.replace(b"\r\n", b"\n")):
        expect_refused({SINGLE: data})
        expect_refused(one_increment(data))
    expect_logged("LF without CR at offset 2")


def corruptions():
    """Whether the node starts or not, every byte remains in some file."""
    seed = default_seed()
    print("seed", seed, flush=True)
    rng, outcomes = random.Random(seed), set()
    for _ in range(test_size(40, 1000)):
        at = rng.randrange(len(WHOLE))
        data = WHOLE[:at] + bytes(rng.choices(b"\0\r\n*$#09x\xff", k=rng.randrange(4))) + WHOLE[at + rng.randrange(4):]
        install(one_increment(data))
        if start() is None:
            outcomes.add("refused")
            expect("the files", files(), one_increment(data))
            continue
        found = files()
        loaded = found[INCR % 1].removesuffix(encode(("SELECT", 0)))
        expect("the file and its tail", (loaded + found.get(TAIL % 1, b"")).rstrip(b"\0"), data.rstrip(b"\0"))
    expect("the outcomes", outcomes, {"refused"})


def bounded_copies():
    earlier = {TAIL % number: b"x" * (1 if number == 7 else 9) for number in range(1, KEPT_MAX)}
    install({**earlier, **one_increment(SET + SET[:5])})
    expect("the keys", start(), 1)
    (DIRECTORY / (INCR % 1)).write_bytes(SET + SET[:6])
    expect("the keys", start(), 1)
    expect_logged("tail-7 was overwritten")
    expect("the copies", {name: data for name, data in files().items() if "tail" in name},
           {**earlier, TAIL % KEPT_MAX: SET[:5], TAIL % 7: SET[:6]})


def full_disk():
    install(one_increment(SET + encode(("SET", "b", "v" * 300000))[:-9]))
    lab("fill_disk")
    keys = start()
    lab("free_disk")
    expect("the keys", keys, 1)
    expect_logged("Cannot keep a copy of the end of appendonly.aof.1.incr.aof: No space left on device")
    expect("the files", sorted(files()), [INCR % 1, MANIFEST])


def wrong_manifests():
    older = {BASE % 1: SET, INCR % 1: WHOLE}
    history = b"file appendonly.aof.1.incr.aof seq 1 type h\n"
    expect_refused({**older, MANIFEST: listing(2, 2) + history})
    expect_refused({**older, MANIFEST: listing(2, 2), BASE % 2: b"damaged\r\n", INCR % 2: b""})
    install({**older, MANIFEST: listing(2, 2) + history, BASE % 2: SET, INCR % 2: b""})
    expect("the keys", start(), 1)
    expect("the replaced files", older.keys() & files().keys(), set())
    expect("they are kept, because they may be a backup", unlisted_files(), sorted(older.values()))
    for manifest, unlisted in (listing(1), [WHOLE]), (listing(1) + history, [WHOLE]), (listing(None, 2), [SET, WHOLE]):
        install({**older, MANIFEST: manifest, INCR % 2: b""})
        expect("the start", start() is not None, True)
        expect("the unlisted files", unlisted_files(), sorted(unlisted))


def unlisted_files():
    return sorted(data for name, data in files().items() if ".unlisted-" in name)


def newer_base():
    """An outdated manifest does not list the newest base, whose name the next rewrite uses."""
    install({MANIFEST: listing(1, 1), BASE % 1: SET, INCR % 1: b"", "appendonlydir/appendonly.aof.2.base.rdb": b"newer"})
    lab("start")
    rewritten(connect())
    rewrite(connect())
    lab("kill")
    expect("the unlisted files", unlisted_files(), [b"newer"])


def imports():
    expect_refused({SINGLE: b"REDIS0009\xfe"})
    install({SINGLE: WHOLE, SINGLE + ".taken": b"second", SINGLE + ".taken-1": b"first"})
    expect("the keys", start(), 3)
    expect("the originals", [files()[SINGLE + ".taken" + suffix] for suffix in ("-1", "-2", "")], [b"first", b"second", WHOLE])


def main():
    lab("kill")
    with open(DIRECTORY / "slotwire.conf", "a", encoding="ascii") as file:
        file.write("appendonly yes\n")
    for scenario in selected([prefixes, conversions, corruptions, bounded_copies, full_disk, wrong_manifests, newer_base, imports]):
        print(scenario.__name__, flush=True)
        scenario()
    install({})
    lab("start")


end_with(main)
