#!/usr/bin/env python3
"""Tests the trace reader and the reference simulations of the hit ratio benchmark."""
import lzma
import os
import struct
import tempfile
import unittest

from bench.memory.hit_ratio import models, traces

KEYS = [1, 0xffffffff, 7] * 500
PLAIN = struct.pack(f">{len(KEYS)}I", *KEYS)


def read(name: str, content: bytes, most: int = len(KEYS)) -> list[int]:
    with tempfile.TemporaryDirectory() as directory:
        path = os.path.join(directory, name)
        with open(path, "wb") as f:
            f.write(content)
        return traces.read(path, most)


class Traces(unittest.TestCase):
    def test_plain_and_compressed(self) -> None:
        self.assertEqual(read("a", PLAIN), KEYS)
        self.assertEqual(read("a", lzma.compress(PLAIN)), KEYS)
        self.assertEqual(read("a.xz", lzma.compress(PLAIN), 2), KEYS[:2])

    def test_damage_is_reported_even_after_the_keys_that_are_used(self) -> None:
        for name, content, cause in (("a", b"", "no accesses"), ("a", PLAIN[:-1], "not a multiple of 4"),
                                     ("a.xz", PLAIN, "Cannot decompress"),
                                     ("a.xz", lzma.compress(PLAIN)[:-9], "Cannot decompress")):
            with self.assertRaisesRegex(traces.BadTrace, cause):
                read(name, content, 1)

    def test_a_directory_is_refused(self) -> None:
        with self.assertRaisesRegex(traces.BadTrace, "Is a directory"):
            traces.read(os.path.dirname(os.path.abspath(__file__)), 1)


class Models(unittest.TestCase):
    def test_a_hit_renews_a_key_under_lru(self) -> None:
        self.assertEqual(models.lru([1, 2, 1, 3, 1, 2], 2), 2 / 6)

    def test_a_used_key_survives_a_scan_under_s3fifo(self) -> None:
        trace = [0, 0, *range(1, 98), 0]
        self.assertEqual((models.s3fifo(trace, 10), models.lru(trace, 10)), (0.02, 0.01))

    def test_a_ghost_enters_the_main_queue(self) -> None:
        self.assertEqual(models.s3fifo([*range(11), 0, *range(11, 98), 0], 10), 0.01)


unittest.main()
