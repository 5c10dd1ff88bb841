#!/usr/bin/env python3
"""embed.py HTML CSS JS OUTPUT: writes a C file with the status page, and with a Content-Security-Policy that admits
only its own style and script. http_status_page.h declares both."""
import base64
import hashlib
import json
import pathlib
import sys


def digest(text: bytes) -> str:
    return "'sha256-%s'" % base64.b64encode(hashlib.sha256(text).digest()).decode()


def main() -> None:
    html, style, script = (pathlib.Path(name).read_bytes() for name in sys.argv[1:4])
    page = html.replace(b"<style>", b"<style>" + style).replace(b"<script>", b"<script>" + script)
    policy = ["default-src 'none'", "style-src " + digest(style), "script-src " + digest(script), "connect-src 'self'",
              "img-src data:", "base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'",
              "require-trusted-types-for 'script'"]
    headers = "Content-Security-Policy: %s\r\nReferrer-Policy: no-referrer\r\n" % "; ".join(policy)
    pathlib.Path(sys.argv[4]).write_text(
        '#include "http_status_page.h"\n'
        "const char status_page_headers[] = %s;\n"
        "const unsigned char status_page[] = {%s};\n"
        "const size_t status_page_len = sizeof(status_page);\n" % (json.dumps(headers), ",".join(map(str, page))))


main()
