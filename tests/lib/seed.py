"""The seed of random tests that are run without --seed."""
import os


def default_seed():
    """Returns SLOTWIRE_SEED, which makes a whole run repeatable, or a random seed if that is empty or unset."""
    return int(os.environ.get("SLOTWIRE_SEED") or int.from_bytes(os.urandom(4), "big"))
