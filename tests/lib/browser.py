"""Headless Chromium with one tab, controlled through the DevTools protocol on a pipe. Start it only inside a lab."""
import base64
import json
import os
import signal
import subprocess

from tests.lib.cluster import Failed


class Browser:
    """A context manager. `events` collects the protocol's events that have arrived before the latest reply."""

    def __init__(self, directory):
        self.events, self.session, self.calls, self.buffer = [], None, 0, b""
        options = ["--headless", "--remote-debugging-pipe", "--user-data-dir=%s/chromium" % directory,
                   "--no-sandbox",  # the sandbox does not start as root
                   "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run", "--hide-scrollbars",
                   "--disable-background-networking", "--disable-component-update", "--disable-extensions",
                   "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 10.77.0.*"]
        environment = {"PATH": os.environ["PATH"], "HOME": directory, "TMPDIR": directory,
                       "DBUS_SESSION_BUS_ADDRESS": "disabled:", "DBUS_SYSTEM_BUS_ADDRESS": "disabled:"}
        with open(os.path.join(directory, "chromium.log"), "w") as log:
            # Chromium reads commands from descriptor 3 and replies on descriptor 4.
            self.process = subprocess.Popen(["sh", "-c", 'exec chromium "$@" 3<&0 4>&1 </dev/null >&2', "sh", *options],
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, env=environment,
                                            start_new_session=True)

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def _receive(self):
        while b"\0" not in self.buffer:
            data = self.process.stdout.read1()
            if not data:
                raise Failed("Chromium has exited; see chromium.log")
            self.buffer += data
        message, self.buffer = self.buffer.split(b"\0", 1)
        return json.loads(message)

    def call(self, method, **parameters):
        self.calls += 1
        request = {"id": self.calls, "method": method, "params": parameters}
        if self.session:
            request["sessionId"] = self.session
        self.process.stdin.write(json.dumps(request).encode() + b"\0")
        self.process.stdin.flush()
        while (message := self._receive()).get("id") != self.calls:
            self.events.append(message)
        if "error" in message:
            raise Failed("%s: %s" % (method, message["error"]))
        return message["result"]

    def open(self, url):
        if not self.session:
            tab = self.call("Target.createTarget", url="about:blank")["targetId"]
            self.session = self.call("Target.attachToTarget", targetId=tab, flatten=True)["sessionId"]
            for domain in "Runtime", "Log", "Network":
                self.call(domain + ".enable")
        result = self.call("Page.navigate", url=url)
        if "errorText" in result:
            raise Failed("%s: %s" % (url, result["errorText"]))

    def evaluate(self, expression):
        result = self.call("Runtime.evaluate", expression=expression, returnByValue=True)
        if "exceptionDetails" in result:
            raise Failed("%s: %s" % (expression, result["result"].get("description")))
        return result["result"].get("value")

    def texts(self, selector):
        """Returns the rendered text of each visible element that matches, with single spaces."""
        script = "[...document.querySelectorAll(%s)].filter(e => e.offsetParent).map(e => e.innerText)"
        return [" ".join(text.split()) for text in self.evaluate(script % json.dumps(selector))]

    def screenshot(self, path, width):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=100, deviceScaleFactor=1, mobile=False)
        height = self.evaluate("document.documentElement.scrollHeight")
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
        with open(path, "wb") as file:
            file.write(base64.b64decode(self.call("Page.captureScreenshot")["data"]))
