"""Compares two servers' replies to the same requests. A reply must be equal, except in what its command leaves open:
an order, a random choice, a cursor, the time, or a description of the server."""
import re
from collections.abc import Callable
from typing import Any

from tests.lib.resp import Error, Status

Request = list[bytes]
GENERATED_ID = re.compile(rb"\d{13}-\d+")  # a stream ID that holds the time in milliseconds
QUOTE_LENGTH = 100
XPENDING_SUMMARY_WORDS = 3  # the longer form lists entries


def leaves(reply: Any, change: Callable[[Any], Any]) -> Any:
    return [leaves(element, change) for element in reply] if isinstance(reply, list) else change(reply)


def kind(reply: Any) -> str:
    return type(reply).__name__


def shape(reply: Any) -> Any:
    return leaves(reply, kind)


def unordered(reply: Any) -> Any:
    return sorted(reply, key=repr) if isinstance(reply, list) else reply


def unordered_pairs(reply: Any) -> Any:
    if not isinstance(reply, list):
        return reply
    return unordered([reply[i:i + 2] for i in range(0, len(reply), 2)])


def without_durations(reply: Any) -> Any:
    """Negative numbers are codes, such as that for a missing key."""
    return leaves(reply, lambda leaf: "duration" if isinstance(leaf, int) and leaf >= 0 else leaf)


def scan_page(reply: Any) -> Any:
    return list(map(kind, reply)) if isinstance(reply, list) else reply


OPEN_PARTS: dict[str, Callable[[Any], Any]] = {
    **dict.fromkeys(("smembers", "sunion", "sinter", "sdiff", "hkeys", "hvals", "keys"), unordered),
    **dict.fromkeys(("hgetall", "config get"), unordered_pairs),
    **dict.fromkeys(("srandmember", "zrandmember", "hrandfield", "spop", "randomkey", "time"), shape),
    **dict.fromkeys(("ttl", "pttl", "httl", "hpttl", "expiretime", "pexpiretime", "hexpiretime", "hpexpiretime"), without_durations),
    **dict.fromkeys(("info", "hello", "client info", "client list", "client id", "command", "memory", "object", "slowlog",
                     "latency", "xinfo", "dump"), kind),
}
SCANS = "scan", "hscan", "sscan", "zscan"


def exact(leaf: Any) -> Any:
    """Distinguishes the types of strings. Clients match only the code of an error."""
    if isinstance(leaf, Error):
        return "-" + leaf.partition(b" ")[0].decode(errors="replace")
    if isinstance(leaf, Status):
        return "+" + leaf.decode(errors="replace")
    if isinstance(leaf, bytes) and GENERATED_ID.fullmatch(leaf):
        return "generated ID"
    return leaf


def comparable(request: Request, reply: Any) -> Any:
    """Returns the part of the reply that the request determines."""
    if isinstance(reply, Error) or reply == b"QUEUED":
        return exact(reply)
    words = [word.decode(errors="replace").lower() for word in request]
    name = words[0]
    if name in SCANS:
        return scan_page(reply)
    if name == "xtrim" and "~" in words:
        return kind(reply)
    has_idle_times = (name == "xreadgroup" and "claim" in words) or (name == "xpending" and len(words) > XPENDING_SUMMARY_WORDS)
    if has_idle_times:
        return without_durations(leaves(reply, exact))
    reduce = OPEN_PARTS.get(" ".join(words[:2])) or OPEN_PARTS.get(name)
    return reduce(leaves(reply, exact)) if reduce else leaves(reply, exact)


def whole_scan(request: Request, reply: Any) -> Any:
    """Returns the elements if the reply covers the collection from the first cursor to the last, or else None."""
    name = request[0].decode(errors="replace").lower()
    if name not in SCANS or not isinstance(reply, list) or reply[0] != b"0" or request[1 if name == "scan" else 2] != b"0":
        return None
    has_pairs = name in ("hscan", "zscan") and request[-1].lower() != b"novalues"
    return unordered_pairs(reply[1]) if has_pairs else unordered(reply[1])


def comparable_pair(request: Request, own: Any, other: Any) -> tuple[Any, Any]:
    scans = whole_scan(request, own), whole_scan(request, other)
    return scans if None not in scans else (comparable(request, own), comparable(request, other))


def innermost_difference(own: Any, other: Any) -> tuple[Any, Any]:
    if isinstance(own, list) and isinstance(other, list):
        if len(own) != len(other):
            return f"{len(own)} elements", f"{len(other)} elements"
        return innermost_difference(*next(pair for pair in zip(own, other) if pair[0] != pair[1]))
    return own, other


def difference(requests: list[Request], own: list[Any], other: list[Any]) -> str:
    """Describes the first difference between two servers' replies. Returns "" if there is none."""
    for request, *replies in zip(requests, own, other, strict=True):
        first, second = comparable_pair(request, *replies)
        if first != second:
            first, second = (repr(part)[:QUOTE_LENGTH] for part in innermost_difference(first, second))
            return f"{request[0].decode(errors='replace').upper()} returns {second}, and {first} on slotwire"
    return ""
