"""HTTP requests to a node's metrics-port, a strict parser for its metrics, and a Prometheus server in the lab."""
import http.client
import json
import os
import re
import subprocess
import urllib.parse

PORT = 9121
SAMPLE = re.compile(r'([a-z_][a-z0-9_]*)(?:\{(.*)\})? (\S+)')
LABEL = re.compile(r'([a-z_][a-z0-9_]*)="((?:[^"\\]|\\["\\])*)"(?:,|$)')


def get(host, path, port=PORT, method="GET", source=None):
    """Returns the status and the body."""
    connection = http.client.HTTPConnection(host, port, timeout=30, source_address=source and (source, 0))
    try:
        connection.request(method, path)
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


class Metrics:
    """One scrape. Fails on a malformed line, a duplicate, or a sample that is separated from its metric."""

    def __init__(self, host, port=PORT):
        status, self.text = get(host, "/metrics", port)
        assert status == 200, (status, self.text)
        self.help, self.samples = {}, {}
        metric = None
        for line in self.text.splitlines():
            if line.startswith("# HELP "):
                _, _, metric, text = line.split(" ", 3)
                assert metric not in self.help, line
                self.help[metric] = text
            elif not line.startswith("# TYPE %s " % metric):
                self._add(metric, line)

    def _add(self, metric, line):
        match = SAMPLE.fullmatch(line)
        assert match and not LABEL.sub("", match[2] or ""), line
        assert match[1] in [metric + suffix for suffix in ("", "_bucket", "_sum", "_count")], line
        labels = frozenset((name, re.sub(r"\\(.)", r"\1", value)) for name, value in LABEL.findall(match[2] or ""))
        assert (match[1], labels) not in self.samples, line
        self.samples[match[1], labels] = float(match[3])

    def value(self, name, /, **labels):
        """Returns the value of slotwire_NAME with exactly these labels, or None."""
        return self.samples.get(("slotwire_" + name, frozenset(labels.items())))

    def all(self, name):
        """Returns the labels and the value of each sample of slotwire_NAME."""
        return [(dict(labels), value) for (own, labels), value in self.samples.items() if own == "slotwire_" + name]


class Prometheus:
    """A context manager for a server on the lab's loopback. config is the text of its configuration file."""
    PORT = 9090

    def __init__(self, directory, config):
        path = os.path.join(directory, "prometheus.yml")
        with open(path, "w") as file:
            file.write(config)
        with open(os.path.join(directory, "prometheus.log"), "w") as log:
            self.process = subprocess.Popen(
                ["prometheus", "--config.file", path, "--storage.tsdb.path", os.path.join(directory, "prometheus"),
                 "--web.listen-address", "127.0.0.1:%d" % self.PORT], stdout=log, stderr=log)

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.process.kill()
        self.process.wait()

    def rows(self, path, name):
        """There are none while the server is starting."""
        status, body = get("127.0.0.1", "/api/v1/" + path, self.PORT)
        if status == 503:
            return []
        assert status == 200, body
        return json.loads(body)["data"][name]

    def query(self, expression):
        """Returns the labels and the value of each result."""
        rows = self.rows("query?" + urllib.parse.urlencode({"query": expression}), "result")
        return [(row["metric"], float(row["value"][1])) for row in rows]

    def alerts(self):
        """Returns the labels of the pending and firing alerts. The series ALERTS is only a record of them, which shows an
        alert for five more minutes if its end was not stored."""
        return [row["labels"] for row in self.rows("alerts", "alerts")]
