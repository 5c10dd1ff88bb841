#!/usr/bin/env python3
"""Tests cases.py."""
import unittest
from unittest import mock

from tests.lib.cases import selected, variant


def first():
    pass


def second():
    pass


class Cases(unittest.TestCase):
    def test_no_name_selects_all(self):
        self.assertEqual(selected((first, second), []), [first, second])

    def test_cases_keep_their_order_and_repetitions(self):
        self.assertEqual(selected([first, second, "third", first], ["third", "first"]), [first, "third", first])

    def test_one_unknown_argument_fails(self):
        with mock.patch("sys.argv", ["test.py", "first", "renamed"]), self.assertRaisesRegex(SystemExit, "renamed.*first second"):
            selected([first, second])

    def test_variant(self):
        self.assertIsNone(variant([], "redis", "valkey"))
        self.assertEqual(variant(["valkey"], "redis", "valkey"), "valkey")
        for names in ["valky"], ["redis", "valkey"]:
            with self.assertRaises(SystemExit):
                variant(names, "redis", "valkey")


unittest.main()
