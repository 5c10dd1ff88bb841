"""Tests of the Debian package and of upgrades."""
