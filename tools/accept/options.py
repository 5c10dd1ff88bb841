"""The command line."""
import argparse
import getpass
import ipaddress
import os
import re
import socket
import ssl
import sys
import threading
from typing import List, NoReturn, Optional

from tools import VERSION
from tools.accept.client import KB, MB, Address

USAGE = """Usage: slotwire-accept HOST[:PORT] [option ...]

Tests a running slotwire node and its NIC from another machine: data integrity
at all sizes and on every lcore, IPv4 and IPv6, wake-up from idle, a burst of
connections, and the node's drop counters and driver fallbacks. It prints PASS,
FAIL or SKIP for each check, and writes a report to attach to an issue. The
report contains no passwords or data.

The test writes only keys of its own, which have a TTL, and deletes them. If the
node cannot store them, or might evict other keys, the test uses ECHO instead.
This file needs only Python 3.6 or later; copy it to any Linux machine.

The exit code is 0 if no check failed, 1 if one did, 2 if the node could not be
tested, and 3 after a signal.

  --report FILE         Where to write the report; - is standard output. The
                        default is slotwire-accept-TIME.txt.
  --second-address IP   The node's address in the other IP family. The default
                        is the one that the node reports.
  --user NAME           The ACL user.
  --pass-file FILE      Read the password from the first line of this file. The
                        default is $SLOTWIRE_PASSWORD or $REDISCLI_AUTH.
  --askpass             Prompt for the password.
  --tls                 Connect with TLS. The next five options imply it.
  --cacert FILE         The trusted CAs (default: the system's).
  --cert FILE           The client certificate.
  --key FILE            Its private key (default: the --cert file).
  --sni NAME            The name in the node's certificate (default: HOST).
  --any-name            Accept any certificate that a trusted CA has signed.
  --prefix TEXT         The prefix of the keys (default slotwire-accept:).
  --max-size BYTES      The largest value (default 4194305).
  --wake-limit MS       The tolerated delay after an idle period (default 15).
  --timeout SECONDS     The limit for a wait without progress (default 10). The
                        whole test takes at most 25 times as long.
  -h, --help            Print this text.
  --version             Print the version.

Examples:
  slotwire-accept 192.0.2.10
  slotwire-accept [2001:db8::10]:6380 --cacert ca.crt --user lab --askpass
"""


def fail_usage(message: str) -> NoReturn:
    print(f"slotwire-accept: {message}", file=sys.stderr)
    sys.exit(2)


def parse_options() -> argparse.Namespace:
    if {"-h", "--help"} & set(sys.argv):
        print(USAGE, end="")
        sys.exit(0)
    parser = argparse.ArgumentParser("slotwire-accept", "%(prog)s HOST[:PORT] [option ...]", allow_abbrev=False)
    parser.add_argument("target", metavar="HOST[:PORT]")
    parser.add_argument("--version", action="version", version=f"slotwire-accept {VERSION}")
    for name in "report", "user", "pass-file", "cacert", "cert", "key", "sni":
        parser.add_argument("--" + name)
    for name in "askpass", "tls", "any-name":
        parser.add_argument("--" + name, action="store_true")
    parser.add_argument("--second-address", type=lambda text: str(ipaddress.ip_address(text)))
    parser.add_argument("--prefix", default="slotwire-accept:")
    parser.add_argument("--max-size", type=int, default=4 * MB + 1)
    parser.add_argument("--wake-limit", type=float, default=15)
    parser.add_argument("--timeout", type=float, default=10)
    options = parser.parse_args()
    if not (0.1 <= options.timeout <= 3600 and options.wake_limit > 0 and KB <= options.max_size <= 512 * MB):
        fail_usage("--timeout must be 0.1 to 3600, --wake-limit positive, and --max-size 1024 to 536870912")
    target = re.fullmatch(r"\[(.+)\](?::(\d+))?|([^:\[\]]+)(?::(\d+))?|([^\[\]]*:[^\[\]]*:[^\[\]]*)", options.target)
    options.port = int(target.group(2) or target.group(4) or 6379) if target else 0
    if not target or not 0 < options.port < 65536:
        fail_usage(f"'{options.target}' is not HOST, HOST:PORT or [IPV6-ADDRESS]:PORT")
    options.host = target.group(1) or target.group(3) or target.group(5)
    try:
        options.password, options.context = read_password(options), tls_context(options)
    except (OSError, EOFError) as error:
        fail_usage(f"cannot read the password or the TLS files: {error}")
    return options


def read_password(options: argparse.Namespace) -> bytes:
    if options.askpass:
        return os.fsencode(getpass.getpass())
    if options.pass_file:
        with open(options.pass_file, "rb") as file:
            return re.sub(b"^\xef\xbb\xbf", b"", file.readline(64 * KB)).rstrip(b"\r\n")
    return os.environb.get(b"SLOTWIRE_PASSWORD") or os.environb.get(b"REDISCLI_AUTH") or b""


def tls_context(options: argparse.Namespace) -> Optional[ssl.SSLContext]:
    if not (options.tls or options.cacert or options.cert or options.key or options.sni or options.any_name):
        return None
    if options.key and not options.cert:
        fail_usage("--key requires --cert")
    context = ssl.create_default_context(cafile=options.cacert)
    context.check_hostname = not options.any_name
    if options.cert:
        context.load_cert_chain(options.cert, options.key)
    return context


def resolve(options: argparse.Namespace) -> Address:
    """Returns one address of HOST, for the whole test: the others may be those of other nodes."""
    found: List[str] = []

    def look_up() -> None:
        try:
            found.extend(str(entry[4][0]) for entry in socket.getaddrinfo(options.host, None, type=socket.SOCK_STREAM))
        except (OSError, UnicodeError):
            pass
    thread = threading.Thread(target=look_up, daemon=True)  # the resolver has no timeout parameter
    thread.start()
    thread.join(options.timeout)
    if not found:
        fail_usage(f"cannot resolve '{options.host}'; give the node's IP address")
    ip = ipaddress.ip_address(found[0].split("%")[0])
    ip = getattr(ip, "ipv4_mapped", None) or ip
    if ip.is_loopback or ip.is_unspecified:
        fail_usage("the loopback bypasses the node's NIC; give the address in its ip directive, from another machine")
    return Address(options.host if "%" in options.host else str(ip), options.port)
