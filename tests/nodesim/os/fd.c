/* Descriptors, waiting for them, and the kinds that stay within a process. */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/signalfd.h>
#include <sys/uio.h>
#include "kernel.h"

#define PIPE_BYTES 65536

size_t queue_take(struct queue *q, void *to, size_t max)
{
    size_t len = smaller(max, queue_len(q));
    if (to != NULL && len > 0)
        memcpy(to, q->bytes.data + q->taken, len);
    q->taken += len;
    if (q->taken > queue_len(q)) {
        memmove(q->bytes.data, q->bytes.data + q->taken, queue_len(q));
        q->bytes.len -= q->taken;
        q->taken = 0;
    }
    return len;
}

void queue_clear(struct queue *q)
{
    free(q->bytes.data);
    *q = (struct queue){0};
}

/* ---- epoll ---- */

struct watch {
    struct file *file;
    struct epoll_event event;
    uint64_t edges_seen;
};

struct epoll {
    struct file file;
    unsigned count, turn;
    struct watch watches[FILES_MAX];
};

static short file_poll(struct file *f)
{
    return f->ops->poll != NULL ? f->ops->poll(f) : POLLIN | POLLOUT;
}

static uint64_t watch_edges(const struct watch *w)
{
    return w->file->input_edges + (w->event.events & EPOLLOUT ? w->file->output_edges : 0);
}

static uint32_t watch_events(const struct watch *w)
{
    if (w->event.events & EPOLLET && w->edges_seen == watch_edges(w))
        return 0;
    return (uint32_t)file_poll(w->file) & (w->event.events | EPOLLERR | EPOLLHUP);
}

static short epoll_poll(struct file *f)
{
    struct epoll *e = (struct epoll *)f;
    for (unsigned i = 0; i < e->count; i++)
        if (watch_events(&e->watches[i]) != 0)
            return POLLIN;
    return 0;
}

static const struct file_ops epoll_ops = {.poll = epoll_poll};

static struct watch *watch_find(struct epoll *e, const struct file *f)
{
    for (unsigned i = 0; i < e->count; i++)
        if (e->watches[i].file == f)
            return &e->watches[i];
    return NULL;
}

int os_epoll_create1(int flags)
{
    return file_install(current->process, calloc(1, sizeof(struct epoll)), &epoll_ops, 0);
}

int os_epoll_ctl(int fd, int operation, int watched, struct epoll_event *event)
{
    system_call();
    struct epoll *e = (struct epoll *)file_get(fd, &epoll_ops);
    struct file *f = file_get(watched, NULL);
    if (e == NULL || f == NULL)
        return -1;
    struct watch *w = watch_find(e, f);
    if ((w == NULL) != (operation == EPOLL_CTL_ADD))
        return refuse(w == NULL ? ENOENT : EEXIST);
    if (operation == EPOLL_CTL_DEL)
        *w = e->watches[--e->count];
    else
        *(w != NULL ? w : &e->watches[e->count++]) = (struct watch){f, *event, UINT64_MAX};
    process_notify(f->owner);
    return 0;
}

static uint64_t deadline_after_ms(int timeout_ms)
{
    return timeout_ms < 0 ? NEVER : now_ns + (uint64_t)timeout_ms * MS;
}

int os_epoll_wait(int fd, struct epoll_event *events, int max, int timeout_ms)
{
    system_call();
    struct epoll *e = (struct epoll *)file_get(fd, &epoll_ops);
    int count = 0;
    if (e == NULL)
        return -1;
    if (timeout_ms != 0)
        (void)fd_await(fd, POLLIN, deadline_after_ms(timeout_ms));
    e->turn++;
    for (unsigned i = 0; i < e->count && count < max; i++) {
        struct watch *w = &e->watches[(e->turn + i) % e->count];
        uint32_t ready = watch_events(w);
        if (ready != 0) {
            w->edges_seen = watch_edges(w);
            events[count++] = (struct epoll_event){ready, w->event.data};
        }
    }
    return count;
}

/* ---- descriptors ---- */

int file_install(struct process *p, struct file *f, const struct file_ops *ops, int flags)
{
    int fd = 0;
    while (p->files[fd] != NULL)
        CHECK(++fd < FILES_MAX);
    f->ops = ops;
    f->owner = p;
    f->flags = flags;
    p->files[fd] = f;
    return fd;
}

struct file *file_get(int fd, const struct file_ops *ops)
{
    struct file *f = fd >= 0 && fd < FILES_MAX ? current->process->files[fd] : NULL;
    if (f == NULL && fd >= 0)
        process_crash("use of a closed descriptor");
    if (f != NULL && (ops == NULL || f->ops == ops))
        return f;
    errno = f == NULL ? EBADF : EINVAL;
    return NULL;
}

void file_close(struct process *p, int fd)
{
    struct file *f = p->files[fd];
    p->files[fd] = NULL;
    for (int other = 0; other < FILES_MAX && p->image != NULL; other++) {
        struct epoll *e = (struct epoll *)p->files[other];
        struct watch *w = e != NULL && e->file.ops == &epoll_ops ? watch_find(e, f) : NULL;
        if (w != NULL)
            *w = e->watches[--e->count];
    }
    f->owner = NULL;
    if (f->ops->close != NULL)
        f->ops->close(f);
    else
        free(f);
}

void file_notify(struct file *f, short events)
{
    f->input_edges += (events & POLLIN) != 0;
    f->output_edges += (events & POLLOUT) != 0;
    if (f->owner != NULL)
        process_notify(f->owner);
}

int os_close(int fd)
{
    system_call();
    if (file_get(fd, NULL) == NULL)
        return -1;
    file_close(current->process, fd);
    return 0;
}

struct polling {
    struct process *process;
    struct pollfd *fds;
    nfds_t count;
    int ready;
};

static bool polling_is_ready(void *arg)
{
    struct polling *p = arg;
    p->ready = 0;
    for (struct pollfd *at = p->fds; at < p->fds + p->count; at++) {
        struct file *f = at->fd >= 0 ? p->process->files[at->fd] : NULL;
        at->revents = at->fd < 0 ? 0 : POLLNVAL;
        if (f != NULL)
            at->revents = (short)(file_poll(f) & (at->events | POLLERR | POLLHUP));
        p->ready += at->revents != 0;
    }
    return p->ready > 0;
}

static int poll_until(struct pollfd *fds, nfds_t count, uint64_t deadline_ns)
{
    struct polling polling = {current->process, fds, count, 0};
    (void)thread_await(polling_is_ready, &polling, deadline_ns);
    return polling.ready;
}

bool fd_await(int fd, short events, uint64_t deadline_ns)
{
    return poll_until(&(struct pollfd){fd, events, 0}, 1, deadline_ns) > 0;
}

int os_poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    system_call();
    return poll_until(fds, count, deadline_after_ms(timeout_ms));
}

int os_ppoll(struct pollfd *fds, nfds_t count, const struct timespec *t, const sigset_t *mask)
{
    system_call();
    return poll_until(fds, count, t ? now_ns + t->tv_sec * SECONDS + t->tv_nsec : NEVER);
}

ssize_t os_read(int fd, void *to, size_t len)
{
    system_call();
    for (struct file *f; (f = file_get(fd, NULL)) != NULL; fd_await(fd, POLLIN, NEVER)) {
        ssize_t got = f->ops->read(f, to, len);
        shadow_check_write(to, got > 0 ? (size_t)got : 0);
        if (got >= 0 || errno != EAGAIN || f->flags & O_NONBLOCK)
            return got;
    }
    return -1;
}

ssize_t os_write(int fd, const void *from, size_t len)
{
    system_call();
    for (struct file *f; (f = file_get(fd, NULL)) != NULL; fd_await(fd, POLLOUT, NEVER)) {
        ssize_t put = f->ops->write(f, from, len);
        shadow_check_read(from, put > 0 ? (size_t)put : 0);
        if (put > 0)
            trace_add(from, (size_t)put);
        if (put >= 0 || errno != EAGAIN || f->flags & O_NONBLOCK)
            return put;
    }
    return -1;
}

ssize_t os_readv(int fd, const struct iovec *vectors, int count)
{
    return os_read(fd, vectors[0].iov_base, vectors[0].iov_len);
}

ssize_t os_writev(int fd, const struct iovec *vectors, int count)
{
    struct text all = {0};
    for (int i = 0; i < count; i++)
        shadow_check_read(vectors[i].iov_base, vectors[i].iov_len);
    for (int i = 0; i < count; i++)
        text_append(&all, vectors[i].iov_base, vectors[i].iov_len);
    ssize_t put = os_write(fd, all.data, all.len);
    free(all.data);
    return put;
}

ssize_t os_sendfile(int to, int from, off_t *offset, size_t max)
{
    char bytes[16384];
    CHECK(offset == NULL);
    ssize_t got = os_read(from, bytes, smaller(max, sizeof(bytes)));
    for (ssize_t done = 0, put; done < got; done += put)
        if ((put = os_write(to, bytes + done, (size_t)(got - done))) < 0)
            return -1;
    return got;
}

int os_fcntl(int fd, int command, ...)
{
    struct file *f = file_get(fd, NULL);
    va_list args;
    va_start(args, command);
    if (f != NULL && command == F_SETFL)
        f->flags = (f->flags & O_ACCMODE) | va_arg(args, int);
    va_end(args);
    return f == NULL ? -1 : command == F_SETFL ? 0 : refuse(EINVAL);
}

int os_ioctl(int fd, unsigned long request, int *result)
{
    struct file *f = file_get(fd, NULL);
    if (f == NULL || request != FIONREAD || f->ops->unread == NULL)
        return refuse(ENOTTY);
    *result = (int)f->ops->unread(f);
    return 0;
}

/* ---- eventfd and signalfd ---- */

struct counter {
    struct file file;
    uint64_t value;
};

static ssize_t counter_read(struct file *f, void *to, size_t len)
{
    struct counter *c = (struct counter *)f;
    if (c->value == 0)
        return refuse(EAGAIN);
    memcpy(to, &c->value, sizeof(c->value));
    c->value = 0;
    return sizeof(c->value);
}

static ssize_t counter_write(struct file *f, const void *from, size_t len)
{
    ((struct counter *)f)->value += *(const uint64_t *)from;
    file_notify(f, POLLIN);
    return (ssize_t)len;
}

static short counter_poll(struct file *f)
{
    return ((struct counter *)f)->value > 0 ? POLLIN | POLLOUT : POLLOUT;
}

int os_eventfd(unsigned value, int flags)
{
    static const struct file_ops ops = {counter_read, counter_write, .poll = counter_poll};
    CHECK(value == 0);
    return file_install(current->process, calloc(1, sizeof(struct counter)), &ops, flags);
}

int os_eventfd_write(int fd, uint64_t value)
{
    return os_write(fd, &value, sizeof(value)) < 0 ? -1 : 0;
}

static ssize_t signals_read(struct file *f, void *to, size_t len)
{
    if (f->owner->pending_signals == 0)
        return refuse(EAGAIN);
    f->owner->pending_signals--;
    *(struct signalfd_siginfo *)to = (struct signalfd_siginfo){.ssi_signo = SIGTERM};
    return sizeof(struct signalfd_siginfo);
}

static short signals_poll(struct file *f)
{
    return f->owner->pending_signals > 0 ? POLLIN : 0;
}

int os_signalfd(int fd, const sigset_t *set, int flags)
{
    static const struct file_ops ops = {signals_read, .poll = signals_poll};
    return file_install(current->process, calloc(1, sizeof(struct file)), &ops, flags);
}

/* ---- pipes ---- */

struct pipe_end {
    struct file file;
    struct pipe_end *other; /* NULL: closed */
    struct queue input;
};

static ssize_t pipe_read(struct file *f, void *to, size_t len)
{
    struct pipe_end *p = (struct pipe_end *)f;
    if (queue_len(&p->input) == 0)
        return p->other != NULL ? refuse(EAGAIN) : 0;
    len = queue_take(&p->input, to, len);
    if (p->other != NULL)
        file_notify(&p->other->file, POLLOUT);
    return (ssize_t)len;
}

static ssize_t pipe_write(struct file *f, const void *from, size_t len)
{
    struct pipe_end *reader = ((struct pipe_end *)f)->other;
    if (reader == NULL || queue_len(&reader->input) == PIPE_BYTES)
        return refuse(reader == NULL ? EPIPE : EAGAIN);
    len = smaller(len, PIPE_BYTES - queue_len(&reader->input));
    text_append(&reader->input.bytes, from, len);
    file_notify(&reader->file, POLLIN);
    return (ssize_t)len;
}

static short pipe_poll(struct file *f)
{
    struct pipe_end *p = (struct pipe_end *)f;
    short room = p->other == NULL                           ? POLLHUP
                 : queue_len(&p->other->input) < PIPE_BYTES ? POLLOUT
                                                            : 0;
    return queue_len(&p->input) > 0 ? room | POLLIN : room;
}

static void pipe_close(struct file *f)
{
    struct pipe_end *p = (struct pipe_end *)f;
    if (p->other != NULL) {
        p->other->other = NULL;
        file_notify(&p->other->file, POLLIN | POLLOUT);
    }
    queue_clear(&p->input);
    free(p);
}

static size_t pipe_unread(struct file *f)
{
    return queue_len(&((struct pipe_end *)f)->input);
}

int os_pipe2(int fds[2], int flags)
{
    static const struct file_ops ops = {pipe_read, pipe_write, pipe_poll, pipe_close, pipe_unread};
    struct pipe_end *ends[] = {calloc(1, sizeof(**ends)), calloc(1, sizeof(**ends))};
    for (int i = 0; i < 2; i++) {
        ends[i]->other = ends[1 - i];
        fds[i] = file_install(current->process, &ends[i]->file, &ops, flags);
    }
    return 0;
}
