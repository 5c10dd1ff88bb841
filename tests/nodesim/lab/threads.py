"""Simulated time for the test's threads. Only one of them runs at a time, until it waits, and its work takes no time.
The main thread runs the others and the nodes while it waits itself."""
import _thread
import os
import queue
import threading
import time
import traceback

from tests.nodesim.lab import files
from tests.nodesim.lab.library import c, now_ns

NEVER_NS = 1 << 62
MAIN = _thread.get_ident()
tasks = {}  # the other threads, in the order of their start
main_turn = _thread.allocate_lock()
main_turn.acquire()


class Task:
    def __init__(self, run):
        self.condition, self.deadline_ns, self.ended = lambda: True, NEVER_NS, False
        self.turn = _thread.allocate_lock()
        self.turn.acquire()
        self.ident = _thread.start_new_thread(self.run, (run,))
        tasks[self.ident] = self

    def run(self, run):
        self.turn.acquire()
        try:
            run()
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        self.ended = True
        del tasks[self.ident]
        main_turn.release()

    def resume_if_ready(self):
        if now_ns.value < self.deadline_ns and not self.condition():
            return False
        self.turn.release()
        main_turn.acquire()
        return True


def wait(condition, seconds=None):
    """Returns False if the condition is still false after that time. It is evaluated only after another thread has run
    or a socket has changed."""
    deadline_ns = NEVER_NS if seconds is None else now_ns.value + int(seconds * 1e9)
    while not condition():
        if now_ns.value >= deadline_ns:
            return False
        if _thread.get_ident() != MAIN:
            task = tasks[_thread.get_ident()]
            task.condition, task.deadline_ns = condition, deadline_ns
            main_turn.release()
            task.turn.acquire()
        elif not any([task.resume_if_ready() for task in list(tasks.values())]):
            files.store()
            c.os_advance(min([deadline_ns, *(task.deadline_ns for task in tasks.values())]))
    return True


def sleep(seconds):
    wait(lambda: False, max(seconds, 1e-6))


class Lock:
    """The threading module builds its events, conditions and semaphores from this."""
    held = False

    def acquire(self, blocking=True, timeout=-1):
        acquired = wait(lambda: not self.held, 0 if not blocking else None if timeout < 0 else timeout)
        self.held = True
        return acquired

    def release(self, *_):
        self.held = False

    def locked(self):
        return self.held

    def _at_fork_reinit(self):
        pass

    __enter__, __exit__ = acquire, release


def install():
    time.monotonic_ns, time.time_ns, time.sleep = lambda: now_ns.value, c.lab_wall_ns, sleep
    time.monotonic = threading._time = queue.time = lambda: now_ns.value / 1e9
    time.time = lambda: c.lab_wall_ns() / 1e9
    threading.Lock = threading._allocate_lock = Lock
    threading.RLock, queue.SimpleQueue = threading._PyRLock, queue._PySimpleQueue
    threading.Thread.start = lambda thread: setattr(thread, "task", Task(thread.run))
    threading.Thread.join = lambda thread, timeout=None: wait(lambda: thread.task.ended, timeout)
    threading.Thread.is_alive = lambda thread: not thread.task.ended
