"""Tasks for celery_worker.py. SERVER is the server's host:port. VISIBLE is the visibility timeout in seconds, after
which an unacknowledged message is redelivered."""
import os
import time

from celery import Celery

SERVER = "redis://%s/" % os.environ["SERVER"]
app = Celery("celery_tasks", broker=SERVER + "0", backend=SERVER + "1")
app.conf.broker_transport_options = {"visibility_timeout": float(os.environ.get("VISIBLE", "3600"))}
app.conf.worker_prefetch_multiplier = 1


@app.task
def add(a, b):
    return a + b


@app.task
def total(numbers):
    return sum(numbers)


@app.task
def now():
    return time.time()


@app.task(bind=True, max_retries=3)
def third_time_lucky(self):
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)
    return self.request.retries


@app.task(bind=True, max_retries=1)
def never_lucky(self):
    raise self.retry(exc=ValueError("no luck"), countdown=0.1)


@app.task(bind=True, acks_late=True)
def slow_at_first(self, seconds):
    """Sleeps on the first delivery only."""
    if not self.request.delivery_info["redelivered"]:
        self.update_state(state="BEGUN")
        time.sleep(seconds)
    return "done"
