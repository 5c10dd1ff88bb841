/* What the parts of the simulated operating system share. */
#pragma once
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>
#include "check.h"
#include "os.h"

#define PATH_SIZE 160
#define FILES_MAX 2048
#define STACK_BYTES (1 << 20)
#define THREAD_LOCALS_MAX 8192
#define PROCESSES_MAX 16 /* at one time */

extern struct os_tuning tuning;
extern struct rng os_rng;

static inline uint64_t os_below(uint64_t limit)
{
    return rng_below(&os_rng, limit);
}

static inline int refuse(int error)
{
    errno = error;
    return -1;
}

/* ---- sched.c ---- */

struct timer {
    uint64_t due_ns, order;
    unsigned place; /* in the heap; 0: not armed */
    void (*fire)(struct timer *timer);
};
void timer_arm(struct timer *timer, uint64_t due_ns);
void timer_cancel(struct timer *timer);

struct thread {
    struct timer timer;
    struct thread *next;
    struct process *process;
    void *stack, *stack_pointer;
    void *(*run)(void *arg), *arg;
    bool (*awaited)(void *arg); /* NULL: it does not wait for a condition */
    void *awaited_arg;
    uint64_t work_ns;        /* done, but not yet added to the time */
    uint64_t rcu_phase;      /* the last that it has seen; 0: offline */
    uint64_t stalls_paid_ns; /* when it will have run for as long as it was stalled */
    uint64_t stage_stall_ns; /* process_stall_at_stage(); 0: none is due */
    unsigned stages_left;    /* until that stall */
    uint64_t step_stall_ns;  /* process_starve_control() */
    bool ended;
    char name[16];
    char locals[THREAD_LOCALS_MAX];
};
extern struct thread *current;

struct thread *thread_new(struct process *p, void *(*run)(void *arg), void *arg);
/* Returns false if the condition is still false at the deadline. Whatever can make the condition
 * true must call process_notify(). */
bool thread_await(bool (*condition)(void *arg), void *arg, uint64_t deadline_ns);
void process_notify(struct process *p);
/* Leaves the current thread for good. */
[[noreturn]] void thread_leave(void);
/* Accounts for a system call, and may run other threads first. */
void system_call(void);
void trace_add(const void *bytes, size_t len);

/* ---- process.c ---- */

struct process {
    struct host *host;
    char name[16];
    unsigned slot; /* selects the copy of the program, and the address range */
    int pid, status;
    struct image *image; /* NULL: the scenario */
    struct heap *heap;
    struct thread *threads, *locals_owner;
    struct file *files[FILES_MAX];
    char **argv, **env;
    command_observer *on_command;
    char directory[PATH_SIZE];     /* the working directory; "" is the root */
    struct inode *directory_inode; /* NULL: the root */
    uint64_t paused_until_ns, rcu_phase;
    unsigned rcu_waiters, pending_signals;
    bool exiting;
};
struct process *process_new(struct host *host, const char *name);
/* Frees everything of a process, none of whose threads is the current one. */
void process_end(struct process *p, int status);

/* ---- program.c ---- */

struct image {
    char *base, *data, *data_end;
    char *locals; /* of the thread that has run last */
    size_t locals_bytes;
    char *zeroes;        /* the variables from here on are not in the file */
    struct text initial; /* the chunks of the variables that need to be restored */
    char initial_locals[THREAD_LOCALS_MAX];
    void *handle;
};
/* Returns the slot's copy of the program, with all variables at their initial values. */
struct image *image_reset(unsigned slot);
void *image_symbol(const struct image *image, const char *name);
/* Fails the run with the stack of the current thread. */
[[noreturn]] void process_crash(const char *kind);
[[noreturn]] void process_crash_with(const char *kind, const char *details);
/* Appends the function, file and line of each address. */
void image_describe(const struct image *image, struct text *to, void *const *addresses, int count);

/* ---- heap.c ---- */

struct heap *heap_new(unsigned slot);
void heap_free(struct heap *heap);
void *heap_map(struct heap *heap, size_t bytes);
void heap_unmap(struct heap *heap, void *pages, size_t bytes);
/* Returns true and sets errno if the host has this fault, and the seed picks this call. */
bool allocation_fails(void);
/* Fails the run if a block is allocated that the program's variables do not lead to. */
void heap_check_leaks(struct process *p);
/* Fails the run, and describes the block at that address. */
[[noreturn]] void heap_access_fail(const char *kind, const void *memory, size_t bytes);

/* ---- shadow.c ---- */

/* These take a multiple of 8 as the address. All memory is valid at first. */
void shadow_allow(const void *memory, size_t bytes);
void shadow_forbid(const void *memory, size_t bytes);
/* Makes a heap's whole range valid, and frees its shadow memory. */
void shadow_reset(const void *memory, size_t bytes);
/* These fail the run unless every byte is valid. */
void shadow_check_read(const void *memory, size_t bytes);
void shadow_check_write(const void *memory, size_t bytes);

/* ---- machine.c ---- */

int64_t clock_ns(clockid_t id);

static inline struct timespec timespec_from(int64_t ns)
{
    return (struct timespec){ns / (int64_t)SECONDS, ns % (int64_t)SECONDS};
}

/* ---- fd.c and stdio.c ---- */

struct file;
struct file_ops {
    ssize_t (*read)(struct file *f, void *to, size_t len); /* EAGAIN instead of blocking */
    ssize_t (*write)(struct file *f, const void *from, size_t len);
    short (*poll)(struct file *f); /* NULL: always ready */
    void (*close)(struct file *f); /* NULL: free() */
    size_t (*unread)(struct file *f);
};
struct file {
    const struct file_ops *ops;
    struct process *owner;
    int flags;                          /* of open() */
    uint64_t input_edges, output_edges; /* for EPOLLET */
};
/* Gives the file to the process, and returns the lowest free descriptor. */
int file_install(struct process *p, struct file *f, const struct file_ops *ops, int flags);
/* Returns NULL and sets errno unless fd is open, and is of that kind if `ops` is not NULL. */
struct file *file_get(int fd, const struct file_ops *ops);
void file_close(struct process *p, int fd);
/* Announces new input (POLLIN), or new room for output (POLLOUT). */
void file_notify(struct file *f, short events);
void console_open(struct process *p);
FILE *stream_open(int fd, const char *mode);
int os_open(const char *path, int flags, ...);
ssize_t os_writev(int fd, const struct iovec *vectors, int count);

/* ---- net.c and disk.c ---- */

void sockets_forget(const struct host *host);
void disk_power_cut(struct disk *disk);

/* Bytes that are appended at one end and taken from the other. All zero is empty. */
struct queue {
    struct text bytes;
    size_t taken;
};
static inline size_t queue_len(const struct queue *q)
{
    return q->bytes.len - q->taken;
}
/* Returns the number of bytes taken. `to` may be NULL. */
size_t queue_take(struct queue *q, void *to, size_t max);
void queue_clear(struct queue *q);

static inline size_t smaller(size_t a, size_t b)
{
    return a < b ? a : b;
}
