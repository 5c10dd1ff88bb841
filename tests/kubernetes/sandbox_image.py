"""Makes the image whose only program, pause.c, holds the namespaces of each pod."""
import hashlib
import io
import json
import tarfile

from tests.kubernetes.host import run


def archive(files):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            tar.addfile(entry, io.BytesIO(content))
    return data.getvalue()


def sandbox_image(program, tag):
    """Returns the image in the format of "docker save"."""
    layer = archive({"pause": program.read_bytes()})
    config = {"architecture": run("dpkg", "--print-architecture").strip(), "os": "linux",
              "config": {"Entrypoint": ["/pause"], "User": "65535"},
              "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]}}
    manifest = [{"Config": "config.json", "RepoTags": [tag], "Layers": ["layer.tar"]}]
    return archive({"manifest.json": json.dumps(manifest).encode(), "config.json": json.dumps(config).encode(),
                    "layer.tar": layer})
