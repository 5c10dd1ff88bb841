"""Selects a test's cases by name. A name that matches no case fails the test, which would otherwise pass without running
anything after a case has been renamed."""
import sys


def name_of(case):
    return case if isinstance(case, str) else case.__name__


def selected(cases, names=None):
    """Returns the named cases, or all if there are no names, in their own order. A case is a function or a string. The
    names are by default the program's arguments."""
    names = sys.argv[1:] if names is None else names
    known = [name_of(case) for case in cases]
    if unknown := [name for name in names if name not in known]:
        sys.exit("FAIL: no case is named %s; the cases are: %s" % (" or ".join(unknown), " ".join(dict.fromkeys(known))))
    return [case for case in cases if not names or name_of(case) in names]


def variant(names, *known):
    """Returns the variant of a test that an optional argument names, or None."""
    if len(names) > 1:
        sys.exit("FAIL: name only one of these variants: %s" % " ".join(known))
    return selected(known, names)[0] if names else None
