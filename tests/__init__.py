"""The tests that span modules. docs/internals/testing.md describes them."""
