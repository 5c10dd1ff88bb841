"""Persistent volumes, which are directories. There is no provisioner, so each installation gets a supply in advance.

A volume of the default class LOCAL belongs to one machine. One of the class MOVABLE is available on every machine, as
network storage is.
"""
LOCAL, MOVABLE = "local", "movable"
PER_MACHINE = 6


def storage_classes():
    return [{"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
             "volumeBindingMode": "WaitForFirstConsumer",
             "metadata": {"name": name,
                          "annotations": {"storageclass.kubernetes.io/is-default-class": str(name == LOCAL).lower()}}}
            for name in (LOCAL, MOVABLE)]


def volume(directory, storage_class, machines):
    is_reachable = {"key": "kubernetes.io/hostname", "operator": "In", "values": [machine.name for machine in machines]}
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": directory.name},
            "spec": {"storageClassName": storage_class, "capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"],
                     "local": {"path": str(directory)},
                     "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [is_reachable]}]}}}}


def supply(prefix, storage_class, machines):
    """Creates the directories, and returns their PersistentVolumes."""
    volumes = []
    for machine in machines:
        directories = [machine.work / "volumes" / f"{prefix}-{machine.name}-{i}" for i in range(PER_MACHINE)]
        machine.run("mkdir", "-p", *directories)
        users = machines if storage_class == MOVABLE else [machine]
        volumes += [volume(directory, storage_class, users) for directory in directories]
    return volumes


def empty_all(machine):
    """Frees the memory of all volumes, which any machine can reach. No pod may be running."""
    machine.run("find", machine.work / "volumes", "-mindepth", "2", "-delete")
