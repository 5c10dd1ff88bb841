#!/usr/bin/python3
"""Runs Celery with the node as broker and result backend: immediate, delayed, retried, grouped and revoked tasks, and
redelivery after a worker dies.

usage: celery_worker.py HOST PORT"""
import os
import sys
import time

from tests.interop.applications.started import Started
from tests.lib.stock import wait_for

os.environ["SERVER"] = ":".join(sys.argv[1:3])

from celery import chain, chord, group, uuid  # noqa: E402
from celery.exceptions import TaskRevokedError  # noqa: E402

from tests.interop.applications import celery_tasks as tasks  # noqa: E402


def worker(name, **environment):
    return Started("/usr/bin/python3", "-m", "celery", "-A", tasks.__name__, "worker", "-c", "2", "-l", "info", "-n", name + "@lab",
                   **environment)


def get(result):
    return result.get(timeout=60, interval=0.02)


def fails(result, error):
    try:
        get(result)
    except error:
        return True
    return False


def now_and_later():
    assert get(tasks.add.delay(2, 3)) == 5
    sent = time.time()
    later = tasks.now.apply_async(countdown=1)
    assert get(tasks.add.delay(5, 8)) == 13
    assert get(later) >= sent + 1
    print("tasks run now and later")


def again():
    assert get(tasks.third_time_lucky.delay()) == 2
    assert fails(tasks.never_lucky.delay(), ValueError)
    print("tasks are tried again")


def together():
    assert get(group(tasks.add.s(i, i) for i in range(20))()) == [2 * i for i in range(20)]
    assert get(chain(tasks.add.s(1, 2), tasks.add.s(4))()) == 7
    chords = [chord((tasks.add.s(i, n) for i in range(10)), tasks.total.s())() for n in range(10)]
    assert [get(c) for c in chords] == [45 + 10 * n for n in range(10)]
    print("groups, chains and chords give one result")


def revoked():
    ident = uuid()
    assert tasks.app.control.revoke(ident, reply=True, limit=1, timeout=60)
    assert fails(tasks.add.apply_async((1, 1), task_id=ident), TaskRevokedError)
    running = tasks.slow_at_first.delay(1000)
    wait_for("the task begins", lambda: running.state == "BEGUN", 60)
    running.revoke(terminate=True)
    assert fails(running, TaskRevokedError)
    print("tasks are revoked, both queued and running")


def orphaned_task(first):
    """Kills the worker during a task and returns that task."""
    left = tasks.slow_at_first.delay(1000)
    wait_for("the task begins", lambda: left.state == "BEGUN", 60)
    first.kill()
    time.sleep(1)  # a worker restores unacknowledged tasks at startup, and rarely afterwards
    return left


def main():
    os.chdir(os.path.dirname(os.path.abspath(__file__)))
    with worker("first") as first:
        now_and_later()
        again()
        together()
        left = orphaned_task(first)
    with worker("second", VISIBLE="1"):
        assert get(left) == "done"
        print("a second worker takes over what the first one had not finished")
        revoked()


main()
